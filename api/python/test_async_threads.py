"""Tests that the threads of an AsyncClient are few, that no call starves another, and that the event loop does no blocking work."""

# mypy: ignore-errors

import asyncio
import contextlib
import socket
import threading
import unittest
from unittest import mock

import ringkv
from test_async import AsyncTest, LoopTest, collect, eventually
from test_async_cancel import client_threads
from test_failures import Fake, problem
from testcluster import PATIENCE


class TestWaits(AsyncTest):
    async def add_under_lock(self):
        async with self.kv.lock("l"):
            old = await self.kv.get("n")
            await self.kv.put("n", str(old.number + 1 if old else 1))

    async def test_waits_take_no_turns(self):
        with mock.patch.multiple(ringkv, _WRITERS=1, _TURN=3600):
            watches = [await self.kv.watch(key="n") for _ in range(5)]
            await asyncio.gather(*(watch.poll() for watch in watches), *(self.add_under_lock() for _ in range(10)))
        for watch in watches:
            await watch.close()
        self.assertEqual(self.other.get("n").number, 10)

    async def test_function_of_a_transaction_holds_no_thread(self):
        entered, everybody, before = [], asyncio.Event(), client_threads()

        async def wait_for_all(tx):
            entered.append(await self.kv.get("k"))
            if len(entered) == 200:
                self.assertLess(len(client_threads() - before), 20)
                everybody.set()
            await everybody.wait()

        with mock.patch.multiple(ringkv, _WRITERS=4, _TURN=3600):
            await asyncio.gather(*(self.kv.run_transaction(wait_for_all) for _ in range(200)))

    async def test_tasks_at_one_lock_share_a_thread_and_keep_their_order(self):
        order, before = [], client_threads()

        async def take(i):
            async with self.kv.lock("l"):
                order.append(i)

        async with self.kv.lock("l"):
            tasks = [asyncio.ensure_future(take(i)) for i in range(2000)]
            await eventually("the first waits", lambda: self.lock_state("l") == 1)
            with self.assertRaisesRegex(ringkv.LockHeldError, "is held by"):
                async with self.kv.lock("l", wait=0.05):
                    pass
            self.assertEqual(self.lock_state("l"), 1)
            self.assertLess(len(client_threads() - before), 20)
            for task in [*tasks[:10], *tasks[30:]]:
                task.cancel()
            await asyncio.wait(tasks[:10])
        await asyncio.wait(tasks)
        self.assertEqual(order, list(range(10, 30)))

    async def test_event_loop_uses_no_socket_and_starts_few_threads(self):
        loop_thread, on_loop = threading.current_thread(), []

        def noting(owner, name):
            method = getattr(owner, name)

            def noted(*args, **kwargs):
                if threading.current_thread() is loop_thread:
                    on_loop.append(name)
                return method(*args, **kwargs)

            return mock.patch.object(owner, name, noted)

        with contextlib.ExitStack() as stack:
            stack.enter_context(mock.patch.object(ringkv, "_IDLE_SECONDS", PATIENCE))
            blocking = (ringkv._Sender, "send"), (ringkv._Stream, "_receive"), (socket, "getaddrinfo"), (threading.Thread, "start")
            for owner, name in blocking:
                stack.enter_context(noting(owner, name))
            async with self.kv.watch("w/") as changes, self.kv.follow("{j}") as entries, self.kv.put_ephemeral("e", ""):
                await asyncio.gather(*(self.add_under_lock() for _ in range(20)))
                await self.kv.txn().put("w/{1}a", "").put("w/{1}b", "").append("{j}", "").append("{j}", "").commit()
                for feed in (changes, changes, entries, entries):
                    await feed.poll(PATIENCE)
                await self.kv.update("n", lambda old: None)
                await collect(self.kv.list())
                await collect(self.kv.entries("{j}"))
        self.assertEqual(on_loop, ["start"])


