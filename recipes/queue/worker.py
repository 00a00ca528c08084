"""A queue with delays, timeouts and retries, for many workers. Each job counts exactly once, even if workers or nodes die.

    python3 worker.py create-index                         # once, with an admin token if the cluster is secured
    python3 worker.py add 0 "write to Ada" "write to Bob"  # adds jobs that are due in 0 seconds
    python3 worker.py work                                 # works until Ctrl-C; start as many as you like
    ringkv query queue-by-due --equal-null                 # lists the jobs that the workers have given up

A job is a record with the time at which it is due. claim moves that time to the end of a lease, so the job of a dead or slow worker
becomes due again. A job that is given up stays, without a due time. To revive it, patch "due" to a time and "attempts" to 0.
"""

import sys
import uuid
from datetime import datetime, timedelta, timezone
from typing import Callable

import ringkv

JOBS = "queue/"
INDEX = "queue-by-due"
TIMEOUT = 5  # seconds for one attempt
MAX_ATTEMPTS = 3


def after(seconds: float) -> str:
    return (datetime.now(timezone.utc) + timedelta(seconds=seconds)).isoformat()


def add(kv: ringkv.Client, delay: float, texts: list[str]) -> None:
    """Adds all of the jobs, or none."""
    txn = kv.txn()
    for text in texts:
        txn.put_json(JOBS + uuid.uuid4().hex, {"text": text, "due": after(delay), "attempts": 0})
    txn.commit()


def work(kv: ringkv.Client, do: Callable[[str], str]) -> None:
    """Does jobs for ever. do may run again for the same job, so its effects outside the cluster must be safe to repeat."""
    for item in kv.claim(INDEX, lease=TIMEOUT):
        try:
            attempt(kv, item, do)
        except (ringkv.Error, KeyError, TypeError) as e:  # the last two mean a damaged job
            print(f"{item.key}: {e!r}", file=sys.stderr)  # another worker has taken the job, or will after the lease


def attempt(kv: ringkv.Client, item: ringkv.Item, do: Callable[[str], str]) -> None:
    """Does a claimed job. Each write is conditional on the version, so a worker that has lost the job changes nothing."""
    job = item.json()
    if job["attempts"] >= MAX_ATTEMPTS:
        kv.patch(item.key, {"due": None}, if_version=item.version)
        return
    attempts = job["attempts"] + 1  # is stored before the work, so that a job that kills its worker is counted too
    counted = kv.patch(item.key, {"attempts": attempts}, if_version=item.version)
    finish = kv.txn().if_version(item.key, counted.version)
    try:
        result = do(job["text"])
    except Exception as e:
        finish.patch(item.key, {"error": str(e), "due": after(attempts)})
    else:
        finish.delete(item.key).put("results/" + item.key.removeprefix(JOBS), result).add("jobs-done")
    finish.commit()


if __name__ == "__main__":
    args = sys.argv[1:]
    with ringkv.Client() as client:
        if args == ["create-index"]:
            client.create_index(INDEX, JOBS, ["/due:time"])
        elif len(args) > 2 and args[0] == "add" and args[1].isdecimal():
            add(client, int(args[1]), args[2:])
        elif args == ["work"]:
            work(client, str.upper)
        else:
            sys.exit("usage: worker.py create-index | add SECONDS TEXT... | work")
