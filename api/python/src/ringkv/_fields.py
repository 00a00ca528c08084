"""The fields of records, and the values with which indexes and filters compare them."""

from __future__ import annotations

import json
from datetime import datetime
from decimal import Decimal
from typing import Any, Dict, Iterable, Sequence, Union

from ._encoding import _rfc3339, _utf8
from ._errors import InvalidRequestError

Operand = Union[str, int, float, Decimal, bool, datetime, None]  # a value with which a field is compared

_FIELD_TYPES = ("text", "number", "decimal", "time", "boolean")


def _has_type(short: str) -> bool:
    """A colon in the last name of a pointer begins the type, so that a misspelled type is not taken for a part of that name."""
    return short.rfind(":") > short.rfind("/")


def _parse_field(short: str, usual: str = "text") -> Dict[str, str]:
    """Parses a field such as "/created:time". Without a type, it has the usual one."""
    if not isinstance(short, str):
        raise TypeError(f'a field is of type {type(short).__name__}: pass a JSON Pointer with an optional type, such as "/due:time"')
    short = _utf8(short, "field")
    if not _has_type(short):
        return {"field": short, "type": usual}
    pointer, _, kind = short.rpartition(":")
    if kind not in _FIELD_TYPES:
        raise InvalidRequestError(
            f"the field {short!r:.80} has the unknown type {kind!r:.40}: use one of {', '.join(_FIELD_TYPES)}. "
            f"If the colon belongs to the name, add the type: {short:.80}:{usual or 'text'}"
        )
    return {"field": pointer, "type": kind}


def _short_field(field: Dict[str, str]) -> str:
    """Is the inverse of _parse_field."""
    return field["field"] if field["type"] == "text" and not _has_type(field["field"]) else f"{field['field']}:{field['type']}"


def _require_list(values: Sequence[Any], what: str, example: str) -> None:
    """A str is a sequence too, but its characters are not what the caller means."""
    if not isinstance(values, (list, tuple)):
        raise TypeError(f"{what} is of type {type(values).__name__}: pass a list, such as {example}")


def _operand(value: Operand, what: str) -> str:
    """Returns the JSON text of a value, without rounding."""
    if value is None or isinstance(value, (str, bool)):
        return json.dumps(value)
    if isinstance(value, datetime):
        return json.dumps(_rfc3339(value, what))
    if not isinstance(value, (int, float, Decimal)):
        raise TypeError(f"{what} is of type {type(value).__name__}: pass a str, int, float, Decimal, bool, or a datetime with a time zone")
    # A float gets the digits with which json.dumps stores it. Unlike str, Decimal takes an int of any length.
    number = Decimal(json.dumps(value) if isinstance(value, float) else value)
    if not number.is_finite():
        raise InvalidRequestError(f"{what} is {value}: pass a finite number")
    return str(number)


def _json_texts(members: Dict[str, Any]) -> Dict[str, str]:
    """Returns the members of an object with their values as JSON text."""
    return {name: json.dumps(value) for name, value in members.items()}


def _json_object(members: Dict[str, str]) -> str:
    """Joins members whose values are JSON text already. json.dumps cannot write a Decimal as a number."""
    return "{" + ",".join(f'"{name}":{text}' for name, text in members.items()) + "}"


def _json_array(texts: Iterable[str]) -> str:
    return f"[{','.join(texts)}]"
