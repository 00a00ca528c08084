"""Tests that AsyncClient does what Client does. test_async_cancel.py and test_async_threads.py test what is new under asyncio."""

# mypy: ignore-errors

import asyncio
import contextlib
import contextvars
import inspect
import multiprocessing
import os
import subprocess
import sys
import threading
import time
import unittest
from datetime import timedelta
from unittest import mock

import ringkv
import testcluster
from testcluster import PATIENCE

HERE = os.path.dirname(os.path.abspath(__file__))
CLASSES = ("Client", "Txn", "Tx", "Lock", "Ephemeral", "Watch", "Follower")


async def eventually(what, so):
    """Waits until so returns True. It may be an async def function."""
    deadline = time.monotonic() + PATIENCE
    while not (await result if inspect.isawaitable(result := so()) else result):
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {PATIENCE} s: {what}")
        await asyncio.sleep(0.02)


async def collect(results):
    return [result async for result in results]


class LoopTest(unittest.IsolatedAsyncioTestCase):
    """Fails if the event loop reports an error, or if its default executor is used."""

    async def asyncSetUp(self):
        loop, reported = asyncio.get_running_loop(), []
        loop.set_debug(False)
        loop.set_exception_handler(lambda _, context: reported.append(context))
        loop.run_in_executor = lambda *args: self.fail("the default executor is used")
        self.addCleanup(self.assertEqual, reported, [])

    def client(self, *addresses, **options):
        kv = ringkv.AsyncClient(*addresses, **{"timeout": PATIENCE, **options})
        self.addAsyncCleanup(kv.close)
        return kv


class AsyncTest(LoopTest):
    """Has an AsyncClient and a Client of the shared cluster, both with a prefix that no other test uses."""

    async def asyncSetUp(self):
        await super().asyncSetUp()
        self.cluster = testcluster.shared()
        self.at = self.id() + "/"
        self.kv = self.client(*self.cluster.addresses).with_prefix(self.at)
        self.other = ringkv.Client(*self.cluster.addresses, timeout=PATIENCE).with_prefix(self.at)
        self.addCleanup(self.other.close)

    def lock_state(self, name):
        """Returns None if the lock is free, or else the number of its waiters."""
        request = ringkv._Request("lock", "GET", ringkv._path("/v1/locks/", self.at.encode(), name), absent="lock_not_found")
        answer = self.other._send(request, None)
        return answer.json()["waiters"] if answer.status == 200 else None

    def texts(self, prefix):
        return {item.key[len(prefix) :]: item.text for item in self.other.list(prefix)}


def public(kind):
    return {name for name in {*dir(kind), *kind.__dict__.get("__annotations__", ())} if not name.startswith("_")}


def parameters(method):
    return [(p.name, p.kind, p.default) for p in inspect.signature(method).parameters.values()]


class TestSameInterface(LoopTest):
    def test_both_clients_have_the_same_methods(self):
        self.assertEqual({name for name in ringkv.__all__ if name.startswith("Async")}, {"Async" + name for name in CLASSES})
        for name in CLASSES:
            blocking, asynchronous = getattr(ringkv, name), getattr(ringkv, "Async" + name)
            self.assertEqual(public(asynchronous), public(blocking), name)
            for method in public(blocking):
                if inspect.isfunction(getattr(blocking, method, None)):
                    self.assertEqual(parameters(getattr(asynchronous, method)), parameters(getattr(blocking, method)), f"{name}.{method}")
            for protocol in ("enter", "exit", "iter", "next"):
                self.assertEqual(hasattr(asynchronous, f"__a{protocol}__"), hasattr(blocking, f"__{protocol}__"), f"{name}: {protocol}")
        self.assertEqual(parameters(ringkv.AsyncClient), parameters(ringkv.Client))

    def test_every_setting_reaches_the_blocking_client(self):
        given = {name: f"<{name}>" for name, _, _ in parameters(ringkv.Client)[1:]}
        with mock.patch.object(ringkv, "Client") as blocking:
            ringkv.AsyncClient("a", "b", **given)
        blocking.assert_called_once_with("a", "b", **given)

    async def test_every_argument_reaches_the_blocking_client(self):
        """Each argument gets a value of its own, which must arrive under the same name."""

        class Reached(Exception):
            pass

        # These methods drive the steps of the blocking ones, which get the arguments.
        steps = {"list": ringkv._Listing, "entries": ringkv._EntryPages, "consume": ringkv._Worker}
        steps.update(query=ringkv._Query, query_page=ringkv._Query, totals=ringkv._Total)
        steps.update(claim=ringkv._Dispatcher, update_all=ringkv._Updater)
        translated = {"timeout", "keys", "handle", "on_problem", "stop", "fn", "on_progress"}
        kv = self.client("127.0.0.1:1")
        for name in public(ringkv.Client) - {"close", "txn", "run_transaction", "update"}:
            owner, attribute = (steps[name], "__init__") if name in steps else (ringkv.Client, name)
            signature = inspect.signature(getattr(owner, attribute))
            given = {p: f"<{p}>" for p, _, _ in parameters(getattr(kv, name))}
            given.update({p: v for p, v in {"timeout": 77, "keys": []}.items() if p in given})
            given.update({p: print for p in ("handle", "on_problem", "fn", "on_progress") if p in given})
            with self.subTest(name), mock.patch.object(owner, attribute, side_effect=Reached) as target:
                with self.assertRaises(Reached):
                    result = getattr(kv, name)(**given)
                    await (collect(result) if inspect.isasyncgen(result) else result)
                arrived = signature.bind(None, *target.call_args.args, **target.call_args.kwargs).arguments
                self.assertEqual([p for p in given.keys() - translated if arrived.get(p) != given[p]], [])
                if "timeout" in signature.parameters:
                    self.assertAlmostEqual(arrived["timeout"], 77, delta=38)


