"""Tests of what a canceled task leaves behind."""

# mypy: ignore-errors

import asyncio
import contextlib
import functools
import os
import subprocess
import sys
import threading
import unittest
from unittest import mock

import ringkv
from test_async import HERE, AsyncTest, LoopTest, collect, eventually
from test_failures import Fake, problem
from testcluster import PATIENCE


def client_threads():
    return {thread for thread in threading.enumerate() if thread.name.startswith("ringkv")}


def sockets():
    """The open sockets of this process."""
    found = set()
    for name in os.listdir("/dev/fd"):
        try:
            status = os.stat(f"/dev/fd/{name}")
        except OSError:  # it was closed meanwhile
            continue
        if status.st_mode & 0o170000 == 0o140000:
            found.add((name, status.st_ino))
    return found


async def cancel(task):
    task.cancel()
    await asyncio.wait([task], timeout=PATIENCE)
    if not task.cancelled():
        raise AssertionError(f"it was not canceled: {task!r}")


class Held:
    """Holds back the result of a blocking method, so that a test can cancel its task when the call has just succeeded."""

    def __init__(self, test, owner, name):
        method, self.reached, self.go_on = getattr(owner, name), threading.Event(), threading.Event()

        def held(*args, **kwargs):
            result = method(*args, **kwargs)
            self.reached.set()
            self.go_on.wait(PATIENCE)
            return result

        self._patch = mock.patch.object(owner, name, held)
        self._patch.start()
        test.addCleanup(self._patch.stop)

    async def cancel(self, awaitable):
        task = asyncio.ensure_future(awaitable)
        await eventually("the call has succeeded", self.reached.is_set)
        task.cancel()
        await asyncio.sleep(0)
        self.go_on.set()
        await cancel(task)  # a second cancellation must not stop the cleanup


