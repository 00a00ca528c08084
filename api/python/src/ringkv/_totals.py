"""Counts and sums records on the nodes."""

from __future__ import annotations

import json
import time
from datetime import datetime
from decimal import Decimal
from typing import Any, Dict, List, Optional, Sequence, Union

from ._deadlines import _TOTAL
from ._encoding import OMITTED, Data, Seconds, _Omissible, _bounds, _bytes, _given, _quoted, _seconds, _strict_bounds
from ._errors import Error, InvalidRequestError
from ._fields import Operand, _json_texts, _parse_field, _require_list
from ._filters import Filter, OnMisfits, _filter_members, _post_selection
from ._hook import _hooked
from ._index_range import _IndexRange
from ._indexes import _IndexClient
from ._misfits import _Misfits
from ._protocols import _Reader, _Requester
from ._request import _Request
from ._values import FieldTotal, TotalsGroup

Bound = _Omissible[Union[Operand, bytes]]  # a key, or with an index a value of a field


def _request_total(client: _Requester, op: str, members: Dict[str, str], timeout: Optional[Seconds]) -> Any:
    """Returns the JSON of a total, with each number as a Decimal."""
    request = _Request(op, "POST", "/v1/totals", timed=True, slow=True, total=True)
    return _post_selection(client, request, members, timeout).json(parse_int=Decimal, parse_float=Decimal)


def _count(client: _Reader, prefix: Data, timeout: Optional[Seconds]) -> int:
    """Counts by a total. It lists the keys if that is refused, as by an old node, or if it needs more time than a request has."""
    selection = _json_texts(_bounds(client._prefix, prefix, "", ""))
    try:
        return int(_request_total(client, _quoted("count", prefix), selection, timeout)["groups"][0]["count"])
    except Error as e:
        if not (e._outlasted or e.code == "forbidden" or e.code and isinstance(e, InvalidRequestError)):
            raise
    return sum(1 for _ in client.list(prefix, keys_only=True, timeout=timeout))


def _field_value(value: Any, field: Dict[str, str]) -> Any:
    """Returns a value of a total as the program gets it. A time outside the years 1 to 9999 stays a str."""
    if value is None or field["type"] != "time":
        return value
    seconds, _, fraction = value.removesuffix("Z").partition(".")
    try:
        return datetime.fromisoformat(f"{seconds}.{fraction[:6].ljust(6, '0')}+00:00")
    except ValueError:
        return value


def _field_total(total: Dict[str, Any], field: Dict[str, str]) -> FieldTotal:
    return FieldTotal(int(total["count"]), total.get("sum"), _field_value(total["min"], field), _field_value(total["max"], field))


class _Total:
    """One call of Client.totals, which documents the arguments."""

    def __init__(
        self, client: _IndexClient, prefix: Data, start: Any, end: Any, index: _Omissible[str], equal: Sequence[Operand],
        where: Sequence[Filter], group_by: Sequence[str], of: Sequence[str], on_misfits: OnMisfits,
    ) -> None:
        self._client, self._prefix = client, _bytes(prefix, "prefix")
        _require_list(group_by, "group_by", '["/carrier"]')
        _require_list(of, "of", '["/price:decimal"]')
        self._group_by = [_parse_field(field) for field in group_by]
        self._of = [_parse_field(field, "number") for field in of]
        self._members = _filter_members(where, on_misfits)
        self._members.update({name: json.dumps(fields) for name, fields in (("group_by", self._group_by), ("of", self._of)) if fields})
        self._range: Optional[_IndexRange] = None
        if index is OMITTED:
            self._select_keys(prefix, equal, start, end)
        else:
            self._select_index(index, equal, start, end)
        self.misfits = _Misfits(self._op, client._prefix)

    def _select_keys(self, prefix: Data, equal: Sequence[Operand], start: _Omissible[Data], end: _Omissible[Data]) -> None:
        self._op = _quoted("totals", prefix)
        if equal not in ((), []):
            raise InvalidRequestError(f"{self._op}: equal needs an index: to select the records of a prefix by a field, pass where")
        for name, bound in _given(start=start, end=end).items():
            if not isinstance(bound, (str, bytes)):
                raise TypeError(f"{name} is of type {type(bound).__name__}: pass a whole key. To bound a field, pass where or index")
        self._members.update(_json_texts(_bounds(self._client._prefix, prefix, *_strict_bounds(start, end))))

    def _select_index(self, index: str, equal: Sequence[Operand], start: _Omissible[Operand], end: _Omissible[Operand]) -> None:
        self._range = _IndexRange(self._client, "totals of the index", index, equal, start, end)
        self._op = self._range.op
        if self._prefix:
            raise InvalidRequestError(f"{self._op}: an index has a prefix of its own: pass either prefix or index")

    def limit(self, timeout: Optional[Seconds]) -> float:
        """Returns the seconds that the call may take. By default the nodes get their whole minute, even if the client's timeout is less."""
        return max(self._client._timeout, _TOTAL) if timeout is None else _seconds(timeout)

    @_hooked("totals", "self._prefix")
    def groups(self, limit: float) -> List[TotalsGroup]:
        deadline = time.monotonic() + limit

        def request(stored: str, selection: Dict[str, str]) -> Any:
            members = {"index": json.dumps(stored), **selection, **self._members}
            return _request_total(self._client, self._op, members, deadline - time.monotonic())

        if self._range:
            _, answer = self._range.ask(request, deadline)
        else:
            answer = _request_total(self._client, self._op, self._members, limit)
        self.misfits.add(answer)
        return [self._group(group) for group in answer["groups"]]

    def _group(self, group: Dict[str, Any]) -> TotalsGroup:
        by = tuple(map(_field_value, group.get("by") or (), self._group_by))
        return TotalsGroup(by, int(group["count"]), tuple(map(_field_total, group.get("of") or (), self._of)))
