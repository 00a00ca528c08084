"""A worker whose jobs behave like those of faulty in main_test.go."""

import os
import time
from datetime import datetime, timezone

import ringkv
import worker


def do(text: str) -> str:
    call = kv.add("calls/" + text, 1)
    kv.put(f"starts/{text}/{call}", datetime.now(timezone.utc).isoformat())
    if text == "fatal":
        os._exit(0)
    if text == "failing" or (text == "flaky" and call == 1):
        raise ValueError(f"failure {call}")
    while text == "slow" and call == 1 and kv.get("starts/slow/2") is None:
        time.sleep(0.05)
    while text == "slow" and call == 2 and kv.get("slow-returned") is None:
        time.sleep(0.05)
    if text == "slow" and call == 1:
        kv.put("slow-returned", "yes")
    return f"{text} {call}"


with ringkv.Client() as kv:
    worker.work(kv, do)
