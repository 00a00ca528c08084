"""Checks the arguments of calls, and converts keys, values and durations to and from the forms of the HTTP API."""

from __future__ import annotations

import base64
import enum
import json
import math
import re
import urllib.parse
from datetime import datetime, timedelta, timezone
from typing import Any, Dict, Iterable, List, Mapping, Optional, Sequence, Tuple, TypeVar, Union

from ._errors import Error, InvalidRequestError, OutcomeUnknownError

Data = Union[str, bytes]
Document = Mapping[str, Any]  # a JSON object
Seconds = Union[int, float, timedelta]
T = TypeVar("T")
_LONGEST_TTL = 87600 * 3600  # seconds


class _Omitted(enum.Enum):
    """The type of OMITTED."""

    OMITTED = "OMITTED"

    def __repr__(self) -> str:
        return "OMITTED"


# The default of arguments that restrict a call. These refuse None, because a value that is missing by mistake would lift the restriction.
OMITTED = _Omitted.OMITTED
_Omissible = Union[T, _Omitted]

_OCTETS = "application/octet-stream"  # the media type of a value without one
_HOLDER = "; ringkv-holder="  # with a random text, it ends the media type of an ephemeral key
_PLAIN_PATH = re.compile(rb"[\w~-]+(?:[/.][\w~-]+)*")  # Most keys are like this, and need no escape in a path.
_MAX_INT = 2**63 - 1  # nodes count with 64 bits


def _bytes(data: Data, what: str) -> bytes:
    if isinstance(data, str):
        try:
            return data.encode("utf-8", "surrogateescape")
        except UnicodeEncodeError:
            raise ValueError(f"{what} {data!r:.80} has a surrogate that UTF-8 cannot encode: pass bytes") from None
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"{what} is of type {type(data).__name__}: pass str or bytes")


def _given(**arguments: Any) -> Dict[str, Any]:
    """Returns those of these restricting arguments that are not OMITTED."""
    for name, value in arguments.items():
        if value is None:
            raise InvalidRequestError(f"{name} is None: pass a value. To do without {name}, leave it out, or pass ringkv.OMITTED")
    return {name: value for name, value in arguments.items() if value is not OMITTED}


def _key_list(keys: Iterable[Data]) -> List[bytes]:
    if isinstance(keys, (str, bytes)):
        raise TypeError("keys is a single key: pass a list")
    return [_bytes(key, "key") for key in keys]


def _text(key: bytes) -> str:
    return key.decode("utf-8", "surrogateescape")


def _json_field(name: str, data: Data, what: str) -> Dict[str, str]:
    """The member of a JSON request that holds data."""
    raw = _bytes(data, what)
    try:
        return {name: raw.decode()}
    except UnicodeDecodeError:
        return {name + "_b64": base64.b64encode(raw).decode()}


def _from_json(fields: Mapping[str, Any], name: str) -> Optional[bytes]:
    """The data of that member; None if there is none."""
    if name + "_b64" in fields:
        return base64.b64decode(fields[name + "_b64"])
    return fields[name].encode() if name in fields else None


def _document(document: Document, what: str) -> Any:
    """A copy of a JSON object, so that later changes by the caller do not reach the request."""
    if not isinstance(document, Mapping):
        raise TypeError(f'{what} is of type {type(document).__name__}: pass a dict, such as {{"status": "paid"}}')
    return _json_copy(dict(document), what)


def _json_copy(document: Any, what: str) -> Any:
    """A copy of any JSON value."""
    return _json_forms(document, what)[1]


def _json_forms(document: Any, what: str) -> Tuple[bytes, Any]:
    """The text of any JSON value, and a copy. A datetime becomes a string that fits an index's type time."""

    def convert(value: Any) -> str:
        if not isinstance(value, datetime):
            raise TypeError(f"{what} contains a value of type {type(value).__name__}, which is not JSON serializable: pass a str or an int")
        return _rfc3339(value, "a time in " + what)

    def unique(members: List[Tuple[str, Any]]) -> Dict[str, Any]:
        by_name = dict(members)
        if len(by_name) < len(members):
            raise ValueError("two keys of a dict have the same text")
        return by_name

    try:
        text = json.dumps(document, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=convert).encode()
        return text, json.loads(text, object_pairs_hook=unique)
    except ValueError as e:
        raise InvalidRequestError(f"{what} cannot be written as JSON: {e}") from None


def _rfc3339(value: datetime, what: str) -> str:
    offset = value.utcoffset()
    if offset is None:
        raise InvalidRequestError(f"{what} is a datetime without a time zone: pass one such as datetime.now(timezone.utc)")
    if offset % timedelta(minutes=1):  # An offset of RFC 3339 has no seconds.
        try:
            value = value.astimezone(timezone.utc)
        except OverflowError:
            raise InvalidRequestError(f"{what} is {value}, which in UTC is not within the years 1 to 9999") from None
    return value.isoformat()


def _utf8(data: Data, what: str) -> str:
    """Text for a member of a JSON request that has no form in base64."""
    try:
        return _bytes(data, what).decode()
    except UnicodeDecodeError:
        raise InvalidRequestError(f"{what} {data!r:.80} must be valid UTF-8") from None


