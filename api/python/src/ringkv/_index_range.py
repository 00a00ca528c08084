"""The range of an index that a query or a total selects."""

from __future__ import annotations

import json
import time
from datetime import datetime
from typing import Any, Callable, Dict, Sequence, Tuple

from ._encoding import _Omissible, _from_json, _given, _quoted, _rfc3339
from ._errors import InvalidRequestError
from ._fields import Operand, _json_array, _operand, _require_list
from ._index_names import _check_index_name
from ._indexes import _IndexClient, _request_page
from ._misfits import _beyond_prefix

_LONGEST_TEXT_BOUND = 256  # Nodes refuse a longer start or end for a field of type text.


def _index_operand(value: Operand, what: str) -> str:
    """Is _operand, but gives a time a form that only a field of type time accepts as a bound.

    In JSON a time is a string, so a field of type text would compare its spelling, and silently select a wrong range. Zeros at the end
    of the fraction leave the instant unchanged, but make the string too long to bound a text.
    """
    if not isinstance(value, datetime):
        return _operand(value, what)
    text = _rfc3339(value, what)
    clock, zone = text[: -len("+00:00")], text[-len("+00:00") :]
    return json.dumps((clock if "." in clock else clock + ".").ljust(_LONGEST_TEXT_BOUND, "0") + zone)


class _IndexRange:
    """The name of an index, with equal, start and end. Client.query documents them."""

    def __init__(
        self, client: _IndexClient, verb: str, name: str, equal: Sequence[Operand], start: _Omissible[Operand], end: _Omissible[Operand],
    ) -> None:
        _check_index_name(name)
        _require_list(equal, "equal", '["s7"], with values for the leading fields')
        self._client, self._name = client, name
        self.op = _quoted(verb, name)  # Errors name the call in this way.
        values = [_index_operand(value, f"equal[{i}]") for i, value in enumerate(equal)]
        bounds = _given(start=start, end=end)
        self._members = {"equal": _json_array(values)} if values else {}
        self._members.update({member: _index_operand(bound, member) for member, bound in bounds.items()})
        self._equal_times = {i: values[i] for i, value in enumerate(equal) if isinstance(value, datetime)}
        self._time_bounds = {f"/{member}": member for member, bound in bounds.items() if isinstance(bound, datetime)}
        self._bounded_field = len(values)

    def ask(self, request: Callable[[str, Dict[str, str]], Any], deadline: float) -> Tuple[str, Any]:
        """Calls request with the stored name of the index and the members for the range. Returns that name, and the JSON of the answer."""

        def ask_index(stored: str) -> Tuple[str, Any]:
            self._check_equal_times(stored, deadline)
            try:
                answer = request(stored, self._members)
            except InvalidRequestError as e:
                if e._where in self._time_bounds:
                    raise self._no_time_field(self._time_bounds[e._where], self._bounded_field, e) from None
                raise
            self._check_prefix(_from_json(answer, "prefix") or b"")
            return stored, answer

        return self._client._index_names.ask(self._client._prefix, self._name, ask_index)

    def _check_prefix(self, prefix: bytes) -> None:
        """Refuses an index that reaches beyond the client's prefix. Its pages, cursors and totals would contain other keys."""
        if not prefix.startswith(self._client._prefix):
            raise _beyond_prefix(self.op)

    def _check_equal_times(self, stored: str, deadline: float) -> None:
        """Checks that each datetime in equal meets a field of type time. It asks for an empty range there, which reads no record."""
        for i, text in self._equal_times.items():
            empty_range = {"equal": json.dumps([None] * i), "start": text, "end": text}
            try:
                _request_page(self._client, self.op, stored, empty_range, deadline - time.monotonic())
            except InvalidRequestError as e:
                if e._where in ("/equal", "/start"):
                    raise self._no_time_field(f"equal[{i}]", i, e) from None
                raise

    def _no_time_field(self, what: str, field: int, refusal: InvalidRequestError) -> InvalidRequestError:
        error = InvalidRequestError(
            f"{self.op}: {what} is a datetime, so field {field + 1} of the index must have the type time. A query cannot skip a field: "
            'equal needs a value for each field before the time. "ringkv index list" shows the fields. A field is text unless it was '
            'created as in "/created:time"'
        )
        error.code, error.node = refusal.code, refusal.node
        return error
