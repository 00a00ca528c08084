"""Measures AsyncClient. It prints figures for docs/performance.md, and needs a quiet machine:

    go test -count=1 ./api/python -run TestPython -v -args bench_async
"""

# mypy: ignore-errors

import asyncio
import functools
import statistics
import sys
import threading
import time

import test_async_load
from testcluster import in_threads

SECONDS, ROUNDS = 1.5, 5
TICK = 0.005


class Benchmark(test_async_load.LoadTest):
    async def test_rates(self):
        """The two clients take turns, so that both meet the same noise."""
        self.other.put_many({str(i): "x" * 100 for i in range(512)})
        print(f"\nPython {sys.version.split()[0]}\ncall  callers  threads/s  tasks/s  ratio (lowest to highest)")
        for name, arguments in (("get", ()), ("put", ("x" * 100,))):
            for callers in (1, 16, 64, 512):
                load = name, arguments, callers
                pairs = [(self.with_threads(*load), await self.with_tasks(*load)) for _ in range(ROUNDS)]
                threads, tasks = map(statistics.median, zip(*pairs))
                ratios = sorted(task_rate / thread_rate for thread_rate, task_rate in pairs)
                spread = f"({ratios[0]:.2f} to {ratios[-1]:.2f})"
                print(f"{name} {callers:9} {threads:10.0f} {tasks:8.0f} {statistics.median(ratios):6.2f} {spread}")

    def with_threads(self, name, arguments, callers):
        def call(key):
            count = 0
            while time.monotonic() < began + SECONDS:
                getattr(self.other, name)(key, *arguments)
                count += 1
            counts.append(count)

        began, counts = time.monotonic(), []
        in_threads(*(functools.partial(call, str(i)) for i in range(callers)))
        return sum(counts) / (time.monotonic() - began)

    async def with_tasks(self, name, arguments, callers):
        async def call(key):
            count = 0
            while time.monotonic() < began + SECONDS:
                await getattr(self.kv, name)(key, *arguments)
                count += 1
            return count

        began = time.monotonic()
        counts = await asyncio.gather(*(call(str(i)) for i in range(callers)))
        return sum(counts) / (time.monotonic() - began)

    async def test_stalls(self):
        """A stall is the time by which a short sleep ends late."""

        async def tick():
            while True:
                began = time.monotonic()
                await asyncio.sleep(TICK)
                stalls.append(time.monotonic() - began - TICK)
                threads.append(threading.active_count() - 1)

        stalls, threads, began = [], [], time.monotonic()
        ticking = asyncio.ensure_future(tick())
        load = await self.run_load()
        ticking.cancel()
        took, percentiles = time.monotonic() - began, statistics.quantiles(stalls, n=100)
        print(f"\n{took:.0f} s, {load.acquisitions} acquisitions, {load.transfers} transfers, up to {max(threads)} threads")
        print(f"stalls: 99th percentile {1000 * percentiles[98]:.0f} ms, longest {1000 * max(stalls):.0f} ms")