class TestThreadLimit(AsyncTest):
    """The process may start only so many threads of one kind."""

    def limit(self, name, count, message="can't start new thread"):
        start, started = threading.Thread.start, []

        def limited(thread):
            if thread.name == name:
                if len(started) >= count:
                    raise RuntimeError(message)
                started.append(thread)
            start(thread)

        for patch in (mock.patch.object(threading.Thread, "start", limited), mock.patch.object(ringkv, "_IDLE_SECONDS", PATIENCE)):
            patch.start()
            self.addCleanup(patch.stop)

    async def test_last_thread_refuses_waits_and_ends_others(self):
        watches = [await self.kv.watch(key="k") for _ in range(10)]
        self.limit("ringkv asyncio", 0)
        polls = [asyncio.ensure_future(watch.poll()) for watch in watches]
        await asyncio.wait(polls, return_when=asyncio.FIRST_EXCEPTION)
        await self.kv.put("k", "v")
        for result in await asyncio.gather(*polls, return_exceptions=True):
            self.assertRegex(repr(result), "^Event|^UnavailableError.*cannot start another thread.*raise its limit")
        for watch in watches:
            await watch.close()

    async def test_lock_that_cannot_be_renewed_is_released(self):
        self.limit("ringkv lock", 0)
        with self.assertRaisesRegex(RuntimeError, "start new thread"):
            await self.kv.lock("l", ttl=3600).acquire()
        self.assertIsNone(self.lock_state("l"))

    async def test_key_that_cannot_be_watched_is_deleted(self):
        self.limit("ringkv ephemeral key", 2)
        with self.assertRaisesRegex(RuntimeError, "start new thread"):
            await self.kv.put_ephemeral("e", "", ttl=3600)
        self.assertFalse(self.other.exists("e"))

    async def test_refusal_at_shutdown_has_the_words_of_python(self):
        self.limit("ringkv asyncio", 0, "can't create new thread at interpreter shutdown")
        with self.assertRaisesRegex(ringkv.UnavailableError, "not sent.*: can't create new thread at interpreter shutdown$"):
            await self.kv.get("k")

    async def test_watch_loses_no_event(self):
        async with self.kv.watch(key="k") as changes:
            self.limit("ringkv members", 0)
            self.assertIsNone(await changes.poll(0))
            self.other.put("k", "v")
            self.kv._blocking._cluster._learn_at = 0
            self.assertEqual((await changes.poll(PATIENCE)).value, b"v")

    async def test_queued_requests_succeed(self):
        self.limit("ringkv turns", 0)
        with mock.patch.object(ringkv, "_WRITERS", 2):
            self.assertEqual(await asyncio.gather(*(self.kv.get("k") for _ in range(10))), [None] * 10)


class TestTurns(LoopTest):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.healed = threading.Event()

        def answer(handler):
            if handler.path.endswith("/hangs"):
                self.healed.wait(PATIENCE)
            problem(404, "not_found", "")(handler)

        self.node, self.calls = Fake(self, answer), []
        self.addCleanup(self.healed.set)
        self.kv = self.client(self.node.address, direct=True, hook=lambda call: contextlib.nullcontext(self.calls.append(call)))
        patch = mock.patch.multiple(ringkv, _WRITERS=2, _SILENCE=PATIENCE)
        patch.start()
        self.addCleanup(patch.stop)

    async def test_requests_that_hang_do_not_stop_others(self):
        hanging = asyncio.gather(*(self.kv.get("hangs") for _ in range(4)))
        await asyncio.sleep(0)
        self.assertIsNone(await self.kv.get("healthy"))
        self.assertFalse(hanging.done())
        self.healed.set()
        await hanging

    async def test_wait_for_a_turn_counts_towards_the_timeout(self):
        with mock.patch.object(ringkv, "_TURN", PATIENCE):
            hanging = asyncio.gather(*(self.kv.get("hangs") for _ in range(10)))
            await eventually("two have turns", lambda: len(self.node.requests) == 2)
            with self.assertRaisesRegex(ringkv.UnavailableError, "put 'k': it was not sent.*behind other calls"):
                await self.kv.put("k", "v", timeout=0.1)
            self.assertEqual((len(self.node.requests), self.calls[-1].outcome), (2, "aborted"))
            self.healed.set()
            await hanging

    async def test_idle_threads_end(self):
        before = client_threads()
        with mock.patch.object(ringkv, "_IDLE_SECONDS", 0.05):
            for _ in range(2):
                await asyncio.gather(*(self.kv.get("k") for _ in range(5)))
                await eventually("no thread is left", lambda: client_threads() <= before)


if __name__ == "__main__":
    unittest.main()
