"""Tests that transactions which conflict take turns. They count runs, not seconds."""

# mypy: ignore-errors

import asyncio
import concurrent.futures
import threading
import time
from unittest import mock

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

    def make_hot(self, kv):
        """Has a call of kv lose, so that the next ones reserve the key "hot" before their first run."""
        runs = []

        def lose_once(_):
            runs.append(1)
            if len(runs) == 1:
                self.kv.put("hot", "0")
            return "1"

        kv.update("hot", lose_once)

    def requests_of(self, kv):
        """Returns a list that gets the method of each request about a reservation, once that has been answered."""
        methods, send = [], kv._sender.send

        def note(request, *args):
            answer = send(request, *args)
            if request.target.startswith("/v1/reservations"):
                methods.append(request.method)
            return answer

        patch = mock.patch.object(kv._sender, "send", note)
        patch.start()
        self.addCleanup(patch.stop)
        return methods

    def test_hot_key_is_given_up_before_another_key_is_used(self):
        """Another transaction may have locked the other key, and wait for the hot one."""
        uses = {
            "get": lambda tx: tx.get("other"),
            "get_many": lambda tx: tx.get_many(["other"]),
            "list": lambda tx: tx.list("{other}"),
            "put": lambda tx: tx.put("other", ""),
        }
        for name, use in uses.items():
            with self.subTest(name):
                kv = self.new_client()
                self.make_hot(kv)
                methods = self.requests_of(kv)
                for _ in range(2):
                    kv.run_transaction(lambda tx: tx.put("hot", plus_one(tx.get("hot"))) and use(tx))
                self.assertEqual(methods, ["POST", "DELETE"])

    def test_canceled_task_ends_the_reservation_that_comes_later(self):
        async def cancel_waiter():
            async with self.new_async_client() as kv:
                blocking = kv._blocking
                self.make_hot(blocking)
                methods, send = self.requests_of(blocking), blocking._sender.send
                granted, canceled, ended = threading.Event(), threading.Event(), threading.Event()

                def answer_late(request, *args):
                    try:
                        return send(request, *args)
                    finally:
                        (granted if request.method == "POST" else ended).set()
                        canceled.wait(PATIENCE)

                with mock.patch.object(blocking._sender, "send", answer_late):
                    task = asyncio.create_task(kv.update("hot", plus_one))
                    await asyncio.to_thread(granted.wait, PATIENCE)
                    task.cancel()
                    await asyncio.wait([task])
                    canceled.set()
                    await asyncio.to_thread(ended.wait, PATIENCE)
                self.assertEqual(methods, ["POST", "DELETE"])

        asyncio.run(cancel_waiter())

    def test_turn_goes_to_a_call_that_has_time_for_its_function(self):
        clock = mock.Mock(monotonic=lambda: now)
        now = 0.0
        with mock.patch.object(ringkv, "time", clock):
            first, hurried, patient = (ringkv._Runs(self.kv, limit) for limit in (10, 2, 10))
            turns = {runs: threading.Event() for runs in (first, hurried, patient)}
            for runs, turn in turns.items():
                self.addCleanup(runs.end)
                next(runs.slot_waits([b"hot"], turn, create=True), None)
            now = 1.0
            first.before_commit()
            first.end()
        self.assertFalse(turns[hurried].is_set())
        self.assertTrue(turns[patient].is_set())
