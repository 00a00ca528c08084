"""Queries an index page by page."""

from __future__ import annotations

import json
import math
import time
from datetime import datetime
from decimal import Decimal
from typing import Any, Dict, List, Optional, Sequence, Tuple, Union

from ._encoding import Seconds, _Omissible, _from_json, _given, _quoted, _rfc3339
from ._errors import IndexNotFoundError, InvalidRequestError
from ._hook import _hooked
from ._indexes import _index_target, _request_page
from ._listing import _LARGEST_PAGE, _PAGE, _page_items
from ._protocols import _Requester
from ._values import Item

Operand = Union[str, int, float, Decimal, bool, datetime, None]  # a value with which a field is compared

_LONGEST_TEXT_BOUND = 256  # Nodes refuse a longer start or end for a field of type text.


def _operand(value: Operand, what: str) -> str:
    """Returns the JSON text of a value, without rounding."""
    if value is None or isinstance(value, (str, bool)):
        return json.dumps(value)
    if isinstance(value, datetime):
        return _time_operand(value, what)
    if not isinstance(value, (int, float, Decimal)):
        raise TypeError(f"{what} is of type {type(value).__name__}: pass a str, int, float, Decimal, bool, or a datetime with a time zone")
    # A float gets the digits with which json.dumps stores it. Unlike str, Decimal takes an int of any length.
    number = Decimal(json.dumps(value) if isinstance(value, float) else value)
    if not number.is_finite():
        raise InvalidRequestError(f"{what} is {value}: pass a finite number")
    return str(number)


def _time_operand(value: datetime, what: str) -> str:
    """Returns the JSON text of a time, in a form that only a field of type time accepts as a bound.

    In JSON a time is a string, so a field of type text would compare its spelling, and silently select a wrong range. Zeros at the end
    of the fraction leave the instant unchanged, but make the string too long to bound a text.
    """
    text = _rfc3339(value, what)
    clock, zone = text[: -len("+00:00")], text[-len("+00:00") :]
    return json.dumps((clock if "." in clock else clock + ".").ljust(_LONGEST_TEXT_BOUND, "0") + zone)


def _json_object(members: Dict[str, str]) -> str:
    """Joins members whose values are JSON text already. json.dumps cannot write a Decimal as a number."""
    return "{" + ",".join(f'"{name}":{text}' for name, text in members.items()) + "}"


class _Query:
    """One call of Client.query or Client.query_page, which document the arguments. It sends requests only for next_page."""

    def __init__(
        self, client: _Requester, name: str, equal: Sequence[Operand], start: _Omissible[Operand], end: _Omissible[Operand], misfits: bool,
        reverse: bool, limit: Optional[int], keys_only: bool, cursor: Optional[str],
    ) -> None:
        _index_target(name)
        self._client, self._name, self._op = client, name, _quoted("query", name)
        if not isinstance(equal, (list, tuple)):
            raise TypeError(f'equal is of type {type(equal).__name__}: pass a list of values for the leading fields, such as ["s7"]')
        if cursor is not None and not isinstance(cursor, str):
            raise TypeError(f"cursor is of type {type(cursor).__name__}: pass the cursor that query_page has returned, a str")
        if limit is not None and (isinstance(limit, bool) or not isinstance(limit, int) or limit < 0):
            raise InvalidRequestError(f"limit is {limit!r:.80}: pass an int that is not negative, or None for no limit")
        values = [_operand(value, f"equal[{i}]") for i, value in enumerate(equal)]
        bounds = _given(start=start, end=end)
        flags = {"misfits": misfits, "reverse": reverse, "keys_only": keys_only}

        # The first request has these members. Later ones need only the cursor, which remembers them.
        self._selection = {"equal": f"[{','.join(values)}]"} if values else {}
        self._selection.update({member: _operand(bound, member) for member, bound in bounds.items()})
        self._selection.update({member: "true" for member, is_set in flags.items() if is_set})
        self._equal_times = {i: values[i] for i, value in enumerate(equal) if isinstance(value, datetime)}
        self._time_bounds = {f"/{member}": member for member, bound in bounds.items() if isinstance(bound, datetime)}
        self._bounded_field = len(values)
        self._cursor = cursor or None
        self._is_first = True
        self._wanted = math.inf if limit is None else limit  # The caller wants so many further items.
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
        members = {"limit": "%d" % min(self._wanted, size)}
        if self._cursor:
            members["cursor"] = json.dumps(self._cursor)
        if self._is_first:
            members.update(self._selection)
            self._check_equal_times(deadline)
        page = self._request(members, deadline)
        self._check_prefix(_from_json(page, "prefix") or b"")
        items = list(_page_items(self._client._prefix, page["items"]))
        self._wanted -= len(items)
        self._cursor = page.get("next_cursor") or None
        self._is_first = False
        self.ended = self._wanted < 1 or not self._cursor
        return items

    def _request(self, members: Dict[str, str], deadline: float) -> Any:
        """Returns a page. It replaces the errors that are about something which the caller has not given."""
        try:
            return _request_page(self._client, self._name, _json_object(members), deadline - time.monotonic())
        except InvalidRequestError as e:
            if e._where == "/cursor" and not self._is_first:
                raise IndexNotFoundError(f"{self._op}: the index was dropped during the query") from None
            if e._where in self._time_bounds:
                raise self._no_time_field(self._time_bounds[e._where], self._bounded_field, e) from None
            raise

    def _check_prefix(self, prefix: bytes) -> None:
        """Refuses an index that reaches beyond the client's prefix. Its pages would have gaps, and its cursors would contain other keys."""
        if not prefix.startswith(self._client._prefix):
            remedy = "use the client that with_prefix was called on"
            raise InvalidRequestError(f"{self._op}: the index reaches beyond the client's prefix: {remedy}")

    def _check_equal_times(self, deadline: float) -> None:
        """Checks that each datetime in equal meets a field of type time. It asks for an empty range there, which reads no record."""
        for i, text in self._equal_times.items():
            empty_range = _json_object({"equal": json.dumps([None] * i), "start": text, "end": text})
            try:
                _request_page(self._client, self._name, empty_range, deadline - time.monotonic())
            except InvalidRequestError as e:
                if e._where in ("/equal", "/start"):
                    raise self._no_time_field(f"equal[{i}]", i, e) from None
                raise

    def _no_time_field(self, what: str, field: int, refusal: InvalidRequestError) -> InvalidRequestError:
        error = InvalidRequestError(
            f"{self._op}: {what} is a datetime, so field {field + 1} of the index must have the type time. A query cannot skip a field: "
            'equal needs a value for each field before the time. "ringkv index list" shows the fields. A field is text unless it was '
            'created as in "/created:time"'
        )
        error.code, error.node = refusal.code, refusal.node
        return error