class TestCalls(AsyncTest):
    async def test_keys(self):
        written = await self.kv.put("a", "1")
        self.assertEqual(await self.kv.get("a"), self.other.get("a"))
        with self.assertRaises(ringkv.ConditionFailedError) as caught:
            await self.kv.put("a", "2", if_absent=True)
        self.assertEqual(caught.exception.version, written.version)
        self.assertEqual([await self.kv.add("a", 4), await self.kv.touch("a", 3600), await self.kv.exists("b")], [5, True, False])
        await self.kv.put_many({f"many/{i:04}": "" for i in range(1200)})
        self.assertEqual([item.key async for item in self.kv.list("many/", limit=1100)], [f"many/{i:04}" for i in range(1100)])
        self.assertEqual([item and item.text for item in await self.kv.get_many(key for key in "ab")], ["5", None])
        self.assertEqual([await self.kv.count("many/"), await self.kv.delete_prefix("many/")], [1200, 1200])

    async def test_txn(self):
        result = await self.kv.txn().if_exists("a").put("b", "then").otherwise().list("{l}").put("b", "else").get("b").commit()
        self.assertEqual((result.succeeded, result.listed(0), result[2].text), (False, [], "else"))

    async def test_lock(self):
        async with self.kv.lock("l") as lock:
            lock.check()
            await self.kv.txn().if_lock(lock).put("k", "v").commit()
            await self.kv.run_transaction(lambda tx: tx.if_lock(lock).put("k", "w"))
            self.assertFalse(await self.kv.lock("l").acquire(0))
            with self.assertRaises(ringkv.LockHeldError):
                async with self.kv.lock("l", wait=0):
                    pass
            with self.assertRaisesRegex(RuntimeError, "holds it already"):
                await lock.acquire()
            first, done = lock.token, asyncio.ensure_future(lock.done.wait())
        self.assertEqual((await done, lock.lost.is_set(), self.lock_state("l")), (True, False, None))
        self.assertTrue(await lock.acquire())
        self.assertGreater(lock.token, first)
        await lock.close()
        self.assertEqual((await lock.acquire(), self.lock_state("l")), (False, None))

    async def test_lost_lock(self):
        with self.assertRaises(ringkv.LockLostError):
            async with self.kv.lock("l", ttl=3) as lock:
                lock._blocking._send("take away", "DELETE", None)
                await lock.lost.wait()

    async def test_another_task_ends_a_wait(self):
        ways = [lambda kv, lock: lock.release(), lambda kv, lock: lock.close(), lambda kv, lock: kv.close()]
        with self.other.lock("l", ttl=3600):
            for way in ways:
                for is_queued in (False, True):
                    kv = self.client(*self.cluster.addresses).with_prefix(self.at)
                    lock = kv.lock("l")
                    waiting = asyncio.ensure_future(lock.acquire())
                    await asyncio.sleep(0)
                    await eventually("it waits", lambda: not is_queued or self.lock_state("l") == 1)
                    with self.assertRaisesRegex(RuntimeError, "another task waits"):
                        await lock.acquire()
                    await way(kv, lock)
                    self.assertFalse(await asyncio.wait_for(waiting, PATIENCE))
                    await eventually("it has left the queue", lambda: self.lock_state("l") == 0)

    async def test_wait_that_ends_as_the_lock_is_granted(self):
        lock = self.kv.lock("l", ttl=3600)
        entering = asyncio.ensure_future(lock.__aenter__())
        await asyncio.sleep(0)
        testcluster.eventually("it is granted", lambda: lock.token and not lock._blocking._waiting)  # the task cannot run meanwhile
        await lock.close()
        with self.assertRaises(ringkv.LockHeldError):
            await entering
        self.assertIsNone(self.lock_state("l"))

    async def test_close_deletes_a_key_that_is_being_created(self):
        creating = asyncio.ensure_future(self.kv.put_ephemeral("e", "", ttl=3600))
        await asyncio.sleep(0)
        await self.kv.close()
        self.assertRaises(ringkv.KeyLostError, (await creating).check)
        await eventually("it is deleted", lambda: not self.other.exists("e"))

    async def test_ephemeral_key(self):
        async with self.kv.put_ephemeral("e", "v") as key:
            key.check()
            self.assertTrue(self.other.exists(key.key))
        self.assertFalse(self.other.exists("e"))
        key = await self.kv.put_ephemeral("e", "v")
        self.other.delete("e")
        await key.done.wait()
        self.assertRaises(ringkv.KeyLostError, key.check)

    async def test_openings_run_as_tasks(self):
        for opening in (lambda: self.kv.put_ephemeral("e", ""), lambda: self.kv.watch("w/"), lambda: self.kv.follow("{j}")):
            canceled = asyncio.create_task(opening())
            self.assertIn("pending", repr(canceled))
            canceled.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await canceled
            opened = await asyncio.create_task(opening())
            await opened.close()
        self.other.put("e", "")
        with self.assertRaises(ringkv.ConditionFailedError):
            await asyncio.create_task(self.kv.put_ephemeral("e", ""))

    async def test_watch(self):
        async with self.kv.watch("w/") as changes:
            self.assertIsNone(await changes.poll(0))
            self.other.put_many({f"w/{i}": "" for i in range(300)})
            events = [await changes.poll(PATIENCE) for _ in range(100)]
            self.assertEqual(changes.cursor, events[-1].cursor)
        self.assertIsNone(await changes.poll())
        async for event in self.kv.watch("w/", cursor=changes.cursor):
            events.append(event)
            if len(events) == 300:
                break
        self.assertEqual({event.key for event in events}, {f"w/{i}" for i in range(300)})

    async def test_another_task_ends_an_iteration(self):
        for feed in (await self.kv.watch("w/"), await self.kv.follow("{j}")):
            iteration = asyncio.ensure_future(collect(feed))
            await asyncio.sleep(0)
            with self.assertRaisesRegex(RuntimeError, "another task waits"):
                await feed.poll(0)
            await feed.close()
            self.assertEqual(await iteration, [])

    async def test_journals(self):
        positions = [await self.kv.append("{j}", {"n": n}, stamp="at") for n in range(3)]
        async with self.kv.follow("{j}", positions[0]) as entries:
            self.assertEqual([(await entries.poll(0)).number, entries.position], [2, positions[1]])
            self.assertEqual([(await entries.poll(0)).number, await entries.poll(0)], [3, None])
            waiting = asyncio.ensure_future(entries.poll())
            positions.append(await self.kv.append("{j}", {"n": 3}, stamp="at"))
            self.assertEqual((await waiting).position, positions[3])
        self.assertEqual([entry.position async for entry in self.kv.entries("{j}")], positions)
        self.assertEqual(await self.kv.seek("{j}", "at", timedelta(days=1)), ringkv.Position.START)
        self.assertEqual((await self.kv.trim("{j}", keep=1, no_consumers=True)).deleted, 3)
        with self.assertRaises(ringkv.TrimmedError):
            await collect(self.kv.follow("{j}", ringkv.Position.START))

    def test_several_loops_and_a_fork(self):
        program = """
import asyncio, os, sys, ringkv
kv = ringkv.AsyncClient(*sys.argv[2:], timeout=120).with_prefix(sys.argv[1])
asyncio.run(kv.add("n"))
if not os.fork():
    asyncio.run(kv.add("n"))
    sys.exit()
os.wait()
print(asyncio.run(kv.add("n")))
"""
        command = [sys.executable, "-W", "ignore", "-c", program, self.at, *self.cluster.addresses]
        self.assertEqual(subprocess.run(command, cwd=HERE, stdout=subprocess.PIPE, timeout=PATIENCE, check=True).stdout, b"3\n")


