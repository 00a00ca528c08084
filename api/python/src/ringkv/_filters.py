"""The filters of totals, listings and queries, and the requests that carry them."""

from __future__ import annotations

import json
from datetime import datetime
from decimal import Decimal
from typing import Dict, Iterable, Literal, Optional, Sequence

from ._answer import _Answer
from ._encoding import OMITTED, Seconds, _Omissible, _given
from ._errors import InvalidRequestError
from ._fields import Operand, _json_array, _json_object, _json_texts, _operand, _parse_field, _require_list
from ._protocols import _Requester
from ._request import _Request

OnMisfits = Optional[Literal["fail", "report"]]

# A bool is an int too, so it comes first.
_TYPE_OF_VALUE = {bool: "boolean", str: "text", datetime: "time", Decimal: "decimal", int: "number", float: "number"}


class Filter:
    """One condition of the argument where: In, Between, Exists or Absent. A record must fulfill all of them.

    Its field is a JSON Pointer, and may end with a type, as in "/price:decimal". Otherwise it has the type of its values: text for a str,
    number for an int or a float, decimal for a Decimal, time for a datetime, and boolean for a bool.
    """

    def __init__(self, field: str, values: Iterable[Operand], test: Dict[str, str]) -> None:
        """test has the members of the condition as JSON text, and values are those that occur in it."""
        self._json = _json_object({**_json_texts(_typed_field(field, values)), **test})

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._json}>"


class In(Filter):
    """Holds if the field equals one of up to 100 values. None also finds an absent field. With only None, the default type is text."""

    def __init__(self, field: str, *values: Operand) -> None:
        if not values or isinstance(values[0], (list, tuple, set, frozenset)):
            raise TypeError(f"In needs at least one value, each as an argument of its own: write In({field!r:.80}, *values)")
        super().__init__(field, values, {"in": _json_array(_operand(value, f"a value of {field!r:.80}") for value in values)})


class Between(Filter):
    """Holds if the field is from start (inclusive) to end (exclusive). One of them may be left out. No range includes null."""

    def __init__(self, field: str, start: _Omissible[Operand] = OMITTED, end: _Omissible[Operand] = OMITTED) -> None:
        bounds = _given(start=start, end=end)
        if not bounds:
            raise InvalidRequestError(f"the range of {field!r:.80} has no bound: pass start, end or both")
        super().__init__(field, bounds.values(), {name: _operand(bound, f"{name} of {field!r:.80}") for name, bound in bounds.items()})


class Exists(Filter):
    """Holds if the record has this member, even if that is null."""

    def __init__(self, field: str) -> None:
        super().__init__(field, (), {"exists": "true"})


class Absent(Filter):
    """Holds if the record lacks this member."""

    def __init__(self, field: str) -> None:
        super().__init__(field, (), {"exists": "false"})


def _typed_field(short: str, values: Iterable[Operand]) -> Dict[str, str]:
    """Returns the field of a filter, with its own type or else that of the values. Nodes refuse the other values that do not fit."""
    field = _parse_field(short, "")
    kinds = {next(kind for cls, kind in _TYPE_OF_VALUE.items() if isinstance(value, cls)) for value in values if value is not None}
    if "decimal" in kinds:
        kinds.discard("number")
    if not field["type"] and len(kinds) > 1:
        raise InvalidRequestError(f"the values of {short!r:.80} have the types {' and '.join(sorted(kinds))}: pass values of one type")
    field["type"] = field["type"] or next(iter(kinds), "text")
    if "time" in kinds and field["type"] != "time":  # A node cannot tell a time from a text.
        raise InvalidRequestError(f"{short!r:.80} is compared with a datetime: give the field the type time, or leave its type out")
    return field


def _filter_members(where: Sequence[Filter], on_misfits: OnMisfits) -> Dict[str, str]:
    """Returns those of the two members that are set, as JSON text. Nodes of 0.9.0 refuse both."""
    _require_list(where, "where", '[In("/state", "paid")]')
    for i, condition in enumerate(where):
        if not isinstance(condition, Filter):
            raise TypeError(f"where[{i}] is of type {type(condition).__name__}: pass ringkv.In, Between, Exists or Absent")
    if on_misfits not in (None, "fail", "report"):
        raise InvalidRequestError(f'on_misfits is {on_misfits!r:.80}: pass "fail" or "report"')
    members = {"where": _json_array(condition._json for condition in where)} if where else {}
    if on_misfits:
        members["on_misfits"] = json.dumps(on_misfits)
    return members


def _post_selection(client: _Requester, request: _Request, members: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
    """Sends a total, a query or a filtered listing, with members that are JSON text. It explains the refusals of a node of 0.9.0."""
    request.body = _json_object(members).encode()
    request.headers["Content-Type"] = "application/json"
    try:
        return client._send(request, timeout)
    except InvalidRequestError as e:
        if e.code not in ("no_route", "method_not_allowed") and e._where not in ("/where", "/on_misfits"):
            raise
        error = InvalidRequestError(f"{request.op}: the node {e.node} is too old for totals and filters: upgrade all nodes of the cluster")
        error.code, error.node = "upgrade_pending", e.node
        raise error from e