def _pointer(pointer: str) -> str:
    """A field as nodes take it. They check the rest of its syntax."""
    if not pointer:
        raise InvalidRequestError(f'field is {pointer!r}: pass a JSON Pointer, such as "/status"')
    return _utf8(pointer, "field")


def _integers(**numbers: Optional[int]) -> Dict[str, int]:
    """The members of a JSON request for those numbers that are given."""
    given = {name: number for name, number in numbers.items() if number is not None}
    for name, number in given.items():
        if isinstance(number, bool) or not isinstance(number, int) or not -_MAX_INT - 1 <= number <= _MAX_INT:
            raise InvalidRequestError(f"{name} is {number!r:.80}: pass an int of 64 bits; count fractions in a smaller unit, such as cents")
    return given


def _has_tag(key: bytes) -> bool:
    return bool(re.match(rb"[^{]*\{[^}]+\}", key))


def _seconds(duration: Seconds) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    try:
        if math.isnan(float(duration)):  # no deadline would ever pass
            raise ValueError()
        return float(duration)
    except TypeError:
        raise TypeError(f"a duration is of type {type(duration).__name__}: pass seconds or a timedelta") from None
    except ValueError:
        raise InvalidRequestError(f"duration {duration!r:.80}: pass seconds as a number, such as 30, or a timedelta") from None


def _ttl(ttl: Seconds, least: float = 0.001, most: float = _LONGEST_TTL) -> str:
    """A ttl as nodes take it."""
    seconds = _seconds(ttl)
    if not 0 < seconds <= most or round(seconds, 3) < least:
        raise InvalidRequestError(f"ttl is {seconds:g}: want {least} to {most:,.0f} seconds")
    return _go_duration(seconds)


def _go_duration(duration: Seconds) -> str:
    return f"{round(_seconds(duration) * 1000)}ms"


def _all(results: Sequence[Union[T, Error]]) -> List[T]:
    """Returns results if they have no error. Otherwise it raises their first OutcomeUnknownError, or else their first error."""
    errors = [r for r in results if isinstance(r, Error)]
    if errors:
        raise next((e for e in errors if isinstance(e, OutcomeUnknownError)), errors[0])
    return [r for r in results if not isinstance(r, Error)]


def _full(prefix: bytes, key: Data) -> bytes:
    """The name that nodes know for a key or lock of a client with this prefix."""
    raw = _bytes(key, "key")
    if not raw:
        raise InvalidRequestError("the key is empty: it must be 1 to 1,024 bytes long")
    return prefix + raw


def _short(prefix: bytes, fields: Mapping[str, Any], name: str = "key") -> str:
    """The key in an answer as a client with this prefix names it; "" if it has no name there."""
    full = _from_json(fields, name) or b""
    return _text(full[len(prefix) :]) if full.startswith(prefix) else ""


def _strict_bounds(start: _Omissible[Data], end: _Omissible[Data]) -> Tuple[Data, Data]:
    """The bounds of a condition or a delete, with "" for one that is omitted. It refuses an empty one, which would widen the range."""
    given = _given(start=start, end=end)
    for name, bound in given.items():
        if not _bytes(bound, name):
            raise InvalidRequestError(f"{name} is empty: pass a whole key. To do without {name}, leave it out, or pass ringkv.OMITTED")
    return given.get("start", ""), given.get("end", "")


def _bounds(own: bytes, prefix: Data, start: Data, end: Data) -> Dict[str, Any]:
    """The members of a JSON request that name a range of a client whose prefix is own."""
    raw = {name: _bytes(data, name) for name, data in (("prefix", prefix), ("start", start), ("end", end))}
    if own and not raw["prefix"] and not raw["start"]:
        raw["start"] = b"\0"  # the key that is the client's prefix alone lies outside
    fields: Dict[str, str] = {}
    for name, key in raw.items():
        if key or name == "prefix":
            fields.update(_json_field(name, own + key, name))
    return fields


def _path(base: str, prefix: bytes, key: Data) -> str:
    """The path of a key or lock. It has no //, . or .. segments, which proxies would normalise to the path of another key."""
    full = _full(prefix, key)
    if _PLAIN_PATH.fullmatch(full):
        return base + full.decode()
    path = urllib.parse.quote(full, safe="/")
    return base + re.sub(r"(?<![^/.])\.|(?<![^/])/|/$", lambda found: f"%{ord(found[0]):X}", path)


def _quoted(what: str, key: Data) -> str:
    """The name of an operation for error texts."""
    name = repr(key if isinstance(key, str) else _text(bytes(key)))
    return f"{what} {name}" if len(name) <= 80 else f"{what} {name[:80]}…"


def _entry_key(journal: bytes, number: int) -> bytes:
    return b"%s/%019d" % (journal, number)


def _entry_number(journal: bytes, key: bytes) -> int:
    """The number of the entry with this key; 0 if the key is no entry of the journal."""
    digits = key[len(journal) + 1 :]
    if not key.startswith(journal + b"/") or len(digits) != 19 or not digits.isdigit() or int(digits) > _MAX_INT:
        return 0
    return int(digits)
