"""A queue for many workers. Each job counts exactly once, also if workers or nodes die.

    python3 worker.py add "write to Ada" "write to Bob"     # adds jobs
    python3 worker.py                                       # works until Ctrl-C; start as many as you like

A job is a key in one of several lanes, below jobs/{LANE}/. One request leases a lane and lists its oldest jobs. The worker does
them, and a second request deletes them and stores the results. If it dies before that, its lease ends after 5 s, and another worker
does the jobs again. If a job may be lost with its worker, list and delete_range in one transaction are all that a queue needs.
"""

import random
import sys
import time
import uuid

import ringkv

LANES = 8  # so many workers can work at once
BATCH = 3  # jobs that a worker takes; it must do them within its lease


def add(kv: ringkv.Client, text: str) -> None:
    """Adds a job. In each lane the oldest jobs are done first."""
    kv.put(f"jobs/{{{random.randrange(LANES)}}}/{time.time_ns()}-{uuid.uuid4().hex[:8]}", text)


def do(text: str) -> str:
    """The work itself. It may run again for the same job, so effects outside of the cluster must bear that."""
    return text.upper()


def work_on(kv: ringkv.Client, lane: int) -> bool:
    """Does the oldest jobs of a lane. Returns whether it did."""
    lease, jobs = f"leases/{{{lane}}}", f"jobs/{{{lane}}}/"
    try:
        taken = kv.txn().if_absent(lease).if_count(jobs, min=1).put(lease, "", ttl=5).list(jobs, limit=BATCH).commit()
        if taken.truncated:
            return False  # a repeated answer without its large jobs; the TTL ends the lease
        done = kv.txn().if_version(lease, taken[0].version).delete(lease)
        for job in taken.listed(1):
            done.delete(job.key).put(job.key.replace("jobs/", "results/", 1), do(job.text)).add("jobs-done")
        done.commit()
        return True
    except ringkv.ConditionFailedError:
        return False  # the lane is empty, or another worker has it


def work(kv: ringkv.Client) -> None:
    """Does jobs for ever."""
    with kv.watch("jobs/") as changes:
        while True:
            while changes.poll(0):
                pass
            if not any([work_on(kv, lane) for lane in range(LANES)]):
                leased = any(kv.list("jobs/", limit=1, keys_only=True))
                changes.poll(1 if leased else None)  # a new job; or, after a second, one whose worker has died


if __name__ == "__main__":
    with ringkv.Client() as client:
        if sys.argv[1:2] == ["add"]:
            for argument in sys.argv[2:]:
                add(client, argument)
        else:
            work(client)
