"""Watches of keys."""

from __future__ import annotations

import json
import socket
import time
import urllib.parse
from typing import Dict, Optional

from ._answer import _Answer
from ._connection import _Connection, _Node
from ._deadlines import _SILENCE, _share
from ._encoding import Data, Seconds, _bytes, _from_json, _quoted, _seconds, _short, _text
from ._errors import UnavailableError
from ._protocols import _Requester
from ._request import _Request
from ._stream import _Stream, _StreamAnswer, _open_stream
from ._values import Event

# This begins a stored cursor of a single key that belongs to a watch of the key as a prefix. Nodes would refuse it for the key, so a watch
# that resumes from one asks for the prefix too. The Go SDK does the same.
_BY_PREFIX = "p."
_INITIAL = "initial"  # the cursor from "reset" until "ready", as in the Go SDK; those of nodes are longer


class Watch:
    """The changes of a key, or of the keys with a prefix: iterate over it, or call poll. One thread at a time may use it.

    If its node fails, it continues at another one, without gaps or duplicates. To continue after a restart of the program,
    store the cursor of an event together with its effect. A CursorTooOldError says that changes were missed for good.

    In a forked process it connects anew, and continues from the cursor that it had at the fork. The parent's watch is not affected.
    """

    cursor: str  # the position after the last event; it also advances while only other keys change; "initial" before "ready"

    def __init__(
        self,
        client: _Requester,
        prefix: Data,
        cursor: Optional[str],
        timeout: Optional[Seconds],
        *,
        exact: bool = False,
        initial: bool = False,
    ) -> None:
        self.cursor = cursor or (_INITIAL if initial else "")
        self._client = client
        self._op = _quoted("watch", prefix)
        self._name = _bytes(prefix, "key" if exact else "prefix")
        self._exact, self._initial = exact, initial or cursor == _INITIAL
        self._mark = _BY_PREFIX if exact and self.cursor.startswith(_BY_PREFIX) else ""
        self._ready = False  # poll has returned "ready", and no "reset" since
        self._closed = False
        self._failures = 0  # streams that broke since the last event
        self._stream: Optional[_Stream] = None
        self._connect(timeout)

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        event = self.poll()
        if event is None:
            raise StopIteration
        return event

    def close(self) -> None:
        """Ends the watch. Any thread may call it; an iteration ends then."""
        self._closed = True
        if self._stream:
            self._stream.close()

    def poll(self, timeout: Optional[Seconds] = None) -> Optional[Event]:
        """Waits for the next event, at most for timeout. Returns None if there is none, or if the watch is closed.

        With 0 it returns what has arrived. Only while it has to connect anew, it may take a second more than timeout.
        """
        until = float("inf") if timeout is None else time.monotonic() + _seconds(timeout)
        while not self._closed:
            try:
                if self._stream is None or self._stream.inherited():
                    self._disconnect()
                    self._connect(max(1.0, min(self._client._timeout, until - time.monotonic())))  # 0 s would never do
                    continue
                block = self._stream.block(until)
                self._client._cluster.learn_aside(self._stream.node)
            except UnavailableError as e:
                time.sleep(max(min(e._retry_after, until - time.monotonic()), 0.0))  # it was beyond the time of the attempt
                if time.monotonic() < until:
                    continue
                return None
            except OSError as e:
                if self._stream and isinstance(e, socket.timeout):
                    self._stream.node.failed(e)
                self._disconnect()
                self._failures += 1
                time.sleep(min(0.005 * 2 ** min(self._failures, 8), max(0.0, until - time.monotonic())))
                if self._failures > 1 and time.monotonic() >= until:  # streams may break for ever
                    return None
                continue
            if block is None:
                return None
            if event := self._take(block):
                return event
        return None

    def _buffered(self) -> Optional[Event]:
        """Returns the next event if an earlier poll has received it already. It never blocks."""
        while self._stream and not self._stream.inherited() and (block := self._stream.buffered_block()) is not None:
            if event := self._take(block):
                return event
        return None

    def _take(self, block: Dict[str, str]) -> Optional[Event]:
        event = self._event(block)
        if event and self._position():  # a part of the state is no progress
            self._failures = 0
        return event

    def _position(self) -> str:
        """The cursor as nodes know it; "" if there is none yet."""
        return "" if self.cursor == _INITIAL else self.cursor[len(self._mark) :]

    def _connect(self, timeout: Optional[Seconds]) -> None:
        last = self._position()
        headers = {"Accept": "text/event-stream", **({"Last-Event-ID": last} if last else {})}
        answer = self._client._send(_Request(self._op, "GET", self._target(), None, headers, exchange=self._open), timeout)
        assert isinstance(answer, _StreamAnswer)  # _open has made it
        self._stream = answer.stream
        if self._closed:  # meanwhile
            self.close()

    def _target(self) -> str:
        query = urllib.parse.urlencode({"key" if self._exact and not self._mark else "prefix": self._client._prefix + self._name})
        return "/v1/watch?" + query + ("&initial=true" if self._initial else "")

    def _open(self, connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float) -> _Answer:
        """Opens a stream, and takes its first cursor if the watch has none yet."""
        answer = _open_stream(connection, node, request, headers, deadline)
        if answer.stream and not self._position():  # a process that is forked before the first poll needs it
            first = answer.stream.block(time.monotonic() + _share(deadline, 2, _SILENCE), peek=True)
            if first is None:
                raise socket.timeout("no first event in time")
            if first.get("event") == "ready":
                self.cursor = self._mark + first.get("id", "")
        return answer

    def _disconnect(self) -> None:
        if self._stream:
            self._stream.close()
        self._stream = None

    def _event(self, block: Dict[str, str]) -> Optional[Event]:
        """Takes one block of the stream. Returns None if it is nothing for the caller."""
        kind = block.get("event", "")
        if kind == "reset":
            self.cursor = _INITIAL
        elif block.get("id"):
            self.cursor = self._mark + block["id"]
        if kind == "reset" or kind == "ready" and self._initial and not self._ready:
            self._ready = kind == "ready"
            return Event(kind, "", None, 0, "", self.cursor)
        if kind == "lagged":  # this program was too slow; the rest is waiting at any node
            self._disconnect()
        if kind not in ("put", "delete", "expire"):
            return None
        data = json.loads(block["data"])
        key = _short(self._client._prefix, data)
        if not key or self._exact and key != _text(self._name):
            return None
        ttl = data["ttl_ms"] / 1000 if "ttl_ms" in data else None
        return Event(kind, key, _from_json(data, "value"), data["version"], data.get("txn", ""), self.cursor, ttl)
