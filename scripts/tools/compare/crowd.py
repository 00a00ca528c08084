"""Threads that share one client, until SIGALRM. buyers.go passes the settings as JSON, and program.go reads the log on standard output."""

import json
import os
import random
import resource
import signal
import sys
import threading
import time
import traceback
from typing import List

import ringkv

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
settings = json.loads(sys.argv[1])
nodes, deadline = settings["nodes"], settings["deadline"]
kv = ringkv.Client(*nodes, timeout=deadline) if deadline else ringkv.Client(*nodes)
log: List[str] = []
all_started, ended = threading.Event(), threading.Event()


def buy() -> str:
    """Commits one transaction. Returns its latency in microseconds, or how it has failed."""
    txn = kv.txn()
    for stock, by in zip(random.sample(range(settings["stocks"]), len(settings["by"])), settings["by"]):
        txn.add(f"{settings['stock']}{stock}", by, min=0)
    if settings["wallets"]:
        txn.add(f"{settings['wallet']}{random.randrange(settings['wallets'])}", -1, min=0)
        txn.put(f"{settings['order']}{random.getrandbits(63)}", "1")
    began = time.monotonic()
    try:
        txn.commit()
    except ringkv.OutcomeUnknownError:
        return "unknown"
    except (ringkv.UnavailableError, ringkv.ConflictError):
        return "failed"
    return str(int((time.monotonic() - began) * 1e6))


def call() -> None:
    all_started.wait()
    try:
        while not ended.is_set():
            outcome = buy()
            seconds, micros = divmod(time.time_ns() // 1000, 1_000_000)
            log.append(f"0 0 {outcome} 0 {seconds} {micros}\n")
    except Exception:  # a crowd without this thread would give wrong figures
        traceback.print_exc()
        os._exit(1)


_, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
threads = [threading.Thread(target=call, daemon=True) for _ in range(settings["callers"])]
for thread in threads:
    thread.start()
all_started.set()
signal.sigwait([signal.SIGALRM])
ended.set()
for thread in threads:
    thread.join()
sys.stdout.writelines(log)
