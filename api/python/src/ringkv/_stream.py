"""Reads the server-sent events of a watch."""

from __future__ import annotations

import http.client
import io
import os
import socket
import ssl
import time
from dataclasses import dataclass
from typing import Dict, Optional

from ._answer import _Answer
from ._connection import _Connection, _Node, _shut_down
from ._deadlines import _SILENCE, _share
from ._request import _Request

_HEARTBEATS = 15.0  # a watch that is silent for so long is dead: nodes send something every 10 s


@dataclass
class _StreamAnswer(_Answer):
    stream: Optional[_Stream] = None  # It is set if the status is 200.


def _open_stream(
    connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float
) -> _StreamAnswer:
    """Opens a stream of events. http.client cannot read it: after a timeout it could not go on."""
    stream = _Stream(connection, node)
    until = time.monotonic() + _share(deadline, 2, _SILENCE)
    headers = {"Host": node.address, "Accept-Encoding": "identity", "Connection": "close", **headers}
    lines = [f"{request.method} {request.target} HTTP/1.1", *(f"{k}: {v}" for k, v in headers.items())]
    connection.sock.settimeout(_SILENCE)
    connection.sock.sendall("\r\n".join(lines + ["", ""]).encode("latin-1"))
    head = stream.until(b"\r\n\r\n", until)
    if head is None:
        raise socket.timeout("no answer in time")
    line, _, fields = head.partition(b"\r\n")
    status = line.split()[1:2]
    if not status or not status[0].isdigit():
        raise http.client.BadStatusLine(repr(line))
    answer = _StreamAnswer(int(status[0]), http.client.parse_headers(io.BytesIO(fields + b"\r\n\r\n")), b"")
    if answer.headers.get("Transfer-Encoding", "").lower() == "chunked":
        stream.begin_chunks()
    if answer.status == 200:
        answer.stream = stream
    else:
        answer.body = stream.rest(until)
        connection.close()
    return answer


class _Stream:
    """Reads an answer without an end."""

    def __init__(self, connection: _Connection, node: _Node) -> None:
        self.node, self._connection, self._sock = node, connection, connection.sock
        self._buffer = bytearray()
        self._seen = 0  # no separator begins before this place in _buffer
        self._heard = time.monotonic()  # when the last byte was read
        self._chunks: Optional[_Chunks] = None

    def begin_chunks(self) -> None:
        """Says that all which has not been read yet is in chunks."""
        self._chunks = _Chunks()
        self._buffer = self._chunks.decode(bytes(self._buffer))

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
            data = self._sock.recv(65536)
        except (socket.timeout, BlockingIOError, ssl.SSLWantReadError):
            if time.monotonic() >= self._heard + _HEARTBEATS:
                raise socket.timeout("the node has become silent") from None
            return False
        if not data:
            raise ConnectionError("the node has ended the stream")
        self._heard = time.monotonic()
        self._buffer += self._chunks.decode(data) if self._chunks else data
        return True


class _Chunks:
    """Decodes a body in chunks (RFC 9112, 7.1) that arrives in any pieces."""

    def __init__(self) -> None:
        self.ended = False
        self._left = 0  # bytes of the current chunk
        self._line = b""  # the beginning of a line between two chunks

    def decode(self, piece: bytes) -> bytearray:
        """Returns the data in the next piece."""
        source, data = io.BytesIO(piece), bytearray()
        while source.tell() < len(piece) and not self.ended:
            if self._left:
                part = source.read(self._left)
                data += part
                self._left -= len(part)
                continue
            self._line += source.readline()
            if self._line.endswith(b"\n"):
                size, self._line = self._line.partition(b";")[0].strip(), b""
                if size.strip(b"0123456789abcdefABCDEF"):
                    raise ConnectionError(f"{size[:20]!r} is not the size of a chunk")
                if size:  # otherwise the line has ended a chunk
                    self._left = int(size, 16)
                    self.ended = self._left == 0
        return data
