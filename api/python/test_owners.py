"""Tests that locks, ephemeral keys and waits end with their owner, and never before it."""

# mypy: ignore-errors

import asyncio
import contextlib
import gc
import subprocess
import sys
import threading
import unittest
from unittest import mock

import ringkv
import testcluster
from test_async import HERE, AsyncTest
from test_async_cancel import client_threads
from testcluster import PATIENCE, eventually, in_threads

TTL = 1.0


def renewers():
    return {thread for thread in client_threads() if thread.name == "ringkv lock"}


class OwnerTest(unittest.TestCase):
    """Python collects garbage only when a test or the client asks for it. Nothing may fail while it destroys a task or a generator."""

    def setUp(self):
        addresses, self.at = testcluster.shared().addresses, self.id() + "/"
        self.kv = ringkv.AsyncClient(*addresses, timeout=PATIENCE).with_prefix(self.at)
        self.other = ringkv.Client(*addresses, timeout=PATIENCE).with_prefix(self.at)
        self.addCleanup(self.other.close)
        self.addCleanup(lambda: asyncio.run(self.kv.close()))
        gc.collect()
        gc.disable()
        self.addCleanup(gc.enable)
        ignored = []
        hook = mock.patch.object(sys, "unraisablehook", lambda failure: ignored.append(f"{failure.object}: {failure.exc_value!r}"))
        hook.start()
        self.addCleanup(self.assertEqual, ignored, [])
        self.addCleanup(hook.stop)
        self.addCleanup(gc.collect)

    lock_state = AsyncTest.lock_state

    def is_held(self, name):
        return self.lock_state(name) is not None or self.other.exists(name)

    def assert_ends(self, *names):
        for name in names:
            eventually(f"{name} has ended", lambda: not self.is_held(name))

    async def until(self, what, so):
        await asyncio.get_running_loop().run_in_executor(None, eventually, what, so)

    def abandon(self, so, *coroutines):
        """Runs tasks until so returns True, and closes their loop, as a job runner with a time limit does. Returns the tasks."""
        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)
        tasks = [loop.create_task(coroutine) for coroutine in coroutines]
        loop.run_until_complete(self.until("the tasks are ready", so))
        self.assertEqual([task for task in tasks if task.done()], [])
        loop.close()
        return tasks


class TestClosedLoop(OwnerTest):
    async def hold(self, held, ttl):
        async with self.kv.lock("l", ttl=ttl) as lock, self.kv.put_ephemeral("e", "", ttl=ttl) as key:
            held += [lock, key]
            await asyncio.sleep(3600)

    def test_task_that_is_collected_releases_at_once(self):
        async def collect_in_another_loop():
            gc.collect()

        for collect in (gc.collect, lambda: asyncio.run(collect_in_another_loop())):
            held = []
            self.abandon(lambda: held, self.hold(held, 3600))
            collect()
            self.assert_ends("l", "e")

    def test_task_that_is_collected_runs_its_own_cleanup(self):
        async def hold():
            lock = self.kv.lock("l", ttl=3600)
            held.append(await lock.acquire())
            try:
                await asyncio.sleep(3600)
            finally:
                await lock.release()

        held = []
        self.abandon(lambda: held, hold())
        gc.collect()
        self.assert_ends("l")

    def test_tasks_that_are_not_collected(self):
        async def hold_through_helpers():
            lock = self.kv.lock("helped l", ttl=TTL)
            await asyncio.create_task(lock.acquire())
            held.extend([lock, await asyncio.create_task(self.kv.put_ephemeral("helped e", "", ttl=TTL))])
            await asyncio.sleep(3600)

        held = []
        tasks = self.abandon(lambda: len(held) == 4, self.hold(held, TTL), hold_through_helpers())
        self.assert_ends("l", "e", "helped l", "helped e")
        for handle in held:
            self.assertTrue(handle.done.is_set())
            self.assertRaises((ringkv.LockLostError, ringkv.KeyLostError), handle.check)
        del tasks

    def test_waiters_leave_the_queue(self):
        with self.other.lock("l", ttl=3600):
            tasks = self.abandon(lambda: self.lock_state("l") == 1, *(self.hold([], 3600) for _ in range(3)))
            eventually("nobody waits", lambda: self.lock_state("l") == 0)
        self.assert_ends("l")
        del tasks
        lock = self.kv.lock("l")
        self.assertTrue(asyncio.run(lock.acquire(0)))
        asyncio.run(lock.release())
        self.assertEqual((self.kv._waits._queues, self.kv._waits._admitted), ({}, {}))

    def test_key_that_is_created_after_the_close(self):
        create, created, closed = ringkv.Client.put_ephemeral, threading.Event(), threading.Event()

        def slow(*args, **kwargs):
            key = create(*args, **kwargs)
            created.set()
            closed.wait(PATIENCE)
            return key

        with mock.patch.object(ringkv.Client, "put_ephemeral", slow):
            tasks = self.abandon(created.is_set, self.kv.put_ephemeral("e", "", ttl=3600))
        closed.set()
        self.assert_ends("e")
        del tasks

    def test_waits_and_workers_end(self):
        async def read(opening):
            async with opening as feed:
                ready.append(feed)
                await feed.poll()

        async def hang(tx, entry):
            ready.append(entry)
            await asyncio.sleep(3600)

        lock = self.kv.lock("l", ttl=3600)
        asyncio.run(lock.acquire())
        self.other.append("j/{1}", "a")
        ready, before = [], client_threads()
        worker = self.kv.consume(journals="j/", positions="at/", handle=hang)
        tasks = self.abandon(lambda: len(ready) == 3, worker, read(self.kv.watch("w/")), read(self.kv.follow("{j}")), lock.lost.wait())
        self.other.append("j/{2}", "b")
        eventually("the worker has left", lambda: not self.other.count("at/live/workers/"))
        asyncio.run(self.kv.close())
        eventually("no thread is left", lambda: client_threads() <= before)
        self.assertEqual(self.other.count("at/problems/"), 0)
        asyncio.run(lock.release())
        del tasks

    def test_process_exits_with_such_a_task(self):
        program = """
import asyncio, sys, ringkv
async def hold():
    async with ringkv.AsyncClient(*sys.argv[2:], timeout=120).lock(sys.argv[1], ttl=1):
        loop.stop()
        await asyncio.sleep(3600)
loop = asyncio.new_event_loop()
loop.set_exception_handler(lambda *_: None)
task = loop.create_task(hold())
loop.run_forever()
loop.close()
"""
        command = [sys.executable, "-c", program, self.at, *testcluster.shared().addresses]
        done = subprocess.run(command, cwd=HERE, capture_output=True, timeout=PATIENCE)
        self.assertEqual((done.returncode, done.stderr), (0, b""))