class TestTransactions(AsyncTest):
    async def test_async_function_stores_what_it_returns(self):
        async def withdraw(tx):
            balance = (await tx.get("balance")).number - 30
            tx.put("balance", str(balance))
            return balance

        await self.kv.put("balance", "100")
        self.assertEqual([await self.kv.run_transaction(withdraw), self.other.get("balance").number], [70, 70])

    async def test_tasks_at_one_key(self):
        async def increment(old):
            await asyncio.sleep(0)
            return str(old.number + 1 if old else 1)

        await asyncio.gather(*(self.kv.update("n", increment) for _ in range(20)))
        await self.kv.update("n", lambda old: str(2 * old.number))
        self.assertEqual(self.other.get("n").number, 40)

    async def test_exception_after_inconsistent_reads_is_not_raised(self):
        async def compare(tx):
            first = await tx.get("a")
            if first.text == "old":
                self.other.txn().put("a", "new").put("b", "new").commit()
            raise KeyError(first.text, (await tx.get("b")).text)

        self.other.put_many({"a": "old", "b": "old"})
        with self.assertRaises(KeyError) as caught:
            await self.kv.run_transaction(compare)
        self.assertEqual(caught.exception.args, ("new", "new"))

    async def test_concurrent_reads_of_one_key_agree(self):
        """The commit checks one version of a key, so the function must not see two."""
        get, both_begun, first_ended, order = ringkv.Client.get, threading.Barrier(2), threading.Event(), iter((1, 2))

        def racing_get(client, key, **options):
            both_begun.wait(PATIENCE)
            if next(order) == 1:
                return get(client, key, **options)
            first_ended.wait(PATIENCE)
            self.other.put("k", "new")
            return get(client, key, **options)

        async def read_twice(tx):
            reads = [asyncio.ensure_future(tx.get("k")) for _ in range(2)]
            await asyncio.wait(reads, return_when=asyncio.FIRST_COMPLETED)
            first_ended.set()
            return [item.text for item in await asyncio.gather(*reads)]

        self.other.put("k", "old")
        with mock.patch.object(ringkv.Client, "get", racing_get):
            self.assertEqual(await self.kv.run_transaction(read_twice), ["old", "old"])

    async def test_function_that_outlasts_the_timeout(self):
        async def slow(tx):
            await asyncio.sleep(0.02)
            tx.put("k", "v")

        with self.assertRaisesRegex(ringkv.UnavailableError, "too little time was left$"):
            await self.kv.run_transaction(slow, timeout=0.01)

    async def test_mistakes_commit_nothing(self):
        async def helper(tx):
            tx.put("k", "helper")

        async def forgets_to_await(tx):
            tx.put("k", "v")
            return helper(tx)

        async def yields(tx):
            yield tx.put("k", "v")

        async def forgets_to_await_a_read(tx):
            if tx.get("guard"):
                tx.put("k", "v")

        mistakes = {
            forgets_to_await: "await it inside", forgets_to_await_a_read: "never awaited", yields: "contains yield",
            lambda tx: yields(tx): "returned a generator", None: "pass a function",
        }
        for fn, message in mistakes.items():
            with self.assertRaisesRegex(TypeError, message):
                await self.kv.run_transaction(fn)
        finished = await self.kv.run_transaction(lambda tx: tx)
        self.assertRaisesRegex(RuntimeError, "has ended", finished.put, "k", "late")
        self.assertFalse(self.other.exists("k"))


