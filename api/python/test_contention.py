"""Tests that transactions which conflict take turns. They count runs, not seconds."""

# mypy: ignore-errors

import asyncio
import concurrent.futures
import threading
import time

import ringkv
from test_consume import GroupTest
from testcluster import PATIENCE


def plus_one(item):
    return str(item.number + 1 if item else 1)


class TestContention(GroupTest):
    def new_client(self):
        kv = ringkv.Client(*self.cluster.addresses, timeout=PATIENCE)
        self.addCleanup(kv.close)
        return kv.with_prefix(self.at)

    def new_async_client(self):
        return ringkv.AsyncClient(*self.cluster.addresses, timeout=PATIENCE).with_prefix(self.at)

    def beside(self, write):
        """Calls write with a client and a growing number, until the test ends."""
        stop, kv = threading.Event(), self.new_client()

        def repeat():
            n = 0
            while not stop.is_set():
                write(kv, n := n + 1)

        rival = concurrent.futures.ThreadPoolExecutor(1).submit(repeat)
        self.addCleanup(rival.result)
        self.addCleanup(stop.set)

    def test_slow_function_wins_against_blind_writes(self):
        self.beside(lambda kv, _: kv.add("hot", 1))
        self.kv.update("hot", lambda item: time.sleep(0.2) or plus_one(item), timeout=PATIENCE)

    def test_listing_wins_against_new_keys(self):
        self.beside(lambda kv, n: kv.put(f"{{jobs}}/{n:06}", "") and time.sleep(0.02))

        def count(tx):
            jobs = tx.list("{jobs}/", limit=1000)
            time.sleep(0.2)
            tx.put("count", str(len(jobs)))
            return len(jobs)

        self.assertLess(self.kv.run_transaction(count, timeout=PATIENCE), 1000)

    def test_items_of_a_reservation_are_those_of_get(self):
        self.kv.put("doc", b"\xff", ttl=600, content_type="text/plain")
        self.kv.put("empty", "")
        keys, seen = ["doc", "empty", "absent"], []

        def lose_once(tx):
            seen.append([tx.get(key) for key in keys])
            if len(seen) == 1:
                self.kv.put("empty", "")
            for key in keys:
                tx.delete(key)

        self.kv.run_transaction(lose_once)
        first, second = ([item and (item.key, item.value, item.content_type, bool(item.ttl)) for item in items] for items in seen)
        self.assertEqual(first, second)

    def check_turns(self, callers, calls, runs):
        self.assertEqual(self.kv.get("hot").number, callers * calls)
        self.assertLess(len(runs), 3 * callers * calls)

    def test_threads(self):
        for name, clients in {"one client": [self.kv] * 16, "a client each": [self.new_client() for _ in range(16)]}.items():
            with self.subTest(name), concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
                self.kv.delete("hot")
                runs = []
                list(pool.map(lambda kv: [kv.update("hot", lambda item: runs.append(1) or plus_one(item)) for _ in range(5)], clients))
                self.check_turns(len(clients), 5, runs)

    def test_burst_of_tasks(self):
        runs = []

        async def burst():
            async with self.new_async_client() as kv:
                await asyncio.gather(*(kv.update("hot", lambda item: runs.append(1) or plus_one(item)) for _ in range(231)))

        asyncio.run(burst())
        self.check_turns(231, 1, runs)

    def test_canceled_tasks_leave_the_queue(self):
        async def cancel_some():
            async with self.new_async_client() as kv:
                async def slowly(item):
                    await asyncio.sleep(0.01)
                    return plus_one(item)

                tasks = [asyncio.create_task(kv.update("hot", slowly)) for _ in range(20)]
                await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                await asyncio.sleep(0.05)
                for task in tasks[::2]:
                    task.cancel()
                await asyncio.gather(*tasks[1::2])
                await asyncio.wait(tasks)
                self.assertEqual(kv._blocking._contention.queues, {})

        asyncio.run(cancel_some())
