"""The names under which a cluster stores indexes. A client with a prefix has names of its own, the same as in the Go SDK."""

from __future__ import annotations

import hashlib
import re
import time
from typing import Callable, Dict

from ._encoding import T
from ._errors import IndexNotFoundError, InvalidRequestError

_LONGEST_NAME = 64
_SHARED_SECONDS = 60.0  # For so long, a client relies on having no index of its own with some name.


def _own_suffix(prefix: bytes) -> str:
    """Returns what a client with this prefix appends to the names of its indexes."""
    return "." + hashlib.sha256(prefix).hexdigest()[:12] if prefix else ""


def _check_index_name(name: str, suffix: str = "") -> None:
    """A valid name needs no escapes in a path, and cannot lead to another route."""
    if not isinstance(name, str):
        raise TypeError(f"the index name is of type {type(name).__name__}: pass a str")
    most = _LONGEST_NAME - len(suffix)
    if len(name) > most or not re.fullmatch("[A-Za-z][A-Za-z0-9_.-]*", name):
        raise InvalidRequestError(f'index name {name!r:.80}: use 1 to {most} letters, digits, "-", "_" or ".", and begin with a letter')


def _own_name(prefix: bytes, name: str) -> str:
    """Returns the stored name of an index that a client with this prefix creates."""
    suffix = _own_suffix(prefix)
    _check_index_name(name, suffix)
    return name + suffix


class _IndexNames:
    """Finds the index that a query or a total means: the client's own one if that exists, and otherwise the shared one with that name.

    It remembers which own indexes do not exist, so that a query of a shared index needs only one request. All threads may use it.
    """

    def __init__(self) -> None:
        self._absent_until: Dict[str, float] = {}  # by the stored name of an own index

    def created(self, stored: str) -> None:
        self._absent_until.pop(stored, None)

    def ask(self, prefix: bytes, name: str, request: Callable[[str], T]) -> T:
        """Calls request with the stored names that name may stand for, until one of them has a result."""
        own = name + _own_suffix(prefix)
        if own == name or len(own) > _LONGEST_NAME:
            return request(name)
        first, second = (name, own) if time.monotonic() < self._absent_until.get(own, 0) else (own, name)
        try:
            return request(first)
        except InvalidRequestError as e:
            if not _is_other_index(e):
                raise
            refusal = e
        try:
            result = request(second)
        except InvalidRequestError as e:
            raise (refusal if second == own and _is_other_index(e) else e) from None  # The error names the index as the caller does.
        if second == own:
            self.created(own)
        elif isinstance(refusal, IndexNotFoundError):
            self._absent_until[own] = time.monotonic() + _SHARED_SECONDS
        return result


def _is_other_index(refusal: InvalidRequestError) -> bool:
    """Nodes blame the cursor of a query, if it has one, for an index that does not exist."""
    return isinstance(refusal, IndexNotFoundError) or refusal._where == "/cursor"
