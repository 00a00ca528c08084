"""Keeps the digits of the numbers that the function of update_all copies from a record into its patch."""

from __future__ import annotations

import json
from typing import Any

from ._encoding import _json_copy
from ._values import Item


class _StoredFloat(float):
    """A float that remembers its digits. Arithmetic gives an ordinary float."""

    digits: str

    def __repr__(self) -> str:
        return self.digits


def _stored_float(digits: str) -> float:
    number = float(digits)
    if repr(number) == digits:
        return number
    stored = _StoredFloat(number)
    stored.digits = digits
    return stored


def _refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is not JSON")


_EXACT_DECODER = json.JSONDecoder(parse_float=_stored_float)
_CHECKING_DECODER = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=_refuse_constant)
_PLAIN_ENCODER = json.JSONEncoder(ensure_ascii=False)


class _ExactItem(Item):
    """A record as the function of update_all gets it."""

    def json(self) -> Any:
        return _EXACT_DECODER.decode(self.text)


def _is_json_object(value: bytes) -> bool:
    try:
        return isinstance(_CHECKING_DECODER.decode(value.decode()), dict)
    except (ValueError, RecursionError):
        return False


def _exact_text(value: Any, what: str) -> str:
    """Returns the JSON text of a value, by the rules of _json_copy. json.dumps would round a _StoredFloat."""
    if isinstance(value, _StoredFloat):
        return value.digits
    if isinstance(value, dict):
        names = value if all(isinstance(name, str) for name in value) else _json_copy(dict.fromkeys(value), what)
        members = (f"{_PLAIN_ENCODER.encode(name)}:{_exact_text(member, what)}" for name, member in zip(names, value.values()))
        return "{" + ",".join(members) + "}"
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(_exact_text(element, what) for element in value) + "]"
    return _PLAIN_ENCODER.encode(value if value is None or isinstance(value, (str, int)) else _json_copy(value, what))
