"""Is main.go for the Python client. Its only argument is the number of seconds."""

import sys
import time

import ringkv

kv = ringkv.Client()
print("ready", flush=True)
sys.stdin.read()
commits = failed = 0
slowest = 0.0
until = time.monotonic() + int(sys.argv[1])
while (began := time.monotonic()) < until:
    try:
        kv.update("hot", lambda item: str(item.number + 1 if item else 1))
        commits += 1
    except ringkv.Error:
        failed += 1
    slowest = max(slowest, time.monotonic() - began)
print(commits, failed, slowest)
