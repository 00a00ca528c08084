"""Runs one job of the table breadth through a Python client, or through redis-py. caller/job/job.go defines its input and output."""

# Debian's redis-py has no types.
# mypy: disable-error-code="import"

import asyncio
import json
import random
import sys
import threading
import time
from typing import Any, Callable, Dict, List, Set, Tuple

import redis
import ringkv

INDEX, MAX_AMOUNT, PAGE_RECORDS, WIDE_KEYS = "by-amount", 1_000_000, 50, 16

job = json.loads(sys.argv[1])
feature, prefix, scratch = job["Feature"], job["Prefix"], job["Scratch"]
draws = random.Random(job["Seed"])
value = draws.randbytes(job["Bytes"])
stored = [f"{prefix}{i}" for i in range(min(job["Count"], 100_000))]  # Only records are more, and no feature names one of those.
Step = Callable[[], Any]


def key() -> str:
    return stored[int(draws.random() * len(stored))]


def keys(count: int) -> List[str]:
    return draws.sample(stored, count)


def transfer(txn: Any) -> Any:
    source, target = keys(2)
    return txn.add(source, -1).add(target, 1).commit()


def write16(txn: Any) -> Any:
    for name in keys(WIDE_KEYS):
        txn.put(name, value)
    return txn.commit()


def hold(lock: Any) -> None:
    with lock:
        pass


def calls(kv: Any) -> Dict[str, Tuple[Step, int]]:
    """The features that are one call in both clients, each with the number of its operations."""
    return {
        "get": (lambda: kv.get(key()), 1),
        "put": (lambda: kv.put(key(), value), 1),
        "patch": (lambda: kv.patch(key(), {"amount": draws.randrange(MAX_AMOUNT)}, version_only=True), 1),
        "add": (lambda: kv.add(key()), 1),
        "append": (lambda: kv.append(scratch + "{journal}", value), 1),
        "transfer": (lambda: transfer(kv.txn()), 1),
        "write16": (lambda: write16(kv.txn()), 1),
        "get-many": (lambda: kv.get_many(keys(job["Batch"])), job["Batch"]),
        "put-many": (lambda: kv.put_many(dict.fromkeys(keys(job["Batch"]), value)), job["Batch"]),
        "count": (lambda: kv.count(prefix), job["Count"]),
        "total": (lambda: kv.totals(prefix, group_by=["/state"], of=["/amount"]), job["Count"]),
        "query-page": (lambda: kv.query_page(INDEX, start=draws.randrange(MAX_AMOUNT * 9 // 10), limit=PAGE_RECORDS), 1),
    }


def iterators(kv: Any) -> Dict[str, Step]:
    return {"list": lambda: kv.list(prefix), "query": lambda: kv.query(INDEX), "entries": lambda: kv.entries(prefix + "{0}")}


def group() -> Dict[str, Any]:
    """The arguments of a worker that ends when it has handled all entries. Each entry adds to a counter of its journal."""
    handled: Set[Tuple[str, int]] = set()  # A handler may run again for an entry.
    stop = threading.Event()

    def handle(tx: Any, entry: Any) -> None:
        tx.add(f"{scratch}handled/{entry.journal}", 1)
        handled.add((entry.journal, entry.position.number))
        if len(handled) == job["Count"]:
            stop.set()

    return {"journals": prefix, "positions": scratch + "group/", "effects": scratch + "handled/", "handle": handle, "stop": stop}


class Clock:
    """Measures from its creation on."""

    def __init__(self) -> None:
        self.operations = 0
        self._cpu, self._began = time.process_time_ns(), time.monotonic_ns()
        self._end = self._began + int(job["Seconds"] * 1e9)

    def runs(self) -> bool:
        return not self.operations or time.monotonic_ns() < self._end

    def report(self) -> None:
        cpu, elapsed = time.process_time_ns() - self._cpu, time.monotonic_ns() - self._began
        print(json.dumps({"Operations": self.operations, "CPU": cpu, "Elapsed": elapsed}))


def repeat(step: Step, operations: int) -> None:
    clock = Clock()
    while clock.runs():
        step()
        clock.operations += operations
    clock.report()


def drain(items: Step) -> None:
    clock = Clock()
    while clock.runs():
        clock.operations += sum(1 for _ in items())
    clock.report()


def run_blocking() -> None:
    with ringkv.Client(*job["Nodes"]) as kv:
        kv.exists(scratch)  # It connects.
        if feature in iterators(kv):
            drain(iterators(kv)[feature])
        elif feature == "consume":
            repeat(lambda: kv.consume(**group()), job["Count"])
        elif feature == "lock":
            repeat(lambda: hold(kv.lock(scratch)), 1)
        elif feature == "watch":
            with kv.watch(scratch) as watch:
                repeat(lambda: (kv.put(scratch + "watched", value), next(watch)), 1)
        else:
            repeat(*calls(kv)[feature])


async def run_async() -> None:
    async with ringkv.AsyncClient(*job["Nodes"]) as kv:
        await kv.exists(scratch)
        items = iterators(kv).get(feature)
        step, operations = calls(kv).get(feature, (lambda: kv.consume(**group()), job["Count"]))
        clock = Clock()
        while clock.runs():
            if items:
                async for _ in items():
                    clock.operations += 1
            else:
                await step()
                clock.operations += operations
        clock.report()


def run_redis() -> None:
    host, port = job["Redis"].split(":")
    r = redis.Redis(host, int(port))
    r.ping()

    def pipeline(commands: List[Tuple[Any, ...]], atomic: bool) -> None:
        with r.pipeline(transaction=atomic) as p:
            for command in commands:
                p.execute_command(*command)
            p.execute()

    if feature == "list":
        return drain(lambda: r.scan_iter(match=prefix + "*", count=1000))
    if feature == "get" and job["Interface"] == "redis-server":
        r.mset(dict.fromkeys(stored, value))
    steps: Dict[str, Tuple[Step, int]] = {
        "get": (lambda: r.get(key()), 1),
        "put": (lambda: r.set(key(), value), 1),
        "add": (lambda: r.incr(key()), 1),
        "transfer": (lambda: pipeline([("INCRBY", name, by) for name, by in zip(keys(2), (-1, 1))], True), 1),
        "write16": (lambda: r.mset(dict.fromkeys(keys(WIDE_KEYS), value)), 1),
        "get-many": (lambda: pipeline([("GET", name) for name in keys(job["Batch"])], False), job["Batch"]),
        "put-many": (lambda: pipeline([("SET", name, value) for name in keys(job["Batch"])], False), job["Batch"]),
    }
    repeat(*steps[feature])


if job["Interface"] == "python":
    run_blocking()
elif job["Interface"] == "asyncio":
    asyncio.run(run_async())
else:
    run_redis()
