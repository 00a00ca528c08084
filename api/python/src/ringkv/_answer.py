"""The answer to a request, and the ways in which another server can answer in place of a node of the cluster."""

from __future__ import annotations

import email.utils
import json
import re
import time
from dataclasses import dataclass, field
from typing import Any, Dict

from ._errors import Error, InvalidRequestError
from ._http import _Headers

# The type of every problem document of a node begins with this.
_PROBLEM_TYPE = "https://github.com/ringkv/ringkv/"


def _redacted(text: str) -> str:
    """Removes access tokens from a text that goes into an error."""
    return re.sub("rkv-[A-Za-z0-9_-]{20,}", "rkv-REDACTED", text)


@dataclass
class _Answer:
    status: int
    headers: _Headers
    body: bytes
    node: str = ""  # host:port
    token: str = field(default="", repr=False)  # the access token of the request

    @property
    def replayed(self) -> bool:
        return self.headers.get("idempotency-replayed") == "true"

    def excerpt(self, size: int) -> bytes:
        """The first bytes of the body, for an error. Some gateways repeat the token that they refuse."""
        return _redacted(self.body.decode("latin-1"))[:size].encode("latin-1")

    def json(self, **options: Any) -> Any:
        """The decoded body. options are those of json.loads."""
        try:
            return json.loads(self.body, **options)
        except ValueError:
            raise _not_ours(self) from None

    def version(self) -> int:
        version = self.headers.get("etag", "").removeprefix("W/").strip('"')  # a proxy that compresses weakens it
        if not version.isdigit():
            raise _not_ours(self)
        return int(version)

    def retry_after(self) -> float:
        """The seconds until a retry, at most 10. Only proxies give a date."""
        text = self.headers.get("retry-after", "")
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
    """A node has not said which cluster it belongs to: it is no member yet, or a proxy removes the header."""

    def __init__(self, status: int) -> None:
        super().__init__(f"it does not name its cluster: status {status}")
        self.status = status