class TestCancel(AsyncTest):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.before = client_threads(), sockets()

    async def asyncTearDown(self):
        await self.kv.close()
        self.other.close()
        await eventually("no thread is left", lambda: client_threads() <= self.before[0])
        await eventually("no connection is left", lambda: sockets() <= self.before[1])

    async def hold(self, holding):
        async with self.kv.lock("l", ttl=3600):
            holding.set()
            await asyncio.sleep(3600)

    async def test_holder_and_waiter_of_a_lock(self):
        holding = asyncio.Event()
        holder = asyncio.ensure_future(self.hold(holding))
        await holding.wait()
        waiter = asyncio.ensure_future(self.hold(holding))
        await eventually("it waits", lambda: self.lock_state("l") == 1)
        await cancel(waiter)
        await eventually("it has left the queue", lambda: self.lock_state("l") == 0)
        await cancel(holder)
        await eventually("the lock is free", lambda: self.lock_state("l") is None)

    async def test_lock_that_was_just_granted(self):
        await Held(self, ringkv.Lock, "_request").cancel(self.kv.lock("l", ttl=3600).acquire())
        await eventually("the lock is free", lambda: self.lock_state("l") is None)

    async def test_lock_that_is_renewed_already(self):
        await Held(self, ringkv.Lock, "acquire").cancel(self.kv.lock("l", ttl=3600).acquire())
        await eventually("the lock is free", lambda: self.lock_state("l") is None)

    async def test_lock_can_be_acquired_after_a_canceled_wait(self):
        lock = self.kv.lock("l", ttl=3600)
        with self.other.lock("l", ttl=3600), self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(lock.acquire(), 0.05)
        async with lock:
            await self.kv.txn().if_lock(lock).put("k", "v").commit()

    async def test_ephemeral_key_that_was_just_created(self):
        await Held(self, ringkv.Client, "put_ephemeral").cancel(self.kv.put_ephemeral("e", "", ttl=3600))
        await eventually("the key is gone", lambda: not self.other.exists("e"))

    async def test_watch_that_was_just_opened(self):
        await Held(self, ringkv.Client, "watch").cancel(self.kv.watch("w/"))

    async def test_wait_for_an_event_closes_the_watch_and_loses_nothing(self):
        self.watch = await self.kv.watch("w/")  # the test keeps it, so that the garbage collector does not close it
        self.other.put("w/1", "")
        await Held(self, ringkv.Watch, "poll").cancel(self.watch.poll())
        with self.assertRaisesRegex(RuntimeError, r"canceled.*poll\(timeout\)"):
            await collect(self.watch)
        async with self.kv.watch("w/", cursor=self.watch.cursor) as again:
            self.assertEqual((await again.poll(PATIENCE)).key, "w/1")

    async def test_idle_watch_follower_and_event(self):
        self.feeds = [await self.kv.watch("w/"), await self.kv.follow("{j}")]
        key = await self.kv.put_ephemeral("e", "")
        tasks = [asyncio.ensure_future(wait) for wait in (*map(collect, self.feeds), collect(self.kv.watch("w/")), key.done.wait())]
        await eventually("the follower watches", lambda: self.feeds[1]._blocking._watch)
        for task in tasks:
            await cancel(task)

    async def test_loop_body_over_a_watch(self):
        handling = asyncio.Event()

        async def handle_all():
            async for _ in self.kv.watch("w/", initial=True):
                handling.set()
                await asyncio.sleep(3600)

        self.task = asyncio.ensure_future(handle_all())
        await handling.wait()
        await cancel(self.task)

    async def test_function_of_a_transaction_writes_nothing(self):
        running = asyncio.Event()

        async def slow(tx, entry=None):
            tx.put("k", "v")
            running.set()
            await asyncio.sleep(3600)

        async def stubborn(tx, entry):
            with contextlib.suppress(asyncio.CancelledError):
                await slow(tx)

        self.other.append("j/{1}", "a")
        problems = []
        consume = functools.partial(self.kv.consume, journals="j/", positions="at/", on_problem=problems.append)
        for call in (self.kv.run_transaction(slow), consume(handle=slow), consume(handle=stubborn)):
            running.clear()
            task = asyncio.ensure_future(call)
            await running.wait()
            await cancel(task)
        await eventually("the worker has left", lambda: not self.texts("at/live/workers/"))
        self.assertEqual((self.other.exists("k"), problems, self.texts("at/problems/")), (False, [], {}))
        self.assertEqual(asyncio.all_tasks() - {asyncio.current_task()}, set())

    async def test_worker_stops_retrying_its_commit(self):
        exchange, attempts = ringkv._exchange, []

        def refuse_commit(connection, node, request, headers, deadline):
            if b"effect" not in (request.body or b""):
                return exchange(connection, node, request, headers, deadline)
            attempts.append(node)
            raise ConnectionResetError()

        self.other.append("j/{1}", "a")
        with mock.patch.object(ringkv, "_exchange", refuse_commit):
            kv = self.client(*self.cluster.addresses, timeout=3600).with_prefix(self.at)
            worker = asyncio.ensure_future(kv.consume(journals="j/", positions="at/", handle=lambda tx, entry: tx.add("effect")))
            await eventually("it retries", lambda: len(attempts) > 1)
            await cancel(worker)
            await kv.close()
            await eventually("no thread is left", lambda: client_threads() <= self.before[0])

    async def test_idempotency_key_settles_a_write(self):
        await Held(self, ringkv.Client, "add").cancel(self.kv.add("n", 5, idempotency_key="sent"))
        with mock.patch.object(ringkv, "_WRITERS", 0):
            queued = asyncio.ensure_future(self.kv.add("n", 100, idempotency_key="queued"))
            await asyncio.sleep(0)
            await cancel(queued)
        self.assertEqual(await self.kv.add("n", 5, idempotency_key="sent"), 5)
        self.assertEqual(await self.kv.add("n", 100, idempotency_key="queued"), 105)

    def test_end_of_the_program_releases_the_locks_of_its_tasks(self):
        program = """
import asyncio, sys, ringkv
ringkv._PARTING = 120  # the machine may be busy
kv = ringkv.AsyncClient(*sys.argv[2:], timeout=120).with_prefix(sys.argv[1])
async def hold(holding):
    async with kv.lock("l", ttl=3600), kv.put_ephemeral("e", "", ttl=3600):
        holding.set()
        await asyncio.sleep(3600)
async def main():
    holding = asyncio.Event()
    main.task = asyncio.ensure_future(hold(holding))
    await holding.wait()
    while %s and not main.task.done():  # as AnyIO does
        main.task.cancel()
        await asyncio.sleep(0)
asyncio.run(main())
"""
        for cancels_again in (False, True):
            command = [sys.executable, "-c", program % cancels_again, self.at, *self.cluster.addresses]
            done = subprocess.run(command, cwd=HERE, capture_output=True, timeout=PATIENCE)
            self.assertEqual((done.returncode, done.stderr, self.lock_state("l"), self.other.exists("e")), (0, b"", None, False))


class TestCancelDuringAnOutage(LoopTest):
    async def test_retries_end(self):
        calls = {
            "put": lambda kv: kv.put("k", "v"), "list": lambda kv: collect(kv.list()), "delete_prefix": lambda kv: kv.delete_prefix("k"),
            "transaction": lambda kv: kv.update("k", lambda old: "v"), "watch": lambda kv: kv.watch("k"),
            "follow": lambda kv: kv.follow("{j}"), "put_ephemeral": lambda kv: kv.put_ephemeral("e", ""),
            "lock": lambda kv: kv.lock("l", ttl=1).acquire(),
            "consume": lambda kv: kv.consume(journals="j/", positions="at/", handle=print),
        }
        for name, call in calls.items():
            with self.subTest(name):
                node, before = Fake(self, problem(503, "unavailable", "aborted", True)), client_threads()
                async with ringkv.AsyncClient(node.address, direct=True, timeout=3600) as kv:
                    task = asyncio.ensure_future(call(kv))
                    await eventually("it retries", lambda: len(node.requests) > 1)
                    await cancel(task)
                await eventually("no thread is left", lambda: client_threads() <= before)


if __name__ == "__main__":
    unittest.main()
