"""Tells the program about misfits: records that might match a request, but have a field that does not fit its type."""

from __future__ import annotations

import warnings
from typing import Any, Mapping

from ._encoding import _short
from ._errors import InvalidRequestError, MisfitWarning, MisfitsError

_MOST_MISFITS = 1000  # Nodes stop counting there.


def _beyond_prefix(op: str) -> InvalidRequestError:
    """Returns the error for an index whose records or misfits may lie outside the client's prefix."""
    remedy = "create the index with this client, or use the client that with_prefix was called on"
    return InvalidRequestError(f"{op}: the index reaches beyond the client's prefix: {remedy}")


class _Misfits:
    """Adds up the misfits of one call. Each page reports only those that no earlier page has reported."""

    def __init__(self, op: str, prefix: bytes) -> None:
        self._op, self._prefix = op, prefix
        self._count = 0
        self._key = ""  # of the first one, without the client's prefix
        self._warned = 0  # The last warning had this count.

    def add(self, answer: Mapping[str, Any]) -> None:
        """Counts the misfits of a page, a total or a problem document."""
        found = answer.get("misfits", {})
        self._count = min(self._count + int(found.get("count", 0)), _MOST_MISFITS)
        self._key = self._key or _short(self._prefix, found)

    def include(self, count: int, key: str) -> None:
        """Counts misfits that no node has reported to this call."""
        self._count = min(self._count + count, _MOST_MISFITS)
        self._key = self._key or key

    def warn(self, ended: bool = True) -> None:
        """Warns of the first misfits at once, because the program may leave its loop. It warns of further ones when the call has ended.

        Only a public method may call this, and only in the program's thread. The warning then names the line that has called that method.
        """
        if self._count > self._warned and (ended or not self._warned):
            self._warned = self._count
            warning = MisfitWarning(f"{self._describe()}. The result may be incomplete: correct the record, or the type of the field")
            warning.count, warning.key = self._count, self._key
            warnings.warn(warning, stacklevel=3)

    def error(self) -> MisfitsError:
        remedy = 'correct the record or the type of the field, or pass on_misfits="report" for a result without misfits'
        error = MisfitsError(f"{self._describe()}: {remedy}")
        error.count, error.key = self._count, self._key
        return error

    def _describe(self) -> str:
        if self._count == 1:
            return f"{self._op}: the record {self._key!r} might match, but has a field that does not fit its type"
        count = f"at least {self._count}" if self._count == _MOST_MISFITS else self._count
        return f"{self._op}: {count} records, such as {self._key!r}, might match, but have a field that does not fit its type"
