"""Tests of the client in the places where programs run it: forked workers, asyncio, and beside a frozen node. They use real nodes."""

import asyncio
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from typing import Any, Callable, Dict, List, Optional, Set
from unittest import mock

import ringkv
import test_ringkv
from test_renewals import FAILOVER, TTL
from testcluster import PATIENCE, eventually, in_threads

HERE = os.path.dirname(os.path.abspath(__file__))

FORKING_PROGRAM = """
import os, sys, ringkv

def raises(call, kind):
    try:
        call()
    except kind as e:
        return "fork" in str(e)

kv = ringkv.Client(timeout=120).with_prefix(sys.argv[1])
with kv, kv.lock("l", ttl=3600) as lock, kv.put_ephemeral("e", "", ttl=3600) as key, kv.watch("c/") as changes:
    kv.put("c/1", "")
    if not os.fork():
        print("child", lock.lost.is_set(), raises(lock.check, ringkv.LockLostError), lock.acquire(wait=0))
        print("child", key.done.is_set(), raises(key.check, ringkv.KeyLostError), changes.poll(120).key, flush=True)
        sys.exit()  # leaves the with statement
    assert os.wait()[1] == 0
    kv.put("c/2", "")
    lock.check(), key.check()
    print("parent", kv.lock("l").acquire(wait=0), kv.exists("e"), changes.poll(120).key, changes.poll(120).key, changes._failures)
"""

WEB_APPLICATION = """
import atexit, json, os, ringkv

kv = ringkv.Client(timeout=120).with_prefix(os.environ["PREFIX"])
lock = kv.lock("scheduler", ttl=3600)
assert lock.acquire(wait=0)
atexit.register(lock.release)
changes, seen = kv.watch("c/"), []

def app(request, respond):
    while len(seen) < int(request["QUERY_STRING"]) and (change := changes.poll(60)):
        seen.append(change.key)
    respond("200 OK", [])
    return [json.dumps({"worker": os.getpid(), "holds": not lock.lost.is_set(), "seen": seen}).encode()]
"""


class TestImport(test_ringkv.NodesTest):
    def test_beside_a_module_named_queue(self) -> None:
        program = "import ringkv, sys; ringkv.Client(*sys.argv[1:], timeout=120).get('k')"
        with tempfile.TemporaryDirectory() as directory:
            with open(os.path.join(directory, "queue.py"), "w", encoding="utf-8") as file:
                file.write("raise SystemExit('the client has imported queue.py')")
            subprocess.run([sys.executable, "-c", program, *self.cluster.addresses], cwd=directory, env={"PYTHONPATH": HERE}, check=True)


class TestFork(test_ringkv.NodesTest):
    def environment(self) -> Dict[str, str]:
        return {**os.environ, "PYTHONPATH": HERE, "RINGKV_NODES": ",".join(self.cluster.addresses), "PREFIX": self.at}

    def test_child_leaves_what_its_parent_holds(self) -> None:
        program = [sys.executable, "-W", "ignore", "-c", FORKING_PROGRAM, self.at]
        run = subprocess.run(program, stdout=subprocess.PIPE, text=True, timeout=PATIENCE, env=self.environment(), check=True)
        self.assertEqual(run.stdout.splitlines(), ["child True True False", "child True True c/1", "parent False True c/1 c/2 0"])

    def test_gunicorn_with_preload_and_recycled_workers(self) -> None:
        gunicorn = shutil.which("gunicorn")
        if not gunicorn:
            self.assertFalse(os.environ.get("CI"), "install gunicorn (scripts/search.sh does)")
            self.skipTest("gunicorn is not installed")
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        with open(os.path.join(directory.name, "web.py"), "w", encoding="utf-8") as file:
            file.write(WEB_APPLICATION)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            url = f"http://127.0.0.1:{listener.getsockname()[1]}/?"
            flags = f"--preload --workers 3 --max-requests 3 --timeout 0 --log-level warning --bind fd://{listener.fileno()} web:app"
            server = subprocess.Popen([gunicorn, *flags.split()], cwd=directory.name, env=self.environment(), pass_fds=[listener.fileno()])
        self.addCleanup(server.wait)
        self.addCleanup(server.terminate)

        kv = self.kv.with_prefix(self.at)
        keys: List[str] = []
        workers: Set[int] = set()
        for i in range(20):
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url + str(i), timeout=PATIENCE) as response:
                report = json.load(response)
            self.assertEqual((report["holds"], sorted(report["seen"])), (False, keys))
            self.assertFalse(kv.lock("scheduler").acquire(wait=0))
            workers.add(report["worker"])
            keys.append(f"c/{i:02}")
            kv.put(keys[-1], "")
        self.assertGreaterEqual(len(workers), 7)
        server.terminate()
        self.assertEqual(server.wait(PATIENCE), 0)
        with kv.lock("scheduler", wait=0):  # the holder has released it
            pass


