"""A request, its answer, and the ways in which one attempt can end without an answer."""

from __future__ import annotations

import email.utils
import http.client
import json
import re
import threading
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Callable, Dict, Optional

from ._errors import Error, InvalidRequestError

if TYPE_CHECKING:
    from ._connection import _Connection, _Node
    from ._stream import _Stream

# The type of every problem document of a node begins with this, in all releases.
_PROBLEM_TYPE = "https://github.com/ringkv/ringkv/"


class _GivenUp(Exception):
    """Another thread has ended a wait for a lock."""


class _NewToken(Exception):
    """A wait for a lock has ended with an access token that has been replaced: ask again for the time that is left."""


def _redacted(text: str) -> str:
    """Removes access tokens from a text that goes into an error."""
    return re.sub("rkv-[A-Za-z0-9_-]{20,}", "rkv-REDACTED", text)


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
    batch: bool = False
    timed: bool = False  # each attempt tells the node how much time is left
    reserve: float = 0.0  # see _reserve: that of the run_transaction which it commits
    slow: bool = False  # a read that may take as long as a write
    stop: Optional[threading.Event] = None  # of a wait for a lock: raises _GivenUp once it is set
    meanwhile: Optional[Callable[[_Node], None]] = None  # is called with the node that lets the request wait, again and again


@dataclass
class _Answer:
    status: int
    headers: http.client.HTTPMessage
    body: bytes
    stream: Optional[_Stream] = None
    node: str = ""  # host:port
    token: str = field(default="", repr=False)  # the access token of the request

    @property
    def replayed(self) -> bool:
        return bool(self.headers.get("Idempotency-Replayed") == "true")

    def excerpt(self, size: int) -> bytes:
        """The first bytes of the body, for an error. Some gateways repeat the token that they refuse."""
        return _redacted(self.body.decode("latin-1"))[:size].encode("latin-1")

    def json(self) -> Any:
        try:
            return json.loads(self.body)
        except ValueError:
            raise _not_ours(self) from None

    def version(self) -> int:
        version = self.headers.get("ETag", "").removeprefix("W/").strip('"')  # a proxy that compresses weakens it
        if not version.isdigit():
            raise _not_ours(self)
        return int(version)

    def retry_after(self) -> float:
        """The seconds until a retry, at most 10. Only proxies give a date."""
        text = self.headers.get("Retry-After", "")
        if text.isdecimal():
            return min(float(text), 10.0)
        try:
            return min(max(email.utils.mktime_tz(date) - time.time(), 0.0), 10.0) if (date := email.utils.parsedate_tz(text)) else 0.0
        except (ValueError, OverflowError):
            return 0.0

    def fields(self) -> Dict[str, Any]:
        """The body if it is a JSON object, else {}."""
        try:
            fields = json.loads(self.body)
        except (ValueError, RecursionError):
            return {}
        return fields if isinstance(fields, dict) else {}

    def problem(self) -> Dict[str, Any]:
        """The problem document; {} if there is none. It goes by the type, because the errors of gateways have a code too."""
        fields = self.fields()
        return fields if str(fields.get("type")).startswith(_PROBLEM_TYPE) else {}


def _not_ours(answer: _Answer) -> Error:
    return InvalidRequestError(f"this is no answer of ringkv: {answer.excerpt(80)!r}. Use the --http address of a node")


class _WrongCluster(OSError):
    """An address leads to another cluster: loopback behind a tunnel, an IP address that was reused, or a node that has not joined."""

    def __init__(self) -> None:
        super().__init__("the node there belongs to another cluster")


class _NotRingkv(OSError):
    """Another program has answered: a web server on the same port, or a proxy that reaches no node."""

    def __init__(self, answer: _Answer) -> None:
        super().__init__(f"this is no answer of ringkv: status {answer.status}: {answer.excerpt(80)!r}")
        self.answer = answer


class _Unnamed(OSError):
    """A node of an older build has not said which cluster it belongs to."""

    def __init__(self, status: int) -> None:
        super().__init__(f"it does not name its cluster: status {status}")
        self.status = status
