"""A leader election: of all processes that run this program, one at a time does the work.

    python3 leader.py

The leader holds a lock. If it dies, the next process becomes leader after 10 s. If it was only suspended, it may not know that it
has lost: if_lock makes its late writes fail.
"""

import time

import ringkv


def lead(kv: ringkv.Client, lock: ringkv.Lock) -> None:
    """The work of the leader, until it is leader no more."""
    print(f"leader, with token {lock.token}", flush=True)
    while not lock.lost.wait(0.2):
        kv.txn().if_lock(lock).add("leader/steps").put("leader/last", str(time.time())).commit()


if __name__ == "__main__":
    with ringkv.Client() as client:
        while True:
            try:
                with client.lock("leader", ttl=10) as held:
                    lead(client, held)
            except ringkv.LockLostError as e:
                print(f"leader no more: {e}", flush=True)