class TestWaits(test_ringkv.NodesTest):
    def waiters(self) -> int:
        state = self.kv._send(ringkv._Request("lock", "GET", ringkv._path("/v1/locks/", b"", self.at)), None).json()
        return int(state["waiters"])

    def test_wait_for_a_lock_can_be_given_up(self) -> None:
        ways: List[Callable[[ringkv.Client, ringkv.Lock], None]] = [
            lambda kv, lock: lock.release(), lambda kv, lock: lock.close(), lambda kv, lock: kv.close(),
        ]

        async def give_up(way: Callable[[ringkv.Client, ringkv.Lock], None], kv: ringkv.Client) -> bool:
            lock = kv.lock(self.at)
            waiting = asyncio.ensure_future(asyncio.to_thread(lock.acquire, PATIENCE))
            await asyncio.to_thread(eventually, "it waits", lambda: self.waiters() == 1)
            way(kv, lock)
            return await asyncio.wait_for(waiting, PATIENCE / 2)

        with self.kv.lock(self.at, ttl=3600):
            for way in ways:
                with ringkv.Client(*self.cluster.addresses, timeout=PATIENCE) as kv:
                    self.assertFalse(asyncio.run(give_up(way, kv)))
                eventually("it has left the queue", lambda: self.waiters() == 0)
        closed = self.kv.lock(self.at)
        closed.close()
        self.assertFalse(closed.acquire())

    def test_lock_that_is_granted_as_the_wait_ends_is_released(self) -> None:
        lock = self.kv.lock(self.at, ttl=3600)
        request = lock._request

        def granted_late(*args: Any) -> int:
            token = request(*args)
            lock.release()
            return token

        with mock.patch.object(lock, "_request", granted_late):
            self.assertFalse(lock.acquire())
        with self.kv.lock(self.at, wait=0):
            pass

    def test_lock_is_granted_after_heartbeats(self) -> None:
        first, second = self.kv.lock(self.at, ttl=3600), self.kv.lock(self.at, ttl=3600)
        self.assertTrue(first.acquire())

        def release_after_a_refusal() -> None:
            eventually("the second waits", lambda: self.waiters() == 1)
            with self.assertRaisesRegex(ringkv.LockHeldError, "is held by"), self.kv.lock(self.at, wait=5.5):  # longer than a heartbeat
                pass
            first.release()

        in_threads(lambda: self.assertTrue(second.acquire(PATIENCE)), release_after_a_refusal)
        second.release()

    def test_poll_without_time_returns_what_has_arrived(self) -> None:
        values: List[Optional[bytes]] = []

        def take() -> bool:
            while event := changes.poll(0):
                values.append(event.value)
            return len(values) == 2

        with self.kv.watch(self.at) as changes:
            self.assertFalse(take())
            self.kv.put(self.at, "small")
            self.kv.put(self.at, "x" * 200_000)
            eventually("both have come", take)
        self.assertEqual(values, [b"small", b"x" * 200_000])


def count_keys(address: str, prefix: str) -> Optional[int]:
    """Returns None unless the leaders of all partitions answer promptly. It does not use the client, whose faults must excuse no loss."""
    connection = http.client.HTTPConnection(address, timeout=0.5)
    try:
        connection.request("GET", "/v1/kv?prefix=" + prefix)
        response = connection.getresponse()
        return len(json.load(response)["items"]) if response.status == 200 else None
    except OSError:
        return None
    finally:
        connection.close()


class TestFrozenNode(test_ringkv.NodesTest):
    """test_renewals.py checks the client's part on any machine. This adds real nodes, which a busy machine may slow down."""

    SERVICES = 30

    def test_services_and_locks_outlive_it(self) -> None:
        """A loss is the client's fault only if the other nodes have taken over in time. Otherwise the trial is repeated."""
        for trial in range(3):
            with contextlib.ExitStack() as stack:
                lost = self.trial(stack, f"{self.at}{trial}/")
            if not lost or self.failover < FAILOVER:
                return self.assertEqual(lost, [])
        self.skipTest(f"the machine is too busy: the other nodes took over only after {self.failover:.1f} s")

    def trial(self, stack: contextlib.ExitStack, prefix: str) -> List[str]:
        """Returns what was lost, and sets self.failover."""
        frozen, *others = self.cluster.nodes
        assert frozen.process
        held: List[Any] = []
        for i in range(self.SERVICES):
            kv = stack.enter_context(ringkv.Client(frozen.http, timeout=PATIENCE)).with_prefix(prefix)  # each has to find another node
            held += [kv.put_ephemeral(f"svc/{i}", "", ttl=TTL), kv.lock(f"leader/{i}", ttl=TTL)]
            stack.callback(held[-1].close)
            self.assertTrue(held[-1].acquire(0))
            time.sleep(TTL / 3 / self.SERVICES)  # so the node freezes at every point between two renewals

        frozen.process.send_signal(signal.SIGSTOP)
        stack.callback(self.cluster.wait_ready)
        stack.callback(frozen.process.send_signal, signal.SIGCONT)
        began = served = time.monotonic()
        self.failover, registered = 0.0, None
        while registered is None or served < began + TTL + 1:  # all that was not renewed has expired then
            self.assertLess(time.monotonic(), began + PATIENCE, "the other nodes do not take over")
            time.sleep(0.1)
            registered = count_keys(others[0].http, prefix + "svc/")
            if registered is not None:
                self.failover, served = max(self.failover, time.monotonic() - served), time.monotonic()
        lost = [] if registered == self.SERVICES else [f"{registered} services are registered"]
        for each in held:
            try:
                each.check()
            except ringkv.Error as e:
                lost.append(str(e))
        return lost


if __name__ == "__main__":
    unittest.main()
