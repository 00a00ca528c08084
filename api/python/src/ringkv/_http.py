"""Writes requests and reads responses in HTTP/1.1 (RFC 9112). http.client would double the CPU time of a call, and cannot read a watch."""

from __future__ import annotations

import functools
import io
import re
from typing import Callable, Dict, Optional, Tuple

_Headers = Dict[str, str]  # The names are in lower case. Of several fields with one name, the first counts.
_Receive = Callable[[], bytes]  # It returns the next bytes of a connection, and b"" at its end.

_LONGEST_HEAD = 1 << 17  # This is the limit in bytes for the head of a response, and for a line between its chunks.
_HEAD_END = re.compile(rb"\n\r?\n")
_STATUS_LINE = re.compile(r"HTTP/1\.([0-9]) +([1-9][0-9][0-9])(?:\s|$)")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})[ \t]*(?:;.*)?", re.DOTALL)


class _NotHTTP(OSError):
    """The other end has sent something that is no response."""

    def __init__(self, what: str, text: object) -> None:
        super().__init__(f"it does not speak HTTP: {what} is {text!r:.80}")


def _request_head(method: str, target: str, host: str, headers: Dict[str, str], body: Optional[bytes]) -> bytes:
    """Returns all of a request but its body. The target must be percent-encoded."""
    fields = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    if not len(headers) == fields.count("\n") == fields.count("\r"):
        raise ValueError("a header of the request contains a line break")
    if body is not None or method in ("POST", "PUT"):
        fields += f"Content-Length: {len(body or b'')}\r\n"
    return f"{method} {target} HTTP/1.1\r\nHost: {host}\r\nAccept-Encoding: identity\r\n{fields}\r\n".encode("latin-1")


def _read_response(receive: _Receive) -> Tuple[int, _Headers, bytes, bool]:
    """Returns the status, the headers and the body, and whether the connection can take another request. Its errors are OSErrors."""
    status, headers, body, reusable = _read_head(receive)
    if status in (204, 304):
        return status, headers, b"", reusable and not body
    if _is_chunked(headers):
        chunks = _Chunks()
        decoded = chunks.decode(body)
        while not chunks.ended:
            decoded += chunks.decode(_more(receive))
        return status, headers, bytes(decoded), reusable and not chunks.surplus
    text = headers.get("content-length")
    if text is None:
        return status, headers, b"".join([body, *iter(receive, b"")]), False
    if not (text.isascii() and text.isdigit() and len(text) < 19):
        raise _NotHTTP("the Content-Length", text)
    length, received = int(text), len(body)
    if received < length:
        pieces = [body]
        while received < length:
            pieces.append(_more(receive))
            received += len(pieces[-1])
        body = b"".join(pieces)
    return status, headers, body[:length], reusable and received == length


def _read_head(receive: _Receive) -> Tuple[int, _Headers, bytes, bool]:
    """Is _read_response, but returns only as much of the encoded body as has arrived. It skips interim responses."""
    data = _more(receive)
    while True:
        end = _HEAD_END.search(data)
        if end is None:
            if not b"HTTP/1.".startswith(data[:7]) or len(data) > _LONGEST_HEAD:  # Another protocol may never send an empty line.
                raise _NotHTTP("the first line", data)
            data += _more(receive)
            continue
        first, *lines = data[: end.start()].decode("latin-1").split("\n")
        data = data[end.end() :]
        status, reusable = _status_line(first)
        if status >= 200:
            break
    headers = dict(map(_header_line, reversed(lines)))
    return status, headers, data, reusable and ("connection" not in headers or "close" not in headers["connection"].lower())


@functools.lru_cache(maxsize=16)
def _status_line(line: str) -> Tuple[int, bool]:
    """Returns the status, and whether this version of HTTP keeps connections."""
    parts = _STATUS_LINE.match(line)
    if parts is None:
        raise _NotHTTP("the first line", line)
    return int(parts[2]), parts[1] != "0"


@functools.lru_cache(maxsize=128)  # Most lines of a response are those of the one before.
def _header_line(line: str) -> Tuple[str, str]:
    name, _, value = line.partition(":")
    return name.lower(), value.strip(" \t\r")


def _is_chunked(headers: _Headers) -> bool:
    """Returns whether the body is in chunks. It refuses any other transfer coding, because the result would be taken for a value."""
    coding = headers.get("transfer-encoding")
    if coding is not None and coding.lower() != "chunked":
        raise _NotHTTP("the Transfer-Encoding", coding)
    return coding is not None


def _more(receive: _Receive) -> bytes:
    data = receive()
    if not data:
        raise ConnectionError("the connection was closed before the end of the answer")
    return data


class _Chunks:
    """Decodes a body in chunks (RFC 9112, 7.1) that arrives in any pieces."""

    def __init__(self) -> None:
        self.ended = False
        self.surplus = False  # Bytes have arrived after the end.
        self._left = 0  # So many bytes of the current chunk are missing.
        self._line = b""  # This is the beginning of a line between two chunks.
        self._take_line = self._take_size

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
            if len(self._line) > _LONGEST_HEAD:
                raise _NotHTTP("the line between two chunks", self._line)
            if self._line.endswith(b"\n"):
                line, self._line = self._line.rstrip(b"\r\n"), b""
                self._take_line(line)
        self.surplus = source.tell() < len(piece)
        return data

    def _take_size(self, line: bytes) -> None:
        size = _CHUNK_SIZE.fullmatch(line)
        if size is None or int(size[1], 16) >= 1 << 62:
            raise _NotHTTP("the size of a chunk", line)
        self._left = int(size[1], 16)
        self._take_line = self._take_chunk_end if self._left else self._take_trailer

    def _take_chunk_end(self, line: bytes) -> None:
        if line:
            raise _NotHTTP("the end of a chunk", line)
        self._take_line = self._take_size

    def _take_trailer(self, line: bytes) -> None:
        self.ended = not line
