"""Tests in virtual time that locks and ephemeral keys outlive a frozen node. So they do not depend on the speed of the machine."""

import itertools
import json
import pathlib
import socket
import sys
import threading
import types
import unittest
from typing import Any, Callable, List, Optional, Tuple
from unittest import mock

import ringkv
from test_failures import document

TTL = 10  # as in the recipes
FAILOVER = 4.5  # seconds until the other nodes serve all keys; a leader is replaced after at most 3 s
NODES = ("n1:1", "n2:1", "n3:1")  # the first one freezes


class Over(BaseException):
    """The trial has ended."""


class Trial:
    """A clock and three nodes. While the others take over from the frozen one, they refuse requests, or let them wait."""

    def __init__(self, freezes_at: float, refusing: bool) -> None:
        self.now, self.freezes_at, self.refusing = 0.0, freezes_at, refusing
        self.threads: List[Callable[[], None]] = []  # they run only when they are called

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        if self.now > self.freezes_at + 6 * TTL:  # the client has asked the frozen node again by then
            raise Over()
        self.now += seconds

    def thread(self, target: Callable[..., None], args: Tuple[Any, ...] = (), **_: Any) -> Any:
        return types.SimpleNamespace(start=lambda: self.threads.append(lambda: target(*args)))

    def event(self) -> threading.Event:
        event = threading.Event()

        def wait(seconds: float) -> bool:
            self.sleep(0 if event.is_set() else seconds)
            return event.is_set()

        setattr(event, "wait", wait)
        return event

    def answer(self, host: str, request: bytes) -> Tuple[float, bytes]:
        """Returns when a node answers, and what."""
        at, status, fields = self.now + 0.001, 200, {"token": 1, "cluster_id": "c", "nodes": [{"http": n, "state": "active"} for n in NODES]}
        if self.now >= self.freezes_at and host == "n1":
            at = float("inf")
        elif self.freezes_at <= self.now < self.freezes_at + FAILOVER and not request.startswith(b"GET"):
            if self.refusing:
                status, fields = 503, document("unavailable", outcome="aborted", retryable=True)
            else:
                at = self.freezes_at + FAILOVER
        body = json.dumps(fields).encode()
        return at, b'HTTP/1.1 %d -\r\nRingkv-Cluster: c\r\nETag: "1"\r\nRetry-After: 1\r\nContent-Length: %d\r\n\r\n%s' % (status, len(body), body)


class Socket:
    """A connection to a node of a trial."""

    def __init__(self, trial: Trial, host: str) -> None:
        self._trial, self._host, self._timeout = trial, host, 0.0
        self._request, self._answer, self._at = b"", b"", 0.0

    def settimeout(self, seconds: float) -> None:
        self._timeout = seconds

    def gettimeout(self) -> float:
        return self._timeout

    def send(self, data: bytes) -> int:
        self._request += data
        return len(data)

    def recv(self, _: int) -> bytes:
        if self._request:
            (self._at, self._answer), self._request = self._trial.answer(self._host, self._request), b""
        self._trial.now = max(self._trial.now, min(self._at, self._trial.now + self._timeout))
        if self._trial.now < self._at:
            raise socket.timeout()
        return self._answer

    sendall = send

    def close(self) -> None:
        pass


class TestRenewals(unittest.TestCase):
    def setUp(self) -> None:
        self.module: Any = types.ModuleType("virtual_ringkv")  # a copy, since threads of other tests may still use the real clock
        with mock.patch.dict(sys.modules, virtual_ringkv=self.module):
            exec(pathlib.Path(ringkv.__file__).read_text(encoding="utf-8"), vars(self.module))
        self.module._Connection.usable = lambda _: True

    def loss(self, trial: Trial, hold: Callable[[Any], Any], direct: bool) -> Optional[str]:
        """Returns why the lock or key that hold returns is lost."""
        self.module.time = trial
        self.module.threading = types.SimpleNamespace(Event=trial.event, Thread=trial.thread, RLock=threading.RLock)

        def connect(connection: Any, _: float) -> Socket:
            connection.sock = sock = Socket(trial, connection.host)
            return sock

        self.module._Connection.connect = connect
        held = hold(self.module.Client(*(NODES if direct else NODES[:1]), direct=direct))
        try:
            trial.threads[0]()  # renews, and returns only after a loss
        except Over:
            pass
        try:
            held.check()
        except self.module.Error as e:
            return f"after {trial.now - trial.freezes_at:.1f} s: {e}"
        return None

    def check_every_moment(self, hold: Callable[[Any], Any]) -> None:
        moments = [0.05 + i * TTL / 25 for i in range(25)] + [TTL / 3, TTL / 2]  # the last two are just before a renewal
        for at, refusing, direct in itertools.product(moments, (False, True), (False, True)):
            self.assertIsNone(self.loss(Trial(at, refusing), hold, direct), f"frozen at {at:.2f} s, {refusing=}, {direct=}")

    def test_lock_outlives_a_frozen_node(self) -> None:
        self.check_every_moment(lambda kv: kv.lock("l", ttl=TTL).__enter__())

    def test_ephemeral_key_outlives_a_frozen_node(self) -> None:
        self.check_every_moment(lambda kv: kv.put_ephemeral("k", "", ttl=TTL))


if __name__ == "__main__":
    unittest.main()
