"""Does with a default redis-py client what main.go does with go-redis."""

import os
import sys
import threading
import time
from pathlib import Path
from typing import Any, Callable

import redis


def log_in(connection: Any) -> None:
    connection.password = Path(sys.argv[2]).read_text()
    connection.on_connect()


def pipeline(p: Any, key: str, kilobytes: int) -> object:
    p.incr(key)
    for _ in range(kilobytes):
        p.echo("x" * 1000)
    return p.set(key + ":last", 1).execute()[0]


def repeat(key: str, count: Callable[[str], object]) -> None:
    while True:
        began = time.monotonic()
        try:
            result = count(key)
        except redis.RedisError as e:
            result = f"error {e!r}"
        os.write(1, f"{key} {result}\n".encode())  # one write, so that lines do not mix
        time.sleep(max(0, began + 0.05 - time.monotonic()))


def main() -> None:
    if len(sys.argv) > 2:
        r = redis.Redis.from_url("rediss://" + sys.argv[1], redis_connect_func=log_in)
    else:
        r = redis.Redis.from_url("redis://" + sys.argv[1])
    script = r.register_script('return redis.call("INCR", KEYS[1])')
    ways: dict[str, Callable[[str], object]] = {
        "py:incr": r.incr,
        "py:script": lambda key: script([key]),
        "py:multi": lambda key: pipeline(r.pipeline(), key, 1),
        "py:pipeline": lambda key: pipeline(r.pipeline(transaction=False), key, 1),
        "py:large": lambda key: pipeline(r.pipeline(transaction=False), key, 100),
    }
    for way in ways.items():
        threading.Thread(target=repeat, args=way, daemon=True).start()
    sys.stdin.read()


if __name__ == "__main__":
    main()
