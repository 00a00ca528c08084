"""Reads the server-sent events of a watch."""

from __future__ import annotations

import os
import socket
import ssl
import time
from dataclasses import dataclass
from typing import Dict, Optional

from ._answer import _Answer
from ._connection import _PIECE, _Connection, _Node, _shut_down
from ._deadlines import _SILENCE, _share
from ._http import _Chunks, _is_chunked, _read_head, _request_head
from ._request import _Request

_HEARTBEATS = 15.0  # a watch that is silent for so long is dead: nodes send something every 10 s


@dataclass
class _StreamAnswer(_Answer):
    stream: Optional[_Stream] = None  # It is set if the status is 200.


def _open_stream(
    connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float
) -> _StreamAnswer:
    """Opens a stream of events."""
    assert connection.sock
    sock = connection.sock
    until = time.monotonic() + _share(deadline, 2, _SILENCE)

    def receive() -> bytes:
        if time.monotonic() >= until:
            raise socket.timeout("no answer in time")
        sock.settimeout(max(0.001, until - time.monotonic()))
        return sock.recv(_PIECE)

    sock.settimeout(_SILENCE)
    sock.sendall(_request_head(request.method, request.target, connection.authority, {"Connection": "close", **headers}, None))
    status, fields, received, _ = _read_head(receive)
    stream = _Stream(connection, node, received, _is_chunked(fields))
    answer = _StreamAnswer(status, fields, b"")
    if answer.status == 200:
        answer.stream = stream
    else:
        answer.body = stream.rest(until)
        connection.close()
    return answer


class _Stream:
    """Reads an answer without an end."""

    def __init__(self, connection: _Connection, node: _Node, received: bytes, chunked: bool) -> None:
        assert connection.sock
        self.node, self._connection, self._sock = node, connection, connection.sock
        self._chunks = _Chunks() if chunked else None
        self._buffer = self._chunks.decode(received) if self._chunks else bytearray(received)
        self._seen = 0  # no separator begins before this place in _buffer
        self._heard = time.monotonic()  # when the last byte was read

    def inherited(self) -> bool:
        """Whether a parent process has opened it. Each would get a part of the bytes."""
        return self._connection.process != os.getpid()

    def close(self) -> None:
        """Ends the stream, unless it is a parent's; a thread that reads it gets an OSError."""
        if not self.inherited():
            _shut_down(self._sock)

    def block(self, until: float, peek: bool = False) -> Optional[Dict[str, str]]:
        """The fields of the next event; None if the time is over. With peek, it stays the next one."""
        raw = self.until(b"\n\n", until)
        if raw is None:
            return None
        if peek:
            self._buffer[:0] = raw + b"\n\n"
        fields = (line.partition(":") for line in raw.decode().split("\n"))
        return {name: value[1:] if value.startswith(" ") else value for name, _, value in fields}

    def buffered_block(self) -> Optional[Dict[str, str]]:
        """Returns the fields of the next event if it is complete in the buffer. It does not read the socket."""
        return self.block(0.0) if self._buffer.find(b"\n\n", self._seen) >= 0 else None

    def until(self, separator: bytes, until: float) -> Optional[bytes]:
        """What comes before the next separator; None if the time is over and it has not arrived. Nothing is lost then."""
        while True:
            end = self._buffer.find(separator, self._seen)
            if end >= 0:
                part = bytes(self._buffer[:end])
                del self._buffer[: end + len(separator)]
                self._seen = 0
                return part
            self._seen = max(0, len(self._buffer) - len(separator) + 1)
            if not self._receive(until - time.monotonic()) and time.monotonic() >= until:
                return None

    def rest(self, until: float) -> bytes:
        """Everything until the node ends the answer."""
        try:
            while time.monotonic() < until:
                self._receive(until - time.monotonic())
        except ConnectionError:
            pass
        return bytes(self._buffer)

    def _receive(self, timeout: float) -> bool:
        """Returns whether bytes have arrived. It checks the socket even if timeout is 0."""
        if self._chunks and self._chunks.ended:
            raise ConnectionError("the node has ended the stream")
        self._sock.settimeout(max(0.0, min(timeout, self._heard + _HEARTBEATS - time.monotonic())))
        try:
            data = self._sock.recv(_PIECE)
        except (socket.timeout, BlockingIOError, ssl.SSLWantReadError):
            if time.monotonic() >= self._heard + _HEARTBEATS:
                raise socket.timeout("the node has become silent") from None
            return False
        if not data:
            raise ConnectionError("the node has ended the stream")
        self._heard = time.monotonic()
        self._buffer += self._chunks.decode(data) if self._chunks else data
        return True