class TestGenerators(OwnerTest):
    async def report(self, name, ttl=TTL):
        async with self.kv.lock(name, ttl=ttl) as lock, self.kv.put_ephemeral(name, "", ttl=ttl) as key:
            while True:
                yield lock, key

    def test_consumer_that_is_canceled_or_fails(self):
        @contextlib.asynccontextmanager
        async def locked(name):
            async with self.kv.lock(name, ttl=TTL) as lock:
                yield lock

        async def wrapped_report(name):
            async with locked(name) as lock:
                yield (lock,)

        async def consume(report, fails):
            async for handles in report:
                held.extend(handles)
                if fails:
                    raise ValueError("the download has failed")
                asyncio.current_task().cancel()
                await asyncio.sleep(3600)

        async def main():
            asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(repr(context["exception"])))
            reports = [self.report("canceled"), self.report("failed"), wrapped_report("wrapped")]
            await asyncio.wait([asyncio.create_task(consume(report, report is reports[1])) for report in reports])
            await self.until("all have ended", lambda: not any(map(self.is_held, ("canceled", "failed", "wrapped"))))
            self.assertEqual([handle.done.is_set() for handle in held], [True] * 5)
            (lock,) = [handle for handle in held if getattr(handle, "name", "") == "wrapped"]
            self.assertTrue(lock.lost.is_set())
            with self.assertRaisesRegex(RuntimeError, "an earlier owner has not released this object"):
                await lock.acquire()

        held, logged = [], []
        asyncio.run(main())
        gc.collect()
        self.assertEqual(logged, ["ValueError('the download has failed')"])

    def test_consumer_that_leaves_the_generator_as_garbage(self):
        async def consume(name):
            response = [self.report(name)]
            response.append(response)
            async for _ in response[0]:
                break

        async def main():
            await asyncio.create_task(consume("ended"))
            await consume("goes on")
            await self.until("both have ended", lambda: not self.is_held("ended") and not self.is_held("goes on"))

        asyncio.run(main())

    def test_loop_that_is_closed_without_closing_the_generator(self):
        async def begin():
            await report.__anext__()

        report, loop = self.report("l"), asyncio.new_event_loop()
        loop.run_until_complete(begin())
        loop.close()
        self.assert_ends("l")

    def test_aclose_waits_for_the_release(self):
        async def main():
            report = self.report("l", 3600)
            await report.__anext__()
            with mock.patch.object(ringkv, "_detach"):
                await report.aclose()
            self.assertFalse(self.is_held("l"))

        asyncio.run(main())