class TestConsume(AsyncTest):
    async def test_each_entry_takes_effect_once_on_the_event_loop(self):
        tenant, problems, stop, loop_thread = contextvars.ContextVar("tenant"), [], asyncio.Event(), threading.current_thread()

        async def handle(tx, entry):
            self.assertEqual((threading.current_thread(), tenant.get()), (loop_thread, "shop"))
            seen = await tx.get("seen/" + entry.name)
            tx.put("seen/" + entry.name, (seen.text if seen else "") + entry.text)
            if entry.name == "{2}" and not problems:
                raise OSError("not yet")

        async def on_problem(problem):
            problems.append((problem.name, type(problem.error)))

        for text in "abc":
            self.other.txn().append("j/{1}", text).append("j/{2}", text).commit()
        tenant.set("shop")
        worker = asyncio.ensure_future(self.kv.consume(journals="j/", positions="at/", handle=handle, on_problem=on_problem, stop=stop))
        await eventually("all are handled", lambda: worker.done() or self.texts("seen/") == {"{1}": "abc", "{2}": "abc"})
        stop.set()
        await worker
        self.assertEqual((problems, self.texts("at/live/workers/")), ([("{2}", OSError)], {}))

    async def first_problem(self, handle, **options):
        """Returns the reason of the first problem. The group must not advance."""
        problems, stop = [], asyncio.Event()
        self.other.append("j/{1}", "a")
        worker = self.kv.consume(
            journals="j/", positions="at/", handle=handle, stop=stop, on_problem=lambda p: (problems.append(p), stop.set()), **options,
        )
        await asyncio.wait_for(worker, PATIENCE)
        self.assertRegex(self.other.get("at/{1}").text, "^0@")
        return problems[0].reason

    async def test_forgotten_await_skips_no_entry(self):
        self.assertIn("never awaited", await self.first_problem(lambda tx, entry: None if tx.get("guard") else tx.add("n")))

    async def test_hidden_generator_skips_no_entry(self):
        async def handle(tx, entry):
            yield tx.add("n")

        self.assertIn("generator", await self.first_problem(lambda tx, entry: handle(tx, entry)))

    async def test_undeclared_effect_fails_its_entry(self):
        self.assertIn("'n', which is outside effects", await self.first_problem(lambda tx, entry: tx.add("n"), effects="seen/"))
        self.assertIn([self.at + "seen/"], [group.effects for group in await self.kv.groups()])

    async def test_timeout_cancels_handle(self):
        self.assertIn("timeout=0.05", await self.first_problem(lambda tx, entry: asyncio.sleep(3600), timeout=0.05))

    async def test_stop_that_fails_ends_the_worker(self):
        async def wait():
            raise RuntimeError("bound to a different event loop")

        stop = mock.Mock(wait=wait)
        with self.assertRaisesRegex(RuntimeError, "different event loop"):
            await self.kv.consume(journals="j/", positions="at/", handle=print, stop=stop)

    async def test_close_and_a_blocking_event_stop_the_worker(self):
        for stop in (threading.Event(), multiprocessing.Event()):
            worker = asyncio.ensure_future(self.kv.consume(journals="j/", positions="at/", handle=print, stop=stop))
            await eventually("it has joined", lambda: self.texts("at/live/workers/"))
            stop.set()
            await worker
        worker = asyncio.ensure_future(self.kv.consume(journals="j/", positions="at/", handle=print))
        await asyncio.sleep(0)
        await self.kv.close()
        await asyncio.wait_for(worker, PATIENCE)


