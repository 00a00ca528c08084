"""Queries an index page by page."""

from __future__ import annotations

import collections
import hashlib
import json
import math
import time
from typing import Any, DefaultDict, Dict, List, Optional, Sequence, Tuple

from ._encoding import Seconds, _Omissible, _bytes
from ._errors import IndexNotFoundError, InvalidRequestError
from ._fields import Operand
from ._filters import Filter, OnMisfits, _filter_members
from ._hook import _hooked
from ._index_range import _IndexRange
from ._indexes import _IndexClient, _request_page
from ._listing import _LARGEST_PAGE, _PAGE, _page_items
from ._misfits import _Misfits
from ._values import Item

_MOST_QUERY_KEYS = 5_000_000  # One query remembers so many keys.


class _ReturnedKeys:
    """The keys that a query has returned, as hashes of 128 bits. They are packed into buckets, because a set needs far more memory."""

    def __init__(self) -> None:
        self._buckets: DefaultDict[bytes, bytearray] = collections.defaultdict(bytearray)  # by the first two bytes of the hash
        self.count = 0

    def add(self, key: str) -> bool:
        """Returns whether the key is new."""
        digest = hashlib.blake2b(_bytes(key, "key"), digest_size=16).digest()
        bucket = self._buckets[digest[:2]]
        if digest in bucket:
            return False
        bucket += digest
        self.count += 1
        return True


class _Query:
    """One call of Client.query or Client.query_page, which document the arguments. It sends requests only for its pages."""

    def __init__(
        self, client: _IndexClient, name: str, equal: Sequence[Operand], start: _Omissible[Operand], end: _Omissible[Operand],
        misfits: bool, where: Sequence[Filter], on_misfits: OnMisfits, reverse: bool, limit: Optional[int], keys_only: bool,
        cursor: Optional[str],
    ) -> None:
        self._range = _IndexRange(client, "query", name, equal, start, end)
        self._client, self._op = client, self._range.op
        if cursor is not None and not isinstance(cursor, str):
            raise TypeError(f"cursor is of type {type(cursor).__name__}: pass the cursor that query_page has returned, a str")
        if limit is not None and (isinstance(limit, bool) or not isinstance(limit, int) or limit < 0):
            raise InvalidRequestError(f"limit is {limit!r:.80}: pass an int that is not negative, or None for no limit")
        flags = {"misfits": misfits, "reverse": reverse, "keys_only": keys_only}

        # Only the first request has the range and the flags, because the cursor remembers them. Each request has the filter.
        self._flags = {member: "true" for member, is_set in flags.items() if is_set}
        self._filter = _filter_members(where, on_misfits)
        self._stored_name = ""  # The first page sets it.
        self.index_id = ""  # Each page sets it, unless it comes from a node of 0.9.0.
        self._cursor = cursor or None
        self._returned = None if misfits else _ReturnedKeys()  # Misfits come in the order of their keys, so none can recur.
        self._wanted = math.inf if limit is None else limit  # The caller wants so many further items.
        self.misfits = _Misfits(self._op, client._prefix)
        self.ended = limit == 0

    def one_page(self, timeout: Optional[Seconds]) -> Tuple[List[Item], Optional[str]]:
        """Returns the result of Client.query_page."""
        if self.ended:
            raise InvalidRequestError(f"{self._op}: limit is 0, but a page needs at least 1")
        return self._read(_PAGE if self._wanted == math.inf else _LARGEST_PAGE, timeout), self._cursor

    def next_page(self, timeout: Optional[Seconds]) -> List[Item]:
        """Returns the next items. A page may be empty although the query has not ended."""
        return self._read(_PAGE, timeout)

    @_hooked("query")
    def _read(self, size: int, timeout: Optional[Seconds]) -> List[Item]:
        deadline = time.monotonic() + self._client._limit(timeout)
        members = {"limit": "%d" % min(self._wanted, size), **self._filter}
        if self._cursor:
            members["cursor"] = json.dumps(self._cursor)
        page = self._later_page(members, deadline) if self._stored_name else self._first_page(members, deadline)
        items = self._new_items(page)
        self.misfits.add(page)
        self._wanted -= len(items)
        self._cursor = page.get("next_cursor") or None
        self.ended = self._wanted < 1 or not self._cursor
        return items

    def _first_page(self, members: Dict[str, str], deadline: float) -> Any:
        def request(stored: str, selection: Dict[str, str]) -> Any:
            return self._page(stored, {**members, **selection, **self._flags}, deadline)

        self._stored_name, page = self._range.ask(request, deadline)
        return page

    def _later_page(self, members: Dict[str, str], deadline: float) -> Any:
        try:
            return self._page(self._stored_name, members, deadline)
        except InvalidRequestError as e:
            if e._where == "/cursor":  # The caller has not given this cursor.
                raise IndexNotFoundError(f"{self._op}: the index was dropped during the query") from None
            raise

    def _page(self, stored: str, members: Dict[str, str], deadline: float) -> Any:
        answer = _request_page(self._client, self._op, stored, members, deadline - time.monotonic())
        self.index_id = answer.headers.get("ringkv-index", "")
        return answer.json()

    def _new_items(self, page: Any) -> List[Item]:
        """Returns the items that the query has not returned before. A record that moves forward in the index is met again."""
        items = list(_page_items(self._client._prefix, page["items"]))
        if self._returned is None:
            return items
        items = [item for item in items if self._returned.add(item.key)]
        if self._returned.count > _MOST_QUERY_KEYS:
            raise InvalidRequestError(
                f"{self._op}: a query returns at most {_MOST_QUERY_KEYS:,} keys, because it remembers them to return none twice: "
                "use query_page, list or totals"
            )
        return items