class TestThreads(OwnerTest):
    def test_thread_that_leaves_a_generator_as_garbage(self):
        def report():
            with self.other.lock("l", ttl=TTL), self.other.put_ephemeral("e", "", ttl=TTL):
                yield

        def consume():
            response = [report()]
            response.append(response)
            next(response[0])

        in_threads(consume)
        self.assert_ends("l", "e")

    def test_lock_that_is_dropped_by_an_owner_that_ends(self):
        def drop_in_a_circle():
            job = [self.other.lock("circle", ttl=TTL)]
            job.append(job)
            job[0].acquire()

        with self.assertLogs("ringkv") as logs:
            in_threads(lambda: self.other.lock("thread", ttl=TTL).acquire(), drop_in_a_circle)
            asyncio.run(self.kv.lock("task", ttl=TTL).acquire())
            self.assert_ends("thread", "circle", "task")
        self.assertRegex(logs.output[0], "it will expire, because .* the program no longer refers to it")


class TestLivingOwners(OwnerTest):
    """All cases share one wait, in which the client judges each of them. Their TTL outlasts the pauses of a busy machine."""

    def test_nothing_is_taken(self):
        before = renewers()
        with self.assertLogs("ringkv"):
            in_threads(self.hold_in_every_way)
            eventually("the dropped locks have ended with that thread", lambda: renewers() <= before)

    def hold_in_every_way(self):
        ttl, held, names, before = 6, [], [], renewers()

        def lock(kv, name):
            names.append(name)
            return kv.lock(name, ttl=ttl)

        @contextlib.asynccontextmanager
        async def lifespan():
            async with lock(self.kv, "lifespan") as handle:
                yield handle

        async def report(name):
            async with lock(self.kv, name) as handle:
                while True:
                    handle.check()
                    yield handle

        async def slow_report():
            async with lock(self.kv, "awaited") as handle:
                yield handle
                await asyncio.sleep(3600)

        def blocking_report():
            with lock(self.other, "generator of threads") as handle:
                yield handle

        async def begin(stack, handed_over, awaited):
            held.append(await stack.enter_async_context(lifespan()))
            held.append(await stack.enter_async_context(lock(self.kv, "stack")))
            held.append(await stack.enter_async_context(self.kv.put_ephemeral("stacked key", "", ttl=ttl)))
            held.append(await handed_over.__anext__())
            await asyncio.create_task(step(handed_over))
            held.append(await awaited.__anext__())
            raise ValueError("a later step has failed")

        async def step(generator):
            return await generator.__anext__()

        async def main():
            async with contextlib.AsyncExitStack() as stack:
                stepped, handed_over = report("one task after another"), report("handed over")
                awaited = slow_report()
                await asyncio.gather(begin(stack, handed_over, awaited), return_exceptions=True)
                stack.callback(asyncio.create_task(step(awaited)).cancel)
                held.extend([await asyncio.create_task(step(stepped)), lock(self.kv, "helper")])
                await asyncio.gather(held[-1].acquire())
                await lock(self.kv, "dropped by a running task").acquire()
                await asyncio.create_task(self.kv.put_ephemeral("dropped key", "", ttl=ttl))
                with self.other.watch(key="dropped key") as renewals:
                    for _ in range(2):
                        self.assertEqual((await asyncio.get_running_loop().run_in_executor(None, renewals.poll, PATIENCE)).kind, "put")
                self.assertEqual(len(renewers() - before), len(names))
                self.assertEqual([name for name in [*names, "stacked key"] if not self.is_held(name)], [])
                for handle in held:
                    handle.check()

        generator = blocking_report()
        held += [lock(self.other, "thread"), lock(self.kv, "earlier loop")]
        in_threads(held[0].acquire, lambda: held.append(next(generator)))
        asyncio.run(held[1].acquire())
        lock(self.other, "dropped by a running thread").acquire()
        asyncio.run(main())
        held[0].release()
        asyncio.run(held[1].release())
        generator.close()

    def test_generator_that_is_running_after_its_first_task_has_failed(self):
        """One generator runs in a thread and the other in a task. Neither is suspended, and neither calls check."""

        def work(name):
            with self.other.watch(key=name) as renewals:
                self.assertEqual(renewals.poll(PATIENCE).kind, "put")

        def blocking_report():
            with self.other.lock("in a thread", ttl=6) as lock, self.other.put_ephemeral("in a thread", "", ttl=6):
                yield
                work("in a thread")
                yield lock.lost.is_set()

        async def report():
            async with self.kv.lock("in a task", ttl=6) as lock, self.kv.put_ephemeral("in a task", "", ttl=6):
                yield
                work("in a task")
                yield lock.lost.is_set()

        async def begin(blocking, other):
            await other.__anext__()
            next(blocking)
            raise ValueError("a later step has failed")

        async def main():
            blocking, other = blocking_report(), report()
            await asyncio.gather(begin(blocking, other), return_exceptions=True)
            in_thread = asyncio.get_running_loop().run_in_executor(None, next, blocking)
            self.assertEqual([await other.__anext__(), await in_thread], [False, False])
            blocking.close()
            await other.aclose()

        asyncio.run(main())


if __name__ == "__main__":
    unittest.main()
