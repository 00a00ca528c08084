"""A request, and one exchange of it with a node."""

from __future__ import annotations

import json
import socket
import ssl
import threading
import time
from dataclasses import dataclass, field
from typing import Any, Callable, Dict, Optional

from ._answer import _Answer
from ._connection import _PIECE, _Connection, _Node, _shut_down
from ._deadlines import _GLANCE, _SILENCE, _TOTAL, _WRITE, _share
from ._encoding import T
from ._http import _read_response, _request_head


class _GivenUp(Exception):
    """Another thread has ended a wait for a lock."""


class _NewToken(Exception):
    """A wait for a lock has ended with an access token that has been replaced: ask again for the time that is left."""


@dataclass
class _Request:
    op: str  # for error texts
    method: str
    target: str
    body: Optional[bytes] = None
    headers: Dict[str, str] = field(default_factory=dict)
    write: bool = False
    repeat: bool = True  # a second copy has no effect, so it may be sent although the first one may have arrived
    wait: float = 0  # how long the node may take in addition
    absent: str = ""  # the code of a problem that is a result, too
    exchange: Optional[Callable[[_Connection, _Node, _Request, Dict[str, str], float], _Answer]] = None
    idempotency_key: str = ""  # as the caller names it
    key: str = ""  # of a PUT, as the caller names it
    batch: bool = False
    timed: bool = False  # each attempt tells the node how much time is left
    reserve: float = 0.0  # see _reserve: that of the run_transaction which it commits
    slow: bool = False  # a read that may take as long as a write
    total: bool = False  # a slow read that may take a minute
    stop: Optional[threading.Event] = None  # of a wait for a lock: raises _GivenUp once it is set
    meanwhile: Optional[Callable[[_Node], None]] = None  # is called with the node that lets the request wait, again and again

    @property
    def longest_attempt(self) -> float:
        """The time limit of one attempt of a write, or of a slow read."""
        return _TOTAL if self.total else _WRITE


class _Guarded:
    """Uses a socket for one request. It waits until the limit, but only while the node answers health checks.

    A read is not worth that check: it ends after the first silence, and another node is asked.
    """

    def __init__(self, sock: socket.socket, node: _Node, request: _Request, deadline: float) -> None:
        self._sock, self._node, self._request = sock, node, request
        # A silence and a check leave half of the time for another node.
        parts = 4 if (request.write or request.timed) and request.repeat else 2
        self._silence = _share(deadline, parts, _SILENCE)
        longest = request.longest_attempt if request.write or request.slow else self._silence
        self._limit = min(deadline, time.monotonic() + longest + request.wait)

    def sendall(self, data: bytes) -> None:
        try:
            if self._sock.gettimeout() != 0:
                self._sock.settimeout(0)
            sent = self._sock.send(data)  # Most requests fit at once. Without a timeout, that saves two system calls.
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            sent = 0
        rest = memoryview(data)[sent:]
        while rest:
            rest = rest[self._wait_for(self._sock.send, rest) :]

    def receive(self) -> bytes:
        data = self._wait_for(self._sock.recv, _PIECE)
        self._limit = max(self._limit, time.monotonic() + self._silence)  # a long answer may take its time while it flows
        return data

    def _wait_for(self, transfer: Callable[[Any], T], argument: Any) -> T:
        request, now = self._request, time.monotonic()
        check = now + self._silence
        while True:
            self._sock.settimeout(max(0.001, min(check - now, self._limit - now, _GLANCE if request.stop else _SILENCE)))
            try:
                return transfer(argument)
            except socket.timeout:
                if time.monotonic() >= self._limit:
                    raise
            if request.stop and request.stop.is_set():
                _shut_down(self._sock)  # a forked process may have a copy of the socket
                raise _GivenUp()
            if time.monotonic() >= check:
                self._node.check(self._silence)
                check = time.monotonic() + self._silence
                if request.meanwhile:
                    request.meanwhile(self._node)
            now = time.monotonic()


def _exchange(
    connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float
) -> _Answer:
    """Sends a request and reads the answer. Raises an OSError if none comes in time."""
    assert connection.sock
    sock, broken = _Guarded(connection.sock, node, request, deadline), False
    head, body = _request_head(request.method, request.target, connection.authority, headers, request.body), request.body or b""
    try:
        if len(body) <= _PIECE:
            sock.sendall(head + body)
        else:
            sock.sendall(head)
            sock.sendall(body)
    except (ConnectionError, ssl.SSLEOFError):  # the node may have answered before it closed, as a stopping one does
        broken = True
    status, fields, body, reusable = _read_response(sock.receive)
    answer = _Answer(status, fields, body)
    if answer.status == 202 and request.stop:  # heartbeats, and then the lock, or a problem with the status
        try:
            answer.status = json.loads(answer.body).get("status", 201)
        except ValueError:
            raise ConnectionError("the wait for the lock was cut") from None
    if broken or not reusable:
        connection.close()
    else:
        node.keep(connection)
    return answer