class TestHook(AsyncTest):
    async def test_hook_sees_what_it_sees_of_the_blocking_client(self):
        span, calls = contextvars.ContextVar("span"), []

        @contextlib.contextmanager
        def hook(call):
            parent = span.get()
            token = span.set(call.op)
            yield
            span.reset(token)
            calls.append((parent, call.op, call.key, call.attempts, call.outcome))

        async def copy(tx):
            tx.put("b", (await tx.get("a")).value)

        span.set("request")
        with ringkv.Client(*self.cluster.addresses, timeout=PATIENCE, hook=hook).with_prefix(self.at) as kv:
            with kv.lock("l"):
                kv.put("a", "1")
            kv.run_transaction(lambda tx: tx.put("b", tx.get("a").value))
            kv.update("a", lambda old: kv.get("b").value)
            list(kv.list("a"))
        want = [(parent, op, key, outcome) for parent, op, key, _, outcome in calls]
        del calls[:]

        async def read_b(old):
            return (await kv.get("b")).value

        kv = self.client(*self.cluster.addresses, hook=hook).with_prefix(self.at)
        async with kv.lock("l"):
            await kv.put("a", "1")
        await kv.run_transaction(copy)
        await kv.update("a", read_b)
        await collect(kv.list("a"))
        self.assertEqual([(parent, op, key, outcome) for parent, op, key, attempts, outcome in calls if attempts], want)
        self.assertIn(("txn", "txn get", "a", ""), want)


if __name__ == "__main__":
    unittest.main()
