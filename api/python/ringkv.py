# This file is generated from the modules in api/python/src/ringkv. Do not edit it: change those, and run api/python/generate.py.

"""Client of ringkv, a distributed key-value store with transactions, locks and watches.

It is one file and needs only the standard library of Python 3.9 or later: install it with pip, or copy it beside your program.

    import ringkv

    kv = ringkv.Client("10.0.0.1:8080", "10.0.0.2:8080")
    kv.put("acct/1", "150")
    item = kv.get("acct/1")             # None if the key is absent
    item.value, item.text, item.number  # b"150", "150", 150

Keys and values may be given as str or bytes; str is encoded as UTF-8. Keys come back as str, values as bytes. A key that
is not UTF-8 comes back with surrogate escapes, like file names in Python, and is accepted in that form.

Every write takes effect exactly once, even if nodes die meanwhile: the client sends it with an idempotency key, and again to
the next node until one answers. Durations are seconds or timedeltas.

A client may be shared by threads, and inherited by a forked process. Locks and ephemeral keys stay with the process that has
acquired them. An inherited watch connects anew. The calls of a Client block: under asyncio, use AsyncClient.
"""

from __future__ import annotations

import asyncio
import atexit
import base64
import collections
import concurrent.futures
import contextlib
import contextvars
import copy
import dataclasses
import email.utils
import enum
import functools
import gc
import hashlib
import heapq
import inspect
import io
import ipaddress
import itertools
import json
import logging
import math
import os
import random
import re
import socket
import ssl
import struct
import sys
import threading
import time
import urllib.parse
import uuid
import warnings
import weakref
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from types import FrameType
from typing import (
    Any, AsyncContextManager, AsyncGenerator, AsyncIterator, Awaitable, Callable, ClassVar, ContextManager, Coroutine, Counter, DefaultDict,
    Deque, Dict, Generator, Generic, Iterable, Iterator, List, Literal, Mapping, NamedTuple, Optional, Protocol, Sequence, Set, Tuple, Type,
    TypeVar, Union, cast, overload
)

__version__ = "0.10.0"

__all__ = [
    "Absent", "AccessDeniedError", "AsyncClient", "AsyncEphemeral", "AsyncFollower", "AsyncLock", "AsyncTx", "AsyncTxn", "AsyncWatch",
    "Between", "Call", "Client", "ConditionFailedError", "ConflictError", "ConsumerGroup", "CursorTooOldError", "DeleteJournalResult",
    "Entry", "Ephemeral", "Error", "Event", "Exists", "Failure", "FieldTotal", "Filter", "Follower", "GroupEntry", "In", "IndexExistsError",
    "IndexNotFoundError", "IndexStatus", "InvalidRequestError", "Item", "JournalChangedError", "JournalProblem", "KeyLostError",
    "KeyReusedError", "Lock", "LockHeldError", "LockLostError", "MisfitWarning", "MisfitsError", "NotAJournalError", "NotJSONError",
    "OMITTED", "OutcomeUnknownError", "Position", "ProtectedError", "RestoreIncompleteError", "TotalsGroup", "TrimResult", "TrimmedError",
    "Tx", "Txn", "TxnResult", "UnavailableError", "UpdateAllStatus", "Watch", "Written",
]


# ----------------------------------------------------------------------------------------------------------------------------- _outcomes.py
# What became of a write. Both results and errors contain these values.


@dataclass(frozen=True)
class Written:
    """The result of a put or delete."""

    version: int  # 0 after a delete
    replayed: bool  # an earlier call with the same idempotency key did it; the key may have changed since


@dataclass(frozen=True)
class Failure:
    """Why a transaction failed."""

    section: str  # "if", "then" or "else"
    index: int  # of the condition or operation in its section
    key: str  # of a range: its prefix
    version: int  # the key's current version, 0 if it is absent
    code: str  # of an operation, such as "bound", "absent" or "replaces_array"; api/PROBLEMS.md lists all under condition_failed
    count: int = 0  # of if_count: the keys in the range; counting stops at max + 1
    field: str = ""  # with "replaces_array": the JSON Pointer of the array


# ------------------------------------------------------------------------------------------------------------------------------- _errors.py
# The exceptions that the client raises, and its warning.


class Error(Exception):
    """Base of all errors here. The call has changed nothing, except after an OutcomeUnknownError, and for calls that work in steps.

    These are put_many, delete_prefix, update_all, trim, delete_journal, consume and create_index.
    """

    code = ""  # of the HTTP API: https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md
    node = ""  # host:port of the node that answered last
    replayed = False  # this is the stored answer to an earlier request with the same idempotency key
    results: Sequence[Union[Written, Error]] = ()  # of put_many: what became of each put
    _retry_after = 0.0  # the seconds that the last answer has asked to wait
    _refusal = False  # a node has refused one attempt of _many, and another may succeed
    _reason = ""  # why a follower has stopped, without the advice to its caller
    _where = ""  # A node has refused this part of the request, such as "/cursor".
    _outlasted = False  # A node has given a total all the time that it may take.
    _committed = False  # create_index sets it if only its wait has failed, so that the hook does not report the write as aborted.


class UnavailableError(Error):
    """No node answered in time, or the key's partition has no majority, or the disks are full."""


class OutcomeUnknownError(Error):
    """The write may have happened, or may still happen. The same call with this idempotency_key finds out, for 24 hours.

    If there is no such key, or the access token has expired meanwhile, read the keys before you write again.
    """

    idempotency_key = ""


class ConditionFailedError(Error):
    """A condition does not hold, or an add would pass its bounds. failed has the reasons."""

    failed: Sequence[Failure] = ()

    @property
    def version(self) -> int:
        """The current version of the first key in failed; 0 if it is absent."""
        return self.failed[0].version if self.failed else 0


class NotJSONError(ConditionFailedError):
    """The value that a patch, an add with field or an include needs is not JSON, or the value to patch is not an object."""


class ConflictError(Error):
    """Others changed the same keys until the time was over."""


class LockHeldError(Error):
    """Somebody else held the lock until the time was over."""


class LockLostError(Error):
    """The lock is not held any more, and somebody else may have it: stop the work."""


class KeyLostError(Error):
    """An ephemeral key was deleted or overwritten by somebody else, could not be renewed in time, or is closed."""


class CursorTooOldError(Error):
    """The changes since the cursor are not stored any more. Watch again with initial=True, and without the cursor."""


class InvalidRequestError(Error, ValueError):
    """The request is malformed or exceeds a limit, or the address is not that of a node."""


class KeyReusedError(InvalidRequestError):
    """The idempotency key was used for another request. That one has finished, and may have taken effect; this one was not executed."""

    earlier_status = 0  # of the earlier request: 200, 201 or 204 if it took effect, 412 if it changed nothing, 0 if the node cannot tell


class IndexNotFoundError(InvalidRequestError):
    """No index has this name, or the index was dropped during the call."""

    code = "index_not_found"


class IndexExistsError(InvalidRequestError):
    """An index with this name has another prefix or other fields. A definition never changes, so create the index under another name."""

    code = "index_exists"


class MisfitsError(Error):
    """A record might match, but has a field that does not fit its type, so the result could be wrong. See on_misfits of Client.totals."""

    code = "misfits"
    count = 0  # of such records, up to 1,000
    key = ""  # of one of them


class MisfitWarning(UserWarning):
    """A result lacks records that might match, because they have a field that does not fit its type."""

    count = 0  # of such records so far, up to 1,000
    key = ""  # of one of them


class ProtectedError(InvalidRequestError):
    """The key is the counter of a journal, or belongs to a consumer group. No ordinary write changes or deletes it."""

    code = "protected"


class NotAJournalError(InvalidRequestError):
    """The key of an append exists, and is not the counter of a journal. If it should be one, run "ringkv journal adopt"."""

    code = "not_a_journal"


class RestoreIncompleteError(Error):
    """A restore has left out keys of journals or consumer groups. It has written all other keys."""

    code = "restore_incomplete"


class AccessDeniedError(Error):
    """The access token is missing, not valid any more, or does not permit this."""


# ----------------------------------------------------------------------------------------------------------------------------- _encoding.py
# Checks the arguments of calls, and converts keys, values and durations to and from the forms of the HTTP API.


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


# ------------------------------------------------------------------------------------------------------------------------------- _values.py
# The results that the client returns.


@dataclass(frozen=True)
class Item:
    """A key as it was read or written."""

    key: str
    value: bytes  # b"" in a listing of keys only
    version: int  # it grows with every change of the key
    ttl: Optional[float] = None  # seconds until the key expires, if it does, and if it was read by get, list or query
    content_type: Optional[str] = None  # from get; from list only if the key is protected, as the counter of a journal is
    content_encoding: Optional[str] = None  # only from get: such as "gzip", if its writer has said so; value is not decoded
    folded: bool = False  # only from list with a delimiter: it stands for all keys that begin with key, and has no value or version

    @property
    def text(self) -> str:
        """The value as text."""
        return self.value.decode()

    @property
    def number(self) -> int:
        """The value as a number."""
        return int(self.value)

    def json(self) -> Any:
        """The value, decoded as JSON."""
        return json.loads(self.value)


@dataclass(frozen=True)
class TxnResult:
    """The result of a committed transaction: result[0] is the key as the first operation left or found it.

    For an absent or deleted key, result[0] raises a KeyError and result.get(0) returns None. After a touch, the value is b"".
    The results of ranges are in listed and deleted. After a patch, the value is b"" too. After an add with field it is the new
    number of that field, and after an append the number of the entry.
    """

    succeeded: bool  # all conditions held; otherwise, the operations after otherwise() took place
    replayed: bool  # an earlier request with the same idempotency key did it; the keys may have changed since
    items: Sequence[Optional[Item]]
    truncated: bool  # items is empty, because a replayed result of more than 2 MiB is not stored: read the keys again
    _listed: Mapping[int, Sequence[Item]] = field(default_factory=dict, hash=False)  # by the index of the operation
    _deleted: Mapping[int, int] = field(default_factory=dict, hash=False)

    def __getitem__(self, index: int) -> Item:
        item = self.get(index)
        if item is None:
            raise KeyError(f"the key of operation {index} is absent")
        return item

    def get(self, index: int) -> Optional[Item]:
        """The key as this operation left or found it; None if it is absent."""
        if self.truncated:
            raise LookupError("the transaction is committed, but its results were too large to be stored: read the keys again")
        return self.items[index]

    def listed(self, index: int) -> Sequence[Item]:
        """The keys that this operation, a list, has found."""
        self.get(index)  # raises if there is no such result
        return self._listed[index % len(self.items)]

    def deleted(self, index: int) -> int:
        """The number of keys that this operation, a delete_range, has removed."""
        self.get(index)
        return self._deleted[index % len(self.items)]


@dataclass(frozen=True)
class Event:
    """A change that a watch reports."""

    kind: str  # "put", "delete" or "expire"; with initial also "reset" and "ready", which have no key
    key: str
    value: Optional[bytes]  # of a put; None if it is large and was replaced since
    version: int
    txn: str  # the same for all changes of one transaction; "" if there was none
    cursor: str  # continues a watch after this event; "initial" from "reset" until "ready", which sends the state again
    ttl: Optional[float] = None  # seconds, of a put whose key expires


@dataclass(frozen=True)
class Position:
    """Names an entry of a journal. str(position) is NUMBER.VERSION, which the Go SDK and "ringkv tail" take too.

    Position.START, whose text is "start", lies before entry 1. A follower that begins there raises a TrimmedError if that entry is gone.
    """

    START: ClassVar[Position]

    number: int
    version: int  # tells the entry from one that has replaced it; 0 accepts any

    def __str__(self) -> str:
        return "start" if self == Position.START else f"{self.number}.{self.version}"

    @staticmethod
    def parse(text: Data) -> Position:
        """The inverse of str. Raises an InvalidRequestError for any other text."""
        if _bytes(text, "position") == b"start":
            return Position.START
        found = re.fullmatch(rb"([0-9]{1,19})\.([0-9]{1,19})", _bytes(text, "position"))
        number, version = map(int, found.groups()) if found else (-1, 0)
        if not 0 <= number <= _MAX_INT or version >= 2**53 or version and not number:
            raise InvalidRequestError(
                f"position {text!r:.80}: want NUMBER.VERSION of an entry, such as 42.311, or 42.0 for any version, "
                'or "start" to begin at entry 1'
            )
        return Position(number, version)


Position.START = Position(0, 1)  # as in the Go SDK


@dataclass(frozen=True)
class Entry:
    """An entry of a journal."""

    position: Position  # follow continues after it
    value: bytes

    @property
    def number(self) -> int:
        """The entry's number in its journal, from 1."""
        return self.position.number

    @property
    def text(self) -> str:
        """The value as text."""
        return self.value.decode()

    def json(self) -> Any:
        """The value, decoded as JSON."""
        return json.loads(self.value)


@dataclass(frozen=True)
class GroupEntry(Entry):
    """An entry of one of the journals of a consumer group."""

    journal: str  # its key, such as "ledger/{7}"
    name: str  # that key without the prefix of the journals, such as "{7}"

    @property
    def id(self) -> str:
        """Such as "ledger/{7}@42.311". Outside receivers need a business id instead: an entry that is sent again gets another id."""
        return f"{self.journal}@{self.position}"


@dataclass(frozen=True)
class JournalProblem:
    """Why a consumer group does not advance in a journal."""

    name: str  # as in GroupEntry; it ends with "/" for a folder that belongs to no journal, and is "" for the whole group
    kind: str  # "failing" if the next entry is retried or slow; "trimmed" or "changed" if stopped; "invalid" for no journal, or a bad position
    reason: str
    error: Optional[Exception] = None  # the cause, if this worker has just met it

    @property
    def stopped(self) -> bool:
        """Whether the journal waits for "ringkv group skip", or for a restore of its missing entries."""
        return self.kind in ("trimmed", "changed")


@dataclass(frozen=True)
class ConsumerGroup:
    """The definition of a consumer group. Its names are full ones, even if the client has a prefix."""

    positions: str
    journals: str
    effects: Optional[Sequence[str]] = field(hash=False)  # None if they are unknown, and empty if the handler writes nothing
    id: str  # "" for a group of 0.9.0 that no newer worker has adopted
    state: str  # "starting", "active", "rolling_back" or "deleting"
    version: int  # of the key with the definition


@dataclass(frozen=True)
class TrimResult:
    """The result of Client.trim."""

    deleted: int  # the number of entries; with dry_run, those that would be deleted
    before: int  # the entries from this number on were kept
    held_by: Optional[str]  # the positions of the group that has lowered before, if one has
    future_stamp: Optional[datetime] = None  # that of entry before, if it lies in the future: only a trim with before passes that entry


@dataclass(frozen=True)
class DeleteJournalResult:
    """The result of Client.delete_journal. If the journal was gone already, deleted is False without a reason."""

    deleted: bool  # the counter, the entries and the positions are gone; with dry_run, they would be
    entries: int  # how many were deleted
    held_by: Optional[str] = None  # the positions of a group that has not handled the last entry
    active: bool = False  # an entry is not old enough, or the journal or a group has changed meanwhile
    future_entry: int = 0  # with active: an entry whose stamp lies in the future, or 0
    future_stamp: Optional[datetime] = None  # its stamp


@dataclass(frozen=True)
class UpdateAllStatus:
    """How far a change by Client.update_all is. Only on_progress gets the estimates left and time_left, and only if they are known."""

    changed: int  # So many records were changed since this call began.
    earlier: int  # Earlier calls with this progress key have changed so many.
    was_complete: bool  # The change was complete before this call, which has therefore done nothing.
    left: Optional[int] = None  # So many records are still to be passed to the function.
    time_left: Optional[float] = None  # seconds


def _version(item: Optional[Item]) -> int:
    return item.version if item else 0


@dataclass(frozen=True)
class IndexStatus:
    """An index with its state. name, prefix and fields are in the form that create_index takes."""

    name: str
    prefix: str
    fields: Sequence[str] = field(hash=False)
    bytes: int  # This is the size of one replica of its entries, before compression.
    building: Mapping[str, int] = field(hash=False)  # It maps each running node that lacks the index to its progress in percent.
    misfits: int  # So many records have a field that does not fit its type. The count stops at 1,000.

    @property
    def ready(self) -> bool:
        """Whether all running nodes have the index."""
        return not self.building


@dataclass(frozen=True)
class FieldTotal:
    """The total of one field in one group. If count is 0, as for a misspelled field, the other attributes are None."""

    count: int  # of the values that are not null
    sum: Optional[Decimal]  # It is exact. Only the types number and decimal have one.
    min: Any
    max: Any


@dataclass(frozen=True)
class TotalsGroup:
    """The records that have the same values in the fields of group_by.

    A value in by, min or max is a str, a bool, a Decimal, or a datetime in UTC that is cut to microseconds. A time outside the years 1 to
    9999 stays a str.
    """

    by: Tuple[Any, ...]  # one value for each field of group_by; None for the records that lack it
    count: int
    of: Tuple[FieldTotal, ...]  # one for each field of the argument of


# ----------------------------------------------------------------------------------------------------------------------- _journal_errors.py
# The exceptions that contain a position in a journal.


class TrimmedError(Error):
    """The next entry of a journal was deleted or has expired. To accept the loss, follow after Position(first - 1, 0)."""

    first = 0  # the first number that is left; if no entry is left, the number that the next one will get


class JournalChangedError(Error):
    """A restore or a writer has replaced entries that were already read.

    A restore, an import, a touch and a patch give an entry a new version. If it still stands for the same event, follow after
    Position(position.number, 0). Otherwise compare the journal with what the consumer has done, and choose a new position.
    """

    position: Position  # of the follower


# --------------------------------------------------------------------------------------------------------------------------------- _hook.py
# Reports each call to the hook of its client, for tracing and metrics.


Method = TypeVar("Method", bound=Callable[..., Any])


@dataclass
class Call:
    """One call of a method, as the hook of a Client sees it. The fields from attempts on are set when the call has ended."""

    op: str  # such as "get", "put", "transact", "txn" or "lock"; it contains no data of the program
    key: str  # the key, lock or prefix that the call names; "" if it names none, or several
    traceparent: str = ""  # for the hook to set: a W3C traceparent, which is sent with the requests of the call
    attempts: int = 0  # the most attempts for one request, or runs of a transaction's function: 1 if nothing was retried
    node: str = ""  # host:port of the last node tried
    outcome: str = ""  # "committed", "aborted" or "unknown" if a write was tried; "" otherwise
    error: Optional[BaseException] = None  # what the method raises; its text may contain keys
    batch_size: int = 0  # the number of keys of a get_many or put_many


# The call that the current thread is in. Methods that it uses do not reach the hook again.
_current: contextvars.ContextVar[Optional[Call]] = contextvars.ContextVar("ringkv call", default=None)


def _within(call: Optional[Call], fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    """Runs fn as a part of a call, or of none."""
    token = _current.set(call)
    try:
        return fn(*args, **kwargs)
    finally:
        _current.reset(token)


@contextlib.contextmanager
def _inside(call: Optional[Call]) -> Iterator[None]:
    """Runs a block as a part of a call, or of none. Unlike _within it suits coroutines, but it is slower."""
    token = _current.set(call)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # Python destroys a task of a closed loop outside that task's context
            _current.reset(token)


def _background(target: Callable[..., None]) -> Callable[..., None]:
    """The target of a thread whose calls do not reach the hook."""
    return lambda *args: _within(Call("background", ""), target, *args)


def _is_generator(fn: object) -> bool:
    return inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn)


def _outside(argument: Any) -> Any:
    """Wraps a function or a generator of the program, so that its calls reach the hook as calls of their own."""
    if inspect.isgenerator(argument) or isinstance(argument, (map, filter)):
        end = object()
        return iter(lambda: _within(None, next, argument, end), end)
    if not callable(argument) or _is_generator(argument) or inspect.iscoroutinefunction(argument):  # the method must see what to refuse
        return argument
    return functools.partial(_within, None, argument)


def _attempted(count: int, node: str = "") -> None:
    """Notes an attempt of the current call, if it has a hook."""
    call = _current.get()
    if call:
        call.attempts, call.node = max(call.attempts, count), node or call.node


def _batched(op: str, size: int) -> None:
    """Notes the number of keys of the current call, if it has a hook and is this operation."""
    call = _current.get()
    if call and call.op == op:
        call.batch_size = size


@contextlib.contextmanager
def _reported(hook: Callable[[Call], ContextManager[object]], call: Call) -> Iterator[None]:
    """Runs a block inside the hook. An error does not pass through the hook, so the hook cannot hide it, or record its text by accident."""
    with hook(call):
        try:
            yield
        except BaseException as e:
            call.error = e
            if isinstance(e, OutcomeUnknownError):
                call.outcome = "unknown"
            elif call.outcome and isinstance(e, Error) and not e._committed:  # any other exception says nothing about the write
                call.outcome = "aborted"
    if call.error is not None:
        raise call.error


@contextlib.contextmanager
def _reporting(hook: Optional[Callable[[Call], ContextManager[object]]], call: Call) -> Iterator[None]:
    """Runs a block as one call, which reaches the hook if there is one. It is for methods that cannot use _hooked."""
    with _reported(hook, call) if hook else contextlib.nullcontext(), _inside(call if hook else None):
        yield


def _hooked(op: str, key: str = "") -> Callable[[Method], Method]:
    """Makes a method reach the hook of its client. Every public method that sends requests needs it.

    key names the first parameter if that is the key. It is "self.NAME" for an attribute.
    """

    def decorate(method: Method) -> Method:
        @functools.wraps(method)
        def hooked(self: Any, /, *args: Any, **kwargs: Any) -> Any:
            hook = getattr(self, "_client", self)._hook  # self is a Client, or has one
            if hook is None or _current.get():
                return method(self, *args, **kwargs)
            if key.startswith("self."):
                name = getattr(self, key[5:])
            else:
                name = key and (args[0] if args else kwargs.get(key) or kwargs.get("key"))  # watch has both a prefix and a key
            call = Call(op, _text(name) if isinstance(name, bytes) else name if isinstance(name, str) else "")
            args, kwargs = tuple(map(_outside, args)), {k: _outside(v) for k, v in kwargs.items()}
            with _reported(hook, call):
                return _within(call, method, self, *args, **kwargs)

        return cast(Method, hooked)

    return decorate


# --------------------------------------------------------------------------------------------------------------------------------- _http.py
# Writes requests and reads responses in HTTP/1.1 (RFC 9112). http.client would double the CPU time of a call, and cannot read a watch.


_Headers = Dict[str, str]  # The names are in lower case. Of several fields with one name, the first counts.
_Receive = Callable[[], bytes]  # It returns the next bytes of a connection, and b"" at its end.

_LONGEST_HEAD = 1 << 17  # This is the limit in bytes for the head of a response, and for a line between its chunks.
_HEAD_END = re.compile(rb"\n\r?\n")
_STATUS_LINE = re.compile(r"HTTP/1\.([0-9]) +([1-9][0-9][0-9])(?:\s|$)")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})[ \t]*(?:;.*)?", re.DOTALL)


class _NotHTTP(OSError):
    """The other end has sent something that is no response."""

    def __init__(self, what: str, text: object) -> None:
        super().__init__(f"it does not speak HTTP: {what} is {text!r:.80}")


def _request_head(method: str, target: str, host: str, headers: Dict[str, str], body: Optional[bytes]) -> bytes:
    """Returns all of a request but its body. The target must be percent-encoded."""
    fields = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    if not len(headers) == fields.count("\n") == fields.count("\r"):
        raise ValueError("a header of the request contains a line break")
    if body is not None or method in ("POST", "PUT"):
        fields += f"Content-Length: {len(body or b'')}\r\n"
    return f"{method} {target} HTTP/1.1\r\nHost: {host}\r\nAccept-Encoding: identity\r\n{fields}\r\n".encode("latin-1")


def _read_response(receive: _Receive) -> Tuple[int, _Headers, bytes, bool]:
    """Returns the status, the headers and the body, and whether the connection can take another request. Its errors are OSErrors."""
    status, headers, body, reusable = _read_head(receive)
    if status in (204, 304):
        return status, headers, b"", reusable and not body
    if _is_chunked(headers):
        chunks = _Chunks()
        decoded = chunks.decode(body)
        while not chunks.ended:
            decoded += chunks.decode(_more(receive))
        return status, headers, bytes(decoded), reusable and not chunks.surplus
    text = headers.get("content-length")
    if text is None:
        return status, headers, b"".join([body, *iter(receive, b"")]), False
    if not (text.isascii() and text.isdigit() and len(text) < 19):
        raise _NotHTTP("the Content-Length", text)
    length, received = int(text), len(body)
    if received < length:
        pieces = [body]
        while received < length:
            pieces.append(_more(receive))
            received += len(pieces[-1])
        body = b"".join(pieces)
    return status, headers, body[:length], reusable and received == length


def _read_head(receive: _Receive) -> Tuple[int, _Headers, bytes, bool]:
    """Is _read_response, but returns only as much of the encoded body as has arrived. It skips interim responses."""
    data = _more(receive)
    while True:
        end = _HEAD_END.search(data)
        if end is None:
            if not b"HTTP/1.".startswith(data[:7]) or len(data) > _LONGEST_HEAD:  # Another protocol may never send an empty line.
                raise _NotHTTP("the first line", data)
            data += _more(receive)
            continue
        first, *lines = data[: end.start()].decode("latin-1").split("\n")
        data = data[end.end() :]
        status, reusable = _status_line(first)
        if status >= 200:
            break
    headers = dict(map(_header_line, reversed(lines)))
    return status, headers, data, reusable and ("connection" not in headers or "close" not in headers["connection"].lower())


@functools.lru_cache(maxsize=16)
def _status_line(line: str) -> Tuple[int, bool]:
    """Returns the status, and whether this version of HTTP keeps connections."""
    parts = _STATUS_LINE.match(line)
    if parts is None:
        raise _NotHTTP("the first line", line)
    return int(parts[2]), parts[1] != "0"


@functools.lru_cache(maxsize=128)  # Most lines of a response are those of the one before.
def _header_line(line: str) -> Tuple[str, str]:
    name, _, value = line.partition(":")
    return name.lower(), value.strip(" \t\r")


def _is_chunked(headers: _Headers) -> bool:
    """Returns whether the body is in chunks. It refuses any other transfer coding, because the result would be taken for a value."""
    coding = headers.get("transfer-encoding")
    if coding is not None and coding.lower() != "chunked":
        raise _NotHTTP("the Transfer-Encoding", coding)
    return coding is not None


def _more(receive: _Receive) -> bytes:
    data = receive()
    if not data:
        raise ConnectionError("the connection was closed before the end of the answer")
    return data


class _Chunks:
    """Decodes a body in chunks (RFC 9112, 7.1) that arrives in any pieces."""

    def __init__(self) -> None:
        self.ended = False
        self.surplus = False  # Bytes have arrived after the end.
        self._left = 0  # So many bytes of the current chunk are missing.
        self._line = b""  # This is the beginning of a line between two chunks.
        self._take_line = self._take_size

    def decode(self, piece: bytes) -> bytearray:
        """Returns the data in the next piece."""
        source, data = io.BytesIO(piece), bytearray()
        while source.tell() < len(piece) and not self.ended:
            if self._left:
                part = source.read(self._left)
                data += part
                self._left -= len(part)
                continue
            self._line += source.readline()
            if len(self._line) > _LONGEST_HEAD:
                raise _NotHTTP("the line between two chunks", self._line)
            if self._line.endswith(b"\n"):
                line, self._line = self._line.rstrip(b"\r\n"), b""
                self._take_line(line)
        self.surplus = source.tell() < len(piece)
        return data

    def _take_size(self, line: bytes) -> None:
        size = _CHUNK_SIZE.fullmatch(line)
        if size is None or int(size[1], 16) >= 1 << 62:
            raise _NotHTTP("the size of a chunk", line)
        self._left = int(size[1], 16)
        self._take_line = self._take_chunk_end if self._left else self._take_trailer

    def _take_chunk_end(self, line: bytes) -> None:
        if line:
            raise _NotHTTP("the end of a chunk", line)
        self._take_line = self._take_size

    def _take_trailer(self, line: bytes) -> None:
        self.ended = not line


# ------------------------------------------------------------------------------------------------------------------------------- _answer.py
# The answer to a request, and the ways in which another server can answer in place of a node of the cluster.


# The type of every problem document of a node begins with this.
_PROBLEM_TYPE = "https://github.com/ringkv/ringkv/"


def _redacted(text: str) -> str:
    """Removes access tokens from a text that goes into an error."""
    return re.sub("rkv-[A-Za-z0-9_-]{20,}", "rkv-REDACTED", text)


@dataclass
class _Answer:
    status: int
    headers: _Headers
    body: bytes
    node: str = ""  # host:port
    token: str = field(default="", repr=False)  # the access token of the request

    @property
    def replayed(self) -> bool:
        return self.headers.get("idempotency-replayed") == "true"

    def excerpt(self, size: int) -> bytes:
        """The first bytes of the body, for an error. Some gateways repeat the token that they refuse."""
        return _redacted(self.body.decode("latin-1"))[:size].encode("latin-1")

    def json(self, **options: Any) -> Any:
        """The decoded body. options are those of json.loads."""
        try:
            return json.loads(self.body, **options)
        except ValueError:
            raise _not_ours(self) from None

    def version(self) -> int:
        version = self.headers.get("etag", "").removeprefix("W/").strip('"')  # a proxy that compresses weakens it
        if not version.isdigit():
            raise _not_ours(self)
        return int(version)

    def retry_after(self) -> float:
        """The seconds until a retry, at most 10. Only proxies give a date."""
        text = self.headers.get("retry-after", "")
        if text.isdecimal():
            return min(float(text), 10.0)
        try:
            return min(max(email.utils.mktime_tz(date) - time.time(), 0.0), 10.0) if (date := email.utils.parsedate_tz(text)) else 0.0
        except (ValueError, OverflowError):
            return 0.0

    def fields(self) -> Dict[str, Any]:
        """The body if it is a JSON object, else {}."""
        try:
            fields = json.loads(self.body)
        except (ValueError, RecursionError):
            return {}
        return fields if isinstance(fields, dict) else {}

    def problem(self) -> Dict[str, Any]:
        """The problem document; {} if there is none. It goes by the type, because the errors of gateways have a code too."""
        fields = self.fields()
        return fields if str(fields.get("type")).startswith(_PROBLEM_TYPE) else {}


def _not_ours(answer: _Answer) -> Error:
    return InvalidRequestError(f"this is no answer of ringkv: {answer.excerpt(80)!r}. Use the --http address of a node")


class _WrongCluster(OSError):
    """An address leads to another cluster: loopback behind a tunnel, an IP address that was reused, or a node that has not joined."""

    def __init__(self) -> None:
        super().__init__("the node there belongs to another cluster")


class _NotRingkv(OSError):
    """Another program has answered: a web server on the same port, or a proxy that reaches no node."""

    def __init__(self, answer: _Answer) -> None:
        super().__init__(f"this is no answer of ringkv: status {answer.status}: {answer.excerpt(80)!r}")
        self.answer = answer


class _Unnamed(OSError):
    """A node has not said which cluster it belongs to: it is no member yet, or a proxy removes the header."""

    def __init__(self, status: int) -> None:
        super().__init__(f"it does not name its cluster: status {status}")
        self.status = status


# ------------------------------------------------------------------------------------------------------------------------------- _fields.py
# The fields of records, and the values with which indexes and filters compare them.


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


# -------------------------------------------------------------------------------------------------------------------------- _credentials.py
# The access token of a client, and the authorities that it trusts. Both may be replaced while the program runs.


class _TLS:
    """How to recognise the nodes of a secured cluster."""

    def __init__(self, ca: Optional[str]) -> None:
        self._ca = os.path.abspath(ca) if ca else ""  # the program may change its directory
        self._text = b""  # of the file when it was last read again
        self._read()

    def _read(self) -> None:
        try:
            context = ssl.create_default_context(cafile=self._ca or None)
        except ssl.SSLError as e:
            raise ValueError(f"{self._ca} has no certificates in PEM ({e}): write it with \"ringkv ca\"") from None
        certificates: List[Any] = context.get_ca_certs() if self._ca else []
        names = [value for c in certificates for part in c["subject"] for name, value in part if name == "commonName"]
        ours = bool(names) and all(name.startswith("ringkv HTTPS") for name in names)
        self.context, self.server = context, "ringkv.internal" if ours else ""  # the name in all certificates that nodes make

    def reread(self) -> bool:
        """Reads the file again, and returns whether it could be used. Otherwise it is being replaced, and the old authorities stay."""
        if not os.path.isfile(self._ca):  # a pipe would block
            return False
        try:
            with open(self._ca, "rb") as file:
                text = file.read()
            if text != self._text:  # a new context ends all kept connections
                self._read()
                self._text = text
        except (OSError, ValueError):
            return False
        return True

    def secure(self, sock: socket.socket, host: str) -> ssl.SSLSocket:
        """Does the handshake. After an error the socket is closed."""
        return self.context.wrap_socket(sock, server_hostname=self.server or host)


def _checked_token(text: str, source: str) -> str:
    """Returns an access token without the white space around it. An error names its source, and never the token."""
    if not isinstance(text, str):
        raise TypeError(f"{source} is of type {type(text).__name__}: pass a str")
    token = text.strip()
    if not re.fullmatch("[!-~]*", token):
        raise ValueError(f"{source} contains a character that is not allowed in a header")
    return token


def _principal(token: str) -> str:
    """Returns a text that is the same for two access tokens only if they share their idempotency keys."""
    match = re.fullmatch("rkv-.{43}-([0-9a-f]{16})", token)
    return match[1] if match else hashlib.sha256(token.encode()).hexdigest()[:16]  # the token's ID


class _Credentials:
    """The token and the authorities of a client. The defaults come from the environment."""

    def __init__(self, ca: Optional[str], token: Optional[str], token_file: Optional[str]) -> None:
        env = os.environ.get
        if token is None:
            self.file = token_file or env("RINGKV_TOKEN_FILE") or ""
            self.token = "" if self.file else _checked_token(env("RINGKV_TOKEN", ""), "RINGKV_TOKEN")
        else:
            self.file = token_file or ""
            self.token = _checked_token(token, "the token")
        if self.file:
            self.file = os.path.abspath(self.file)  # the program may change its directory
        if self.file and not self.token:
            self.token = self.read_token()
        ca = ca or env("RINGKV_CA")
        self.tls = _TLS(ca) if ca or self.token else None

    def read_token(self) -> str:
        try:
            with open(self.file, "rb") as file:
                raw = file.read(65537)
        except OSError as e:
            e.filename = _redacted(self.file)  # the token itself may have been given in place of its file
            raise
        if len(raw) > 65536:
            raise ValueError(f"the token file {self.file} is larger than 65536 bytes")
        text = raw.decode("utf-16" if raw[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")  # as Windows saves it
        token = "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("#")).strip()
        if not token:
            raise ValueError(f"the token file {self.file} is empty")
        return _checked_token(token, f"the token file {self.file}")

    def replaced(self, sent: str, status: int) -> bool:
        """Takes the status of an answer to a request with the token sent. Returns whether that was refused, and there is another.

        Nodes refuse with 429 once an address has sent many wrong tokens.
        """
        if status not in (401, 403, 429) or not os.path.isfile(self.file):  # a pipe would block
            return False
        if self.tls:
            self.tls.reread()  # tokens are revoked after a secret has leaked: its authority must go too
        try:
            self.token = token = self.read_token()
        except (OSError, ValueError):  # it is being replaced; the error of the request says enough
            token = self.token
        return token != sent


# ---------------------------------------------------------------------------------------------------------------------------- _deadlines.py
# The time limits that several modules share, and how a call divides its time among its attempts.


_CONNECT = 2.0  # seconds for a connection, and for an answer to a health check
_SILENCE = 3.0  # after this, a read asks the next node, and a write checks that its node is alive
_WRITE = 15.0  # a node answers a write within 10 s
_TOTAL = 63.0  # a node computes a total for up to a minute, and _reserve keeps the rest for its answer
_GLANCE = 0.2  # how often a wait for a lock, and consume, check whether they must stop
_PARTING = 2.0  # the time limit of cleanup: deleting an ephemeral key, releasing a lock, or leaving a group


def _share(deadline: float, parts: int, most: float) -> float:
    """A part of the time until the deadline, so that some remains to ask another node. With less than 0.5 s, distant ones would fail."""
    left = deadline - time.monotonic()
    return max(0.001, min(most, left, max(0.5, left / parts)))


def _reserve(limit: float) -> float:
    """The end of a call's time that is kept for the answer of a write. An answer after the deadline leaves the outcome unknown."""
    return min(limit / 5, 3.0)


class _Interruption:
    """Ends the time of a call early, from another thread. The call finishes the attempt that is under way, and begins no other."""

    def __init__(self) -> None:
        self.event = threading.Event()
        self.reason = ""

    def set(self, reason: str) -> None:
        self.reason = reason
        self.event.set()


# A thread of an AsyncClient sets this for each call that it runs.
_interruption: contextvars.ContextVar[Optional[_Interruption]] = contextvars.ContextVar("ringkv interruption", default=None)


# --------------------------------------------------------------------------------------------------------------------------- _connection.py
# The HTTP connections to one node.


_PIECE = 1 << 16  # A connection receives up to so many bytes at a time, and sends a body up to that size together with its head.


class _Connection:
    """A kept connection to one node."""

    def __init__(self, host: str, port: int, tls: Optional[_TLS]) -> None:
        self.sock: Optional[socket.socket] = None  # It is None before connect and after close.
        self.host, self.port, self._tls = host, port, tls
        self.process = os.getpid()
        self.used = 0.0  # when the last answer came
        self.cluster = ""  # that the other end has named to verify
        self.headerless = False  # the node omits Ringkv-Cluster: it is no member yet, or a proxy removes it
        name = f"[{host.partition('%')[0]}]" if ":" in host else host if host.isascii() else host.encode("idna").decode()
        self.authority = name if port == (443 if tls else 80) else f"{name}:{port}"  # This is the header Host.

    def connect(self, timeout: float) -> socket.socket:
        try:
            return self._dial(timeout)
        except ssl.SSLCertVerificationError:
            if not (self._tls and self._tls.reread()):
                raise
        return self._dial(timeout)

    def _dial(self, timeout: float) -> socket.socket:
        self.sock = socket.create_connection((self.host, self.port), timeout)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls:
            self.sock = self._tls.secure(self.sock, self.host)
        return self.sock

    def close(self) -> None:
        sock, self.sock = self.sock, None
        if sock:
            sock.close()

    __del__ = close

    def usable(self) -> bool:
        """Whether the node has kept it open. A child process must not use the connections of its parent."""
        if self.sock is None or self.process != os.getpid() or time.monotonic() - self.used > 60:
            return False
        if self._tls and isinstance(self.sock, ssl.SSLSocket) and self.sock.context is not self._tls.context:
            return False  # its authority may have leaked, so it must not get the next token
        self.sock.settimeout(0)
        try:
            socket.socket.recv(self.sock, 1, socket.MSG_PEEK)
            return False  # the end of the stream, the close_notify of TLS, or an answer that nobody has asked for
        except (BlockingIOError, ssl.SSLWantReadError):
            return True
        except OSError:
            return False

    def ping(self, timeout: float) -> None:
        """Raises an OSError if the node does not answer in time. A frozen one still accepts connections."""
        self._get("/healthz", {}, timeout)

    def identify(self, headers: Dict[str, str], timeout: float) -> Tuple[str, int]:
        """Returns the cluster of the node at the other end, "" if it does not tell, and the status of that answer.

        Raises an OSError unless a node answers. The last path is for a proxy that forwards only requests for keys.
        """
        for target in ("/healthz", "/v1/cluster", "/v1/kv/"):
            answer = self._get(target, headers, timeout)
            found, fields = answer.headers.get("ringkv-cluster"), answer.fields()
            self.headerless, self.used = found is None, time.monotonic()
            if found or "cluster_id" in fields or answer.problem():
                return str(found or fields.get("cluster_id", "")), answer.status
        raise _NotRingkv(answer)

    def verify(self, cluster: str, headers: Dict[str, str], timeout: float) -> None:
        """Raises an OSError unless a node of this cluster answers. A proxy may remove the header by which a request names one."""
        found, status = self.identify(headers, timeout)
        if not found:
            raise _Unnamed(status)
        if found != cluster:
            raise _WrongCluster()
        self.cluster = cluster

    def _get(self, target: str, headers: Dict[str, str], timeout: float) -> _Answer:
        sock = self.sock or self.connect(timeout)
        sock.settimeout(timeout)
        sock.sendall(_request_head("GET", target, self.authority, headers, None))
        status, fields, body, reusable = _read_response(lambda: sock.recv(_PIECE))
        if not reusable:  # a proxy closes it
            self.close()
            self.connect(timeout)
        return _Answer(status, fields, body)


class _Node:
    """One node, with its idle connections. All threads may use it: each step is atomic."""

    def __init__(self, name: str, tls: Optional[_TLS]) -> None:
        if not isinstance(name, str):
            raise TypeError("nodes are arguments of their own: Client(*nodes)")
        scheme = "https" if tls else "http"
        url = urllib.parse.urlsplit(name if "://" in name else f"{scheme}://{name}")
        if not url.hostname or not url.port or url.path.strip("/") or url.query or url.username:
            raise ValueError(f"node {name!r}: want host:port")
        if url.scheme == "https" and not tls:
            raise ValueError(f"node {name!r}: https needs ca or a token: pass ca and token_file, or set RINGKV_CA and RINGKV_TOKEN_FILE")
        if url.scheme != scheme:
            raise ValueError(f"node {name!r}: want {scheme}://, because there is {'a' if tls else 'no'} ca or token")
        self.host, self.port, self._tls = url.hostname, url.port, tls
        self.address = url.netloc
        self.cluster = ""  # the id of the cluster that the address must lead to; "" if the program has named the address
        self.idle: List[_Connection] = []
        self.accepted = False  # it has led to the client's cluster at some time
        self.failures = 0  # in a row
        self.heard = 0.0  # when it last answered
        self.retry_at = 0.0  # until then, others are asked first
        self.bulk_at = -math.inf  # It was last chosen for bulk work then.
        self.other_clients_at = -math.inf  # This is the time of its last response to bulk work, if that has reported other clients.

    def unspecified(self) -> bool:
        """Whether the address says only that the node listens everywhere."""
        try:
            return ipaddress.ip_address(self.host).is_unspecified
        except ValueError:
            return False

    def belongs_to(self, cluster: str) -> None:
        """Notes that a cluster has named this address. Failures in another cluster do not count."""
        if cluster != self.cluster:
            self.cluster = cluster
            self.answered()

    def new(self) -> _Connection:
        return _Connection(self.host, self.port, self._tls)

    def connect(self, deadline: float, headers: Dict[str, str], follow: Callable[[_Node, str, float], None]) -> _Connection:
        """Returns a connection for requests with these headers. A node of the client's cluster has answered on it.

        If the headers name no cluster, follow gets the one at the other end of a new connection, and raises if that is a wrong one.
        """
        cluster = headers.get("Ringkv-Cluster", "")
        while self.idle:
            try:
                connection = self.idle.pop()
            except IndexError:
                break
            if connection.cluster == cluster and connection.usable():
                return connection
            connection.close()
        connection = self.new()
        timeout = _share(deadline, 4, _CONNECT)
        try:
            if cluster:
                connection.verify(cluster, headers, timeout)
            else:
                follow(self, connection.identify(headers, timeout)[0], deadline)
        except OSError:
            connection.close()
            raise
        return connection

    def keep(self, connection: _Connection) -> None:
        connection.used = time.monotonic()
        self.idle.append(connection)

    def answered(self) -> None:
        self.failures, self.retry_at, self.heard = 0, 0.0, time.monotonic()

    def check(self, silence: float) -> None:
        """Raises an OSError if the node is frozen. An answer to another thread is proof enough: in a crowd, health checks time out."""
        began = time.monotonic()
        try:
            if began - self.heard >= silence:
                self.new().ping(min(_CONNECT, silence))
        except OSError:
            if self.heard < began:
                raise

    def failed(self, cause: Optional[Exception] = None) -> None:
        """Notes that the node did not answer: others are asked first, for a time that grows. It grows faster if asking costs a timeout."""
        self.failures += 5 if isinstance(cause, socket.timeout) else 1
        self.retry_at = time.monotonic() + min(0.25 * 2 ** min(self.failures, 7), 30.0)
        self.close()

    def close(self) -> None:
        while self.idle:
            try:
                self.idle.pop().close()
            except IndexError:
                return


def _shut_down(sock: socket.socket) -> None:
    """Ends a connection for all threads and processes that have it."""
    try:
        socket.socket.shutdown(sock, socket.SHUT_RDWR)
    except OSError:
        pass  # it has ended already


# ------------------------------------------------------------------------------------------------------------------------------ _request.py
# A request, and one exchange of it with a node.


class _GivenUp(Exception):
    """Another thread has ended a wait for a lock."""


class _NewToken(Exception):
    """A wait for a lock has ended with an access token that has been replaced: ask again for the time that is left."""


@dataclass
class _Request:
    op: str  # for error texts
    method: str
    target: str
    body: Optional[bytes] = None
    headers: Dict[str, str] = field(default_factory=dict)
    write: bool = False
    repeat: bool = True  # a second copy has no effect, so it may be sent although the first one may have arrived
    wait: float = 0  # how long the node may take in addition
    absent: str = ""  # the code of a problem that is a result, too
    exchange: Optional[Callable[[_Connection, _Node, _Request, Dict[str, str], float], _Answer]] = None
    idempotency_key: str = ""  # as the caller names it
    key: str = ""  # of a PUT, as the caller names it
    batch: bool = False
    timed: bool = False  # each attempt tells the node how much time is left
    reserve: float = 0.0  # see _reserve: that of the run_transaction which it commits
    slow: bool = False  # a read that may take as long as a write
    total: bool = False  # a slow read that may take a minute
    stop: Optional[threading.Event] = None  # of a wait for a lock: raises _GivenUp once it is set
    meanwhile: Optional[Callable[[_Node], None]] = None  # is called with the node that lets the request wait, again and again

    @property
    def longest_attempt(self) -> float:
        """The time limit of one attempt of a write, or of a slow read."""
        return _TOTAL if self.total else _WRITE


class _Guarded:
    """Uses a socket for one request. It waits until the limit, but only while the node answers health checks.

    A read is not worth that check: it ends after the first silence, and another node is asked.
    """

    def __init__(self, sock: socket.socket, node: _Node, request: _Request, deadline: float) -> None:
        self._sock, self._node, self._request = sock, node, request
        # A silence and a check leave half of the time for another node.
        parts = 4 if (request.write or request.timed) and request.repeat else 2
        self._silence = _share(deadline, parts, _SILENCE)
        longest = request.longest_attempt if request.write or request.slow else self._silence
        self._limit = min(deadline, time.monotonic() + longest + request.wait)

    def sendall(self, data: bytes) -> None:
        try:
            if self._sock.gettimeout() != 0:
                self._sock.settimeout(0)
            sent = self._sock.send(data)  # Most requests fit at once. Without a timeout, that saves two system calls.
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            sent = 0
        rest = memoryview(data)[sent:]
        while rest:
            rest = rest[self._wait_for(self._sock.send, rest) :]

    def receive(self) -> bytes:
        data = self._wait_for(self._sock.recv, _PIECE)
        self._limit = max(self._limit, time.monotonic() + self._silence)  # a long answer may take its time while it flows
        return data

    def _wait_for(self, transfer: Callable[[Any], T], argument: Any) -> T:
        request, now = self._request, time.monotonic()
        check = now + self._silence
        while True:
            self._sock.settimeout(max(0.001, min(check - now, self._limit - now, _GLANCE if request.stop else _SILENCE)))
            try:
                return transfer(argument)
            except socket.timeout:
                if time.monotonic() >= self._limit:
                    raise
            if request.stop and request.stop.is_set():
                _shut_down(self._sock)  # a forked process may have a copy of the socket
                raise _GivenUp()
            if time.monotonic() >= check:
                self._node.check(self._silence)
                check = time.monotonic() + self._silence
                if request.meanwhile:
                    request.meanwhile(self._node)
            now = time.monotonic()


def _exchange(
    connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float
) -> _Answer:
    """Sends a request and reads the answer. Raises an OSError if none comes in time."""
    assert connection.sock
    sock, broken = _Guarded(connection.sock, node, request, deadline), False
    head, body = _request_head(request.method, request.target, connection.authority, headers, request.body), request.body or b""
    try:
        if len(body) <= _PIECE:
            sock.sendall(head + body)
        else:
            sock.sendall(head)
            sock.sendall(body)
    except (ConnectionError, ssl.SSLEOFError):  # the node may have answered before it closed, as a stopping one does
        broken = True
    status, fields, body, reusable = _read_response(sock.receive)
    answer = _Answer(status, fields, body)
    if answer.status == 202 and request.stop:  # heartbeats, and then the lock, or a problem with the status
        try:
            answer.status = json.loads(answer.body).get("status", 201)
        except ValueError:
            raise ConnectionError("the wait for the lock was cut") from None
    if broken or not reusable:
        connection.close()
    else:
        node.keep(connection)
    return answer


# ------------------------------------------------------------------------------------------------------------------------------ _cluster.py
# Discovery: which cluster a client belongs to, which nodes that has, and which of them to ask next.


# Used if neither Client() nor RINGKV_NODES names a node: the addresses of "ringkv serve" and "ringkv dev".
_DEFAULT_NODES = ("127.0.0.1:8080", "127.0.0.1:8081", "127.0.0.1:8082", "127.0.0.1:8083")
_PLACING_LEVEL = 18  # From this feature level on, an idempotency key may have a place.
_LEARN = 30.0  # how often to ask for the members of the cluster
_BULK_SHUNS = 60.0  # Bulk work avoids a failed node for so many further seconds, because a firewall may hide it for ever.


class _Cluster:
    """The nodes that the program has named, and those that the client has learned from them. All threads may use it."""

    def __init__(self, addresses: Sequence[str], credentials: _Credentials, direct: bool, name: str) -> None:
        self.credentials = credentials
        self._direct = direct
        self._name = name  # The client sends this name with each request.
        addresses = addresses or [n.strip() for n in os.environ.get("RINGKV_NODES", "").split(",") if n.strip()] or _DEFAULT_NODES
        self.known = {node.address: node for node in (_Node(address, credentials.tls) for address in addresses)}
        self._in_order = list(self.known.values())  # until the cluster is known, so that all clients choose the same one
        self.named = self._in_order[:]
        if not direct:
            random.shuffle(self.named)  # clients spread over the nodes
        self.nodes = self.named
        self.id = ""  # It stays "" until a node has named its cluster.
        self._placing: Optional[str] = None  # This is the id of the last cluster that was seen with _PLACING_LEVEL.
        self.met = False  # a node has answered
        self._follower: Optional[threading.Thread] = None  # the last one of _follow_aside
        self._learn_at = 0.0
        self._relearn = False  # an address has led to another cluster: ask the next named node that answers

    def close(self) -> None:
        """Closes the idle connections."""
        for node in list(self.known.values()):
            node.close()

    def headers(self, node: _Node, token: str) -> Dict[str, str]:
        """The headers of every request to a node."""
        headers = {"Ringkv-Cluster": node.cluster} if node.cluster else {}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if self._name:
            headers["Ringkv-Client"] = self._name
        return headers

    def choose(self, tried: Set[_Node], bulk: bool = False) -> _Node:
        """The next node for a request: one that has answered last time, if possible.

        Bulk work takes the nodes in turn, because each reports only its own other clients.
        """
        known = self.nodes if self.id else self._in_order
        if not tried and not bulk and not known[0].retry_at:
            return known[0]
        nodes = [n for n in known if n not in tried]
        if not nodes:
            tried.clear()
            nodes = known
        now = time.monotonic()
        if bulk and self.id and not self._direct:
            if usable := [n for n in nodes if not n.failures or now > n.retry_at + _BULK_SHUNS]:
                node = min(usable, key=lambda n: n.bulk_at)
                node.bulk_at = now
                return node
        return min(nodes, key=lambda n: max(n.retry_at - now, 0.0))

    def check(self, node: _Node, answer: _Answer, headerless: bool, deadline: float) -> None:
        """Raises an OSError unless an answer counts. Behind a proxy, one connection may lead to several servers."""
        found = answer.headers.get("ringkv-cluster", "")
        if not found and not headerless and answer.status < 400:  # a proxy's own page, such as one to log in
            raise _NotRingkv(answer)
        self.follow(node, found, deadline)
        if found and found != self._placing:
            level = answer.headers.get("ringkv-level", "")
            if level.isascii() and level.isdigit() and len(level) < 10 and int(level) >= _PLACING_LEVEL:
                self._placing = found

    def is_placing(self) -> bool:
        """Returns whether all nodes know the places of idempotency keys. The level of a cluster never falls."""
        return self._placing == self.id

    def follow(self, node: _Node, found: str, deadline: float) -> None:
        """Takes the cluster that a node has named. The first one becomes the client's.

        Another one replaces it only if the client's own no longer answers, as after a restore into new nodes. Otherwise a
        _WrongCluster is raised.
        """
        if not found or node.cluster:  # learned addresses are verified, and refuse requests for another cluster
            return
        own = self.id
        if own and found != own and self._still_answers(own, node, deadline):
            if time.monotonic() >= deadline and not (self._follower and self._follower.is_alive()):
                follower = threading.Thread(target=self._follow_aside, args=(node, found), name="ringkv cluster", daemon=True)
                follower.start()
                self._follower = follower
            raise _WrongCluster()
        if own != self.id:  # another thread has chosen meanwhile
            return self.follow(node, found, deadline)
        if found != own:
            self.nodes, self.id, self._relearn = self.named, found, True
        if own and found != own:
            for other in self.named:
                other.close()  # its connections lead to the old cluster
        node.accepted = True

    def _follow_aside(self, node: _Node, found: str) -> None:
        """Is follow without a deadline. One silent address may outlast every call of a program."""
        try:
            self.follow(node, found, float("inf"))
        except _WrongCluster:
            return
        node.answered()

    def _still_answers(self, own: str, stray: _Node, deadline: float) -> bool:
        """Whether a named node other than stray answers for the cluster own; also True if there is no time to find out.

        If stray has never led there, nothing was rebuilt behind it, so learned nodes count too: a restart of the named nodes must
        not move the client to another cluster.
        """
        for node in sorted(self.nodes, key=lambda n: n.failures):
            if node is stray or node.cluster and (stray.accepted or node.failures):
                continue
            timeout = min(_CONNECT, deadline - time.monotonic())
            if timeout <= 0:
                return True
            connection = node.new()
            try:
                if connection.identify(self.headers(node, self.credentials.token), timeout)[0] == own:
                    return True
            except OSError as e:
                node.failed(e)
            finally:
                connection.close()
        return time.monotonic() >= deadline

    def drop(self, node: _Node) -> None:
        """Gives up a learned address that leads to another cluster."""
        self.nodes = [n for n in self.nodes if n is not node]
        self._relearn = True

    def learn_aside(self, node: _Node) -> None:
        """Is learn during a watch or a wait for a lock at node, which it does not delay. A program may make no other call for days."""
        if not self._direct and time.monotonic() >= self._learn_at:
            self._learn_at = time.monotonic() + _LEARN
            with contextlib.suppress(RuntimeError):  # the process may have no further thread, and a watch must not lose its event for that
                threading.Thread(target=self._ask_for_members, args=(node,), name="ringkv members", daemon=True).start()

    def learn(self, node: _Node) -> None:
        """Asks node, which has just answered, for the others from time to time. They are used when none of the named ones answers."""
        if self._direct:
            return
        now = time.monotonic()
        if not node.cluster and self._relearn:
            self._relearn = False
        elif now < self._learn_at:
            return
        self._learn_at = now + _LEARN
        self._ask_for_members(node)

    def _ask_for_members(self, node: _Node) -> None:
        if node.cluster not in ("", self.id):
            return
        now = time.monotonic()
        request, headers = _Request("cluster", "GET", "/v1/cluster"), self.headers(node, self.credentials.token)
        try:
            answer = _exchange(node.connect(now + _CONNECT, headers, self.follow), node, request, headers, now + _CONNECT)
            if answer.status != 200:
                return
            described = answer.json()
            cluster = described["cluster_id"]
            self.follow(node, cluster, now + 2 * _CONNECT)
            found = [_Node(m["http"], self.credentials.tls) for m in described["nodes"] if m["state"] != "left"]
        except (OSError, ValueError, KeyError, TypeError):
            return  # the next call works without, and a later one asks again
        others = [self.known.setdefault(n.address, n) for n in found if not n.unspecified()]
        others = [n for n in others if n not in self.named]
        for other in others:
            other.belongs_to(cluster)
        if cluster == self.id:
            self.nodes = self.named + others


# ---------------------------------------------------------------------------------------------------------------------------- _protocols.py
# What the parts of the client need from Client, which imports them all.
#
# A part that needs more extends one of these protocols in its own module. Client inherits from none: the type checker compares them.


class _Requester(Protocol):
    """Sends requests for the keys with one prefix."""

    _prefix: bytes  # Nodes know each key and lock with this prefix, and the program names them without it.
    _timeout: float  # This is the time limit of a call that is given none, in seconds.
    _exactly_once: bool
    _cluster: _Cluster
    _hook: Optional[Callable[[Call], ContextManager[object]]]

    def _limit(self, timeout: Optional[Seconds]) -> float:
        """Returns the seconds that a call with this timeout may take."""

    def _send(self, request: _Request, timeout: Optional[Seconds]) -> _Answer:
        """Sends a request with all its retries. It raises an Error unless the answer is a result."""


class _Reader(_Requester, Protocol):
    """Reads keys too. Client documents the methods."""

    def get(self, key: Data, *, timeout: Optional[Seconds] = None) -> Optional[Item]: ...

    def list(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", limit: Optional[int] = None, keys_only: bool = False,
        reverse: bool = False, delimiter: Data = "", timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]: ...

    def _snapshot(self, keys: Sequence[Data], timeout: Optional[Seconds]) -> List[Optional[Item]]: ...


# ------------------------------------------------------------------------------------------------------------------------------ _filters.py
# The filters of totals, listings and queries, and the requests that carry them.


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


# ------------------------------------------------------------------------------------------------------------------------------- _tenure.py
# Decides whether a lock or an ephemeral key still has an owner. DESIGN.md has the reasons for its rules.


_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_COLLECTOR_REST = 50  # After a garbage collection, the next one waits for so many times its duration.


def _running_loop() -> Optional[asyncio.AbstractEventLoop]:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _stack(frame: Optional[FrameType]) -> Iterator[FrameType]:
    """Yields a frame, and then those of the calls that have led to it."""
    while frame:
        yield frame
        frame = frame.f_back


def _is_entering(frame: Optional[FrameType]) -> bool:
    return frame is not None and frame.f_code.co_name in ("__enter__", "__aenter__")


def _calling_generator() -> Optional[FrameType]:
    """Returns the frame of the program's function that is calling the client, if that function is a generator.

    It looks through context managers, including generators that contextlib has turned into one, to the function with the with statement.
    """
    skipped = (__name__.partition("._")[0], "contextlib")
    for frame in _stack(sys._getframe()):
        is_generator = frame.f_code.co_flags & _GENERATOR
        module = str(frame.f_globals.get("__name__")).partition("._")[0]
        if module not in skipped and not _is_entering(frame.f_back if is_generator else frame):
            return frame if is_generator else None
    return None


def _is_running_in(innermost: FrameType, frame_id: int) -> bool:
    """Whether the thread with this innermost frame is running the generator that has the other frame."""
    return any(id(frame) == frame_id for frame in _stack(innermost))


def _is_awaiting_in(task: asyncio.Task[Any], frame_id: int) -> bool:
    """Whether a task is suspended inside the asynchronous generator that has this frame."""
    awaited: Any = task.get_coro()
    while awaited is not None:
        if inspect.iscoroutine(awaited):
            awaited = awaited.cr_await
        elif not inspect.isasyncgen(awaited):  # the result of __anext__ has no attribute for its generator
            awaited = next(filter(inspect.isasyncgen, gc.get_referents(awaited)), None)
        elif id(awaited.ag_frame) == frame_id:
            return True
        else:
            awaited = awaited.ag_await
    return False


class _Collector:
    """Runs Python's garbage collector on request. An idle process may never run it by itself."""

    def __init__(self) -> None:
        self._thread: Optional[threading.Thread] = None
        self._rests_until = 0.0

    def request(self) -> None:
        """Returns at once, because the finalizers of the program may block, and must not delay a renewal."""
        if self._thread and self._thread.is_alive():
            return
        self._thread = thread = threading.Thread(target=self._collect, name="ringkv collector", daemon=True)
        with contextlib.suppress(RuntimeError):  # the process may have no further thread
            thread.start()

    def _collect(self) -> None:
        time.sleep(max(0.0, self._rests_until - time.monotonic()))
        began = time.thread_time()
        gc.collect()
        self._rests_until = time.monotonic() + _COLLECTOR_REST * (time.thread_time() - began)


_collector = _Collector()


class _ThreadMark:
    """Only the local storage of one thread refers to it, so it is freed when that thread ends. That holds for gevent's greenlets too."""


_thread_marks = threading.local()


class _TaskFate:
    """What has become of a task. It keeps neither the task nor its loop alive, because they may refer to the lock."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self.finished = False
        self.failed = False  # It was canceled, or has raised an exception.
        self._task = weakref.ref(task)
        self._loop = weakref.ref(task.get_loop())
        task.add_done_callback(self._note)

    def _note(self, task: asyncio.Task[Any]) -> None:
        self.finished = True
        self.failed = task.cancelled() or bool(task.get_stack(limit=1))  # task.exception() would keep asyncio from logging it

    def is_running(self) -> bool:
        task = self._task()
        return task is not None and not task.done()

    def is_loop_closed(self) -> bool:
        loop = self._loop()
        return loop is None or loop.is_closed()

    def unfinished_tasks(self) -> Set[asyncio.Task[Any]]:
        """Returns those of its loop."""
        loop = self._loop()
        return asyncio.all_tasks(loop) if loop else set()

    def has_loop_left_tasks(self) -> bool:
        """Whether its closed loop has unfinished tasks. This task may have been only a helper of one of them."""
        was_collected = self._task() is None and not self.finished
        return was_collected or bool(self.unfinished_tasks())


# A task gets one callback, however many locks it takes.
_task_fates: weakref.WeakKeyDictionary[asyncio.Task[Any], _TaskFate] = weakref.WeakKeyDictionary()


def _current_fate() -> Optional[_TaskFate]:
    task = asyncio.current_task() if _running_loop() else None
    if task is None:
        return None
    return _task_fates.get(task) or _task_fates.setdefault(task, _TaskFate(task))


class _Tenure:
    """The claim of a program on one lock or ephemeral key. The thread or task that acquires it calls the constructor.

    handle is the object through which the program would release it. None stands for the client, whose close deletes its ephemeral keys.
    in_block says that a with statement acquires it.
    """

    def __init__(self, what: str, handle: Optional[object], *, in_block: bool) -> None:
        self._what = what
        self._handle = None if handle is None else weakref.ref(handle)
        self._thread = weakref.ref(vars(_thread_marks).setdefault("mark", _ThreadMark()))
        self._task = _current_fate()
        generator = _calling_generator()
        self._in_generator = generator is not None
        # These two describe the generator whose with statement holds the lock. A reference to its frame could keep it alive.
        self._block_id = id(generator) if generator and in_block else 0
        self._needs_loop = bool(generator and in_block and generator.f_code.co_flags & inspect.CO_ASYNC_GENERATOR)
        self._renewals_unattended = 0  # This counts the renewals since the thread or task has ended.

    def note_use(self) -> None:
        """Passes the claim of a generator on to the task that is running that generator now."""
        if self._block_id and _is_running_in(sys._getframe(), self._block_id):
            self._task = _current_fate()

    def why_ended(self) -> str:
        """Returns why the owner is gone, or "" if the renewals must go on. The thread that renews calls this before each renewal."""
        task = self._task
        if task and task.is_loop_closed() and (self._needs_loop or task.has_loop_left_tasks()):
            return "the event loop of its owner was closed"
        if task and task.failed and self._block_id:
            if not self._is_generator_in_use(task):
                return "the task that ran its generator was canceled or has failed"
            self._block_id = 0  # another task or a thread has taken the generator over
        if self._handle and self._handle() is None and not self._is_attended():
            why = "the thread or task that acquired it has ended, and the program no longer refers to it"
            logging.getLogger("ringkv").warning("%s: it will expire, because %s", self._what, why)
            return why
        return ""

    def note_renewal(self) -> None:
        """Asks for a garbage collection if the owner may be garbage: for a generator always, and otherwise at doubling intervals."""
        if self._in_generator:
            _collector.request()
        elif self._handle and not (self._is_attended() and self._thread()):
            self._renewals_unattended += 1
            if bin(self._renewals_unattended).count("1") == 1:
                _collector.request()

    def _is_generator_in_use(self, task: _TaskFate) -> bool:
        """Whether a thread is running the generator, or a task of the same loop is suspended inside it."""
        if any(_is_running_in(frame, self._block_id) for frame in sys._current_frames().values()):
            return True
        return any(_is_awaiting_in(other, self._block_id) for other in task.unfinished_tasks())

    def _is_attended(self) -> bool:
        """Whether the task that acquired it is still running, or the thread if it was no task."""
        task = self._task
        return task.is_running() if task else self._thread() is not None


# --------------------------------------------------------------------------------------------------------------------------------- _lock.py
# Distributed locks.


_MAX_WAIT = 600.0  # the longest wait for a lock that a node accepts


class _LockClient(_Requester, Protocol):
    _waits: Set[Lock]  # Closing the client ends the waits for these locks.


class _Grant:
    """One acquisition of a lock. The thread that renews it refers only to this, so that Python can free a Lock that the program drops."""

    def __init__(self, client: _Requester, name: Data, ttl: float, token: int = 0, sent: float = 0.0) -> None:
        self._client, self._name, self._ttl = client, name, ttl
        self._target = f"{_path('/v1/locks/', client._prefix, name)}?token={token}"
        self.expiry = self._until(sent)  # when others may have it, on this process's clock
        self.why = "it could not be renewed in time"  # check gives this reason once the lock is lost.
        self.abandoned = False  # Its owner is gone, and has not called release since.
        self.lost, self.done, self.released = threading.Event(), threading.Event(), threading.Event()

    def lose(self) -> None:
        self.lost.set()
        self.done.set()

    def _until(self, sent: float) -> float:
        """When others may have a lock whose ttl was started by a request of that time. 5 % are for differences of clocks."""
        return sent + 0.95 * self._ttl

    def renew(self, timeout: Optional[float]) -> None:
        sent = time.monotonic()
        self.send("renew lock", "PUT", timeout)
        self.expiry = self._until(sent)

    def keep(self, tenure: _Tenure) -> None:
        """Renews the lock until it is released or lost, or its owner is gone."""
        pause = self._ttl / 3
        while not self.released.wait(max(0.0, min(pause, self.expiry - time.monotonic()))):
            if why := tenure.why_ended():
                self.why = f"it is no longer renewed, because {why}"
                self.abandoned = True
                self.lose()
                return
            left = self.expiry - time.monotonic()
            try:
                if left > 0:
                    self.renew(left)
                    tenure.note_renewal()
                pause = self._ttl / 3
            except LockLostError:
                left = 0
            except Error:
                pause = self._ttl / 20
            if left <= 0 or self.lost.is_set():  # check may have been faster, after the process was suspended
                self.lose()
                return

    def send(self, op: str, method: str, timeout: Optional[float]) -> None:
        body, headers = (b"{}", {"Content-Type": "application/json"}) if method == "PUT" else (None, {})
        self._client._send(_Request(_quoted(op, self._name), method, self._target, body, headers, True), timeout)


class Lock:
    """A lock that one process at a time holds, in the whole cluster. It is not re-entrant.

    with kv.lock("nightly") as lock:
        for page in pages:
            lock.check()  # raises a LockLostError once somebody else may have the lock
            kv.txn().if_lock(lock).put("report/" + page, make(page)).commit()

    A process that was suspended can lose the lock without knowing. if_lock makes its writes fail then. Send lock.token to
    other systems: later holders have larger ones.

    The client renews the lock while the thread or task that acquired it runs, or the program still refers to this object. After that, the
    lock expires.

    A forked process does not hold the lock of its parent: there lost is set, check raises, and release does nothing. It may
    acquire the lock for itself.
    """

    name: Data
    token: int  # the fencing token; 0 before acquire

    def __init__(
        self, client: _LockClient, name: Data, ttl: Seconds, wait: Optional[Seconds], owner: Optional[str]
    ) -> None:
        if owner is not None and (not owner or any("\ud800" <= c <= "\udfff" for c in owner)):
            raise InvalidRequestError(f"{_quoted('lock', name)}: the owner is empty, or no valid text; leave it out for the default")
        _ttl(ttl, 0.1, 24 * 3600)
        self.name, self.token = name, 0
        self._client, self._ttl, self._wait, self._owner = client, _seconds(ttl), wait, owner
        self._target = _path("/v1/locks/", client._prefix, name)
        self._grant = _Grant(client, name, self._ttl)  # the latest acquisition, or a placeholder before the first
        self._tenure: Optional[_Tenure] = None  # of the latest call that has tried to acquire it
        self._task_tenure: Optional[_Tenure] = None  # AsyncLock sets it, because a thread acquires the lock on behalf of its task.
        self._closed = False
        self._parting = _PARTING  # After a wait has ended, it tries for so many seconds to release a lock that was granted meanwhile.
        self._process, self._inherited = os.getpid(), False  # token is that of a parent
        self._waiting: Optional[threading.Event] = None  # while a thread is in acquire; set when it shall give up
        self._mutex = threading.RLock()  # makes acquire either give up or hold the lock; a signal handler may call release

    @property
    def lost(self) -> threading.Event:
        """Set when the lock is lost: wait for it, or ask lost.is_set()."""
        self._notice_fork()
        return self._grant.lost

    @property
    def done(self) -> threading.Event:
        """Set with lost, and by release."""
        self._notice_fork()
        return self._grant.done

    @_hooked("lock", "self.name")
    def __enter__(self) -> Lock:
        held = self._acquire(self._wait, in_block=True)
        if held:
            raise held
        return self

    def __exit__(self, kind: object, *exc: object) -> None:
        try:
            self.release()
        except LockLostError:
            if kind is None:  # otherwise the first exception says more
                raise
        except (UnavailableError, OutcomeUnknownError):
            pass  # the ttl ends it

    @_hooked("lock", "self.name")
    def acquire(self, wait: Optional[Seconds] = None) -> bool:
        """Waits for the lock, at most for wait, and returns whether it is held now. Others get it in order of arrival.

        The default is the wait of Client.lock. math.inf sets no limit.

        Another thread ends the wait with release or close, or by closing the client.
        """
        return self._acquire(self._wait if wait is None else wait, in_block=False) is None

    @_hooked("unlock", "self.name")
    def release(self) -> None:
        """Releases the lock, or ends the wait for it. A LockLostError says that somebody else may have had it before this call."""
        if self._end_wait() or self._inherited:
            return
        self._grant.abandoned = False
        self.check()
        self._grant.released.set()
        self._grant.done.set()
        self._send("unlock", "DELETE", None)

    def close(self) -> None:
        """Releases the lock, or ends the wait for it. An acquire that begins later gives up too.

        It raises no Error. If the release fails, the lock expires after its ttl.
        """
        self._closed = True
        try:
            self.release()
        except Error:
            pass

    def check(self) -> None:
        """Raises a LockLostError if somebody else may have the lock."""
        self._notice_fork()
        if self._inherited:
            raise LockLostError(f"{_quoted('lock', self.name)}: it was acquired before a fork, and stays with the parent process")
        grant = self._grant
        if not self.token or grant.released.is_set():
            raise LockLostError(f"{_quoted('lock', self.name)}: it is not acquired")
        if grant.lost.is_set() or time.monotonic() >= grant.expiry:
            grant.lose()
            raise LockLostError(f"{_quoted('lock', self.name)}: {grant.why}; stop the work")
        if self._tenure:
            self._tenure.note_use()

    def _notice_fork(self) -> None:
        """Drops what belongs to a parent's threads. Not all servers run the hooks of os.register_at_fork, so it asks for the process id."""
        if self._process == os.getpid():
            return
        self._inherited, self._mutex, self._waiting = bool(self.token or self._waiting), threading.RLock(), None
        self._grant = _Grant(self._client, self.name, self._ttl)
        if self._inherited:
            self._grant.lose()
        self._process = os.getpid()

    def _end_wait(self) -> bool:
        """Makes a running acquire give up. Returns whether there is one."""
        self._notice_fork()
        with self._mutex:
            if self._waiting:
                self._waiting.set()
            return self._waiting is not None

    def _require_no_holder(self) -> None:
        if self.token and not self._grant.done.is_set():
            raise RuntimeError(f"{_quoted('lock', self.name)}: this object holds it already")
        if self._grant.abandoned:  # when Python collects that owner, its with statement would release the lock of the next one
            raise RuntimeError(f"{_quoted('lock', self.name)}: an earlier owner has not released this object; ask the client for a new one")

    def _acquire(self, wait: Optional[Seconds], *, in_block: bool) -> Optional[LockHeldError]:
        """Returns who holds the lock if it could not be had."""
        until = time.monotonic() + (float("inf") if wait is None else _seconds(wait))
        self._notice_fork()
        with self._mutex:
            if self._waiting:
                raise RuntimeError(f"{_quoted('lock', self.name)}: another thread waits with this object; call Client.lock in each thread")
            self._require_no_holder()
            self._tenure = self._task_tenure or _Tenure(_quoted("lock", self.name), self, in_block=in_block)
            self._waiting = stop = threading.Event()
        self._client._waits.add(self)
        try:
            return self._await(until, stop)
        finally:
            with self._mutex:
                if self._waiting is stop:
                    self._client._waits.discard(self)
                    self._waiting = None

    def _await(self, until: float, stop: threading.Event) -> Optional[LockHeldError]:
        owner = self._owner or f"{socket.gethostname()}/{os.getpid()}"[-200:]
        owner += f"/{uuid.uuid4().hex[:12]}"  # tells what this call gets from all other locks
        doubt = 0.0  # more than 0 if a request without an answer may have got the lock, or may still get it
        while not stop.is_set() and not self._closed:
            sent, token = time.monotonic(), 0
            held = LockHeldError(f"{_quoted('lock', self.name)}: it was lost at once")
            try:
                token = self._request(owner, max(0.0, min(until - sent, doubt or _MAX_WAIT)), stop)
            except _NewToken:
                continue
            except LockHeldError as e:
                held = e
            except (OutcomeUnknownError, _GivenUp) as e:
                held, doubt = LockHeldError(str(e)), doubt or 1.0
            if doubt and not token:
                token, doubt = self._granted(owner, self._parting if stop.is_set() else None), min(2 * doubt, _MAX_WAIT)
            if token and self._hold(token, sent, stop):
                return None
            if time.monotonic() >= until and not stop.is_set():
                return held
        return LockHeldError(f"{_quoted('lock', self.name)}: the wait was canceled")

    def _request(self, owner: str, wait: float, stop: threading.Event) -> int:
        """Asks one node for the lock. Returns the token."""
        body = json.dumps({"owner": owner, "ttl": _go_duration(self._ttl), "wait": _go_duration(wait)}).encode()
        headers = {"Content-Type": "application/json", "Ringkv-Heartbeat": "true"}  # or a proxy would cut a long wait as idle
        # An acquired lock cannot be acquired again: _await finds out what became of a request without an answer.
        request = _Request(_quoted("lock", self.name), "POST", self._target, body, headers, True, False, wait)
        request.stop, request.meanwhile = stop, self._client._cluster.learn_aside
        return int(self._client._send(request, self._client._timeout + wait).json()["token"])

    def _granted(self, owner: str, parting: Optional[float]) -> int:
        """Returns the token if the lock is held by this owner, else 0. With parting, it has so many seconds and raises no Error."""
        request = _Request(_quoted("lock", self.name), "GET", self._target, absent="lock_not_found")
        try:
            answer = self._client._send(request, parting)
        except Error:
            if parting is None:
                raise
            return 0  # the ttl ends it
        state = answer.json()
        return int(state["token"]) if answer.status == 200 and state["owner"] == owner else 0

    def _hold(self, token: int, sent: float, stop: threading.Event) -> bool:
        """Starts to renew a lock that was requested at that time. Returns False if it is lost already, or not wanted any more."""
        self._grant = _Grant(self._client, self.name, self._ttl, token, sent)
        self.token, self._inherited = token, False
        if time.monotonic() - sent > self._ttl / 3 and not stop.is_set():  # it may be anywhere in its ttl
            try:
                self._grant.renew(None)
            except Error as e:
                self.token = 0
                if isinstance(e, LockLostError):
                    return False
                raise
        kept = False
        try:
            with self._mutex:
                if not stop.is_set():
                    threading.Thread(target=_background(self._grant.keep), args=(self._tenure,), name="ringkv lock", daemon=True).start()
                    self._client._waits.discard(self)
                    self._waiting = None
                    kept = True
        finally:
            if not kept:  # it is not wanted any more, or the process may have no further thread
                with contextlib.suppress(Error):  # then the ttl ends it
                    self._send("unlock", "DELETE", self._parting)
                self.token = 0
        return kept

    def _close_patiently(self) -> None:
        """Closes a lock whose waiting task was canceled. The release of a late grant gets enough time to outlast a failover."""
        self._parting = max(_PARTING, min(self._ttl, self._client._timeout))
        self.close()

    def _send(self, op: str, method: str, timeout: Optional[float]) -> None:
        self._grant.send(op, method, timeout)


# ------------------------------------------------------------------------------------------------------------------------------- _stream.py
# Reads the server-sent events of a watch.


_HEARTBEATS = 15.0  # a watch that is silent for so long is dead: nodes send something every 10 s


@dataclass
class _StreamAnswer(_Answer):
    stream: Optional[_Stream] = None  # It is set if the status is 200.


def _open_stream(
    connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float
) -> _StreamAnswer:
    """Opens a stream of events."""
    assert connection.sock
    sock = connection.sock
    until = time.monotonic() + _share(deadline, 2, _SILENCE)

    def receive() -> bytes:
        if time.monotonic() >= until:
            raise socket.timeout("no answer in time")
        sock.settimeout(max(0.001, until - time.monotonic()))
        return sock.recv(_PIECE)

    sock.settimeout(_SILENCE)
    sock.sendall(_request_head(request.method, request.target, connection.authority, {"Connection": "close", **headers}, None))
    status, fields, received, _ = _read_head(receive)
    stream = _Stream(connection, node, received, _is_chunked(fields))
    answer = _StreamAnswer(status, fields, b"")
    if answer.status == 200:
        answer.stream = stream
    else:
        answer.body = stream.rest(until)
        connection.close()
    return answer


class _Stream:
    """Reads an answer without an end."""

    def __init__(self, connection: _Connection, node: _Node, received: bytes, chunked: bool) -> None:
        assert connection.sock
        self.node, self._connection, self._sock = node, connection, connection.sock
        self._chunks = _Chunks() if chunked else None
        self._buffer = self._chunks.decode(received) if self._chunks else bytearray(received)
        self._seen = 0  # no separator begins before this place in _buffer
        self._heard = time.monotonic()  # when the last byte was read

    def inherited(self) -> bool:
        """Whether a parent process has opened it. Each would get a part of the bytes."""
        return self._connection.process != os.getpid()

    def close(self) -> None:
        """Ends the stream, unless it is a parent's; a thread that reads it gets an OSError."""
        if not self.inherited():
            _shut_down(self._sock)

    def block(self, until: float, peek: bool = False) -> Optional[Dict[str, str]]:
        """The fields of the next event; None if the time is over. With peek, it stays the next one."""
        raw = self.until(b"\n\n", until)
        if raw is None:
            return None
        if peek:
            self._buffer[:0] = raw + b"\n\n"
        fields = (line.partition(":") for line in raw.decode().split("\n"))
        return {name: value[1:] if value.startswith(" ") else value for name, _, value in fields}

    def buffered_block(self) -> Optional[Dict[str, str]]:
        """Returns the fields of the next event if it is complete in the buffer. It does not read the socket."""
        return self.block(0.0) if self._buffer.find(b"\n\n", self._seen) >= 0 else None

    def until(self, separator: bytes, until: float) -> Optional[bytes]:
        """What comes before the next separator; None if the time is over and it has not arrived. Nothing is lost then."""
        while True:
            end = self._buffer.find(separator, self._seen)
            if end >= 0:
                part = bytes(self._buffer[:end])
                del self._buffer[: end + len(separator)]
                self._seen = 0
                return part
            self._seen = max(0, len(self._buffer) - len(separator) + 1)
            if not self._receive(until - time.monotonic()) and time.monotonic() >= until:
                return None

    def rest(self, until: float) -> bytes:
        """Everything until the node ends the answer."""
        try:
            while time.monotonic() < until:
                self._receive(until - time.monotonic())
        except ConnectionError:
            pass
        return bytes(self._buffer)

    def _receive(self, timeout: float) -> bool:
        """Returns whether bytes have arrived. It checks the socket even if timeout is 0."""
        if self._chunks and self._chunks.ended:
            raise ConnectionError("the node has ended the stream")
        self._sock.settimeout(max(0.0, min(timeout, self._heard + _HEARTBEATS - time.monotonic())))
        try:
            data = self._sock.recv(_PIECE)
        except (socket.timeout, BlockingIOError, ssl.SSLWantReadError):
            if time.monotonic() >= self._heard + _HEARTBEATS:
                raise socket.timeout("the node has become silent") from None
            return False
        if not data:
            raise ConnectionError("the node has ended the stream")
        self._heard = time.monotonic()
        self._buffer += self._chunks.decode(data) if self._chunks else data
        return True


# -------------------------------------------------------------------------------------------------------------------------------- _watch.py
# Watches of keys.


# This begins a stored cursor of a single key that belongs to a watch of the key as a prefix. Nodes would refuse it for the key, so a watch
# that resumes from one asks for the prefix too. The Go SDK does the same.
_BY_PREFIX = "p."
_INITIAL = "initial"  # the cursor from "reset" until "ready", as in the Go SDK; those of nodes are longer


class Watch:
    """The changes of a key, or of the keys with a prefix: iterate over it, or call poll. One thread at a time may use it.

    If its node fails, it continues at another one, without gaps or duplicates. To continue after a restart of the program,
    store the cursor of an event together with its effect. A CursorTooOldError says that changes were missed for good.

    In a forked process it connects anew, and continues from the cursor that it had at the fork. The parent's watch is not affected.
    """

    cursor: str  # the position after the last event; it also advances while only other keys change; "initial" before "ready"

    def __init__(
        self,
        client: _Requester,
        prefix: Data,
        cursor: Optional[str],
        timeout: Optional[Seconds],
        *,
        exact: bool = False,
        initial: bool = False,
    ) -> None:
        self.cursor = cursor or (_INITIAL if initial else "")
        self._client = client
        self._op = _quoted("watch", prefix)
        self._name = _bytes(prefix, "key" if exact else "prefix")
        self._exact, self._initial = exact, initial or cursor == _INITIAL
        self._mark = _BY_PREFIX if exact and self.cursor.startswith(_BY_PREFIX) else ""
        self._ready = False  # poll has returned "ready", and no "reset" since
        self._closed = False
        self._failures = 0  # streams that broke since the last event
        self._stream: Optional[_Stream] = None
        self._connect(timeout)

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Event:
        event = self.poll()
        if event is None:
            raise StopIteration
        return event

    def close(self) -> None:
        """Ends the watch. Any thread may call it; an iteration ends then."""
        self._closed = True
        if self._stream:
            self._stream.close()

    def poll(self, timeout: Optional[Seconds] = None) -> Optional[Event]:
        """Waits for the next event, at most for timeout. Returns None if there is none, or if the watch is closed.

        With 0 it returns what has arrived. Only while it has to connect anew, it may take a second more than timeout.
        """
        until = float("inf") if timeout is None else time.monotonic() + _seconds(timeout)
        while not self._closed:
            try:
                if self._stream is None or self._stream.inherited():
                    self._disconnect()
                    self._connect(max(1.0, min(self._client._timeout, until - time.monotonic())))  # 0 s would never do
                    continue
                block = self._stream.block(until)
                self._client._cluster.learn_aside(self._stream.node)
            except UnavailableError as e:
                time.sleep(max(min(e._retry_after, until - time.monotonic()), 0.0))  # it was beyond the time of the attempt
                if time.monotonic() < until:
                    continue
                return None
            except OSError as e:
                if self._stream and isinstance(e, socket.timeout):
                    self._stream.node.failed(e)
                self._disconnect()
                self._failures += 1
                time.sleep(min(0.005 * 2 ** min(self._failures, 8), max(0.0, until - time.monotonic())))
                if self._failures > 1 and time.monotonic() >= until:  # streams may break for ever
                    return None
                continue
            if block is None:
                return None
            if event := self._take(block):
                return event
        return None

    def _buffered(self) -> Optional[Event]:
        """Returns the next event if an earlier poll has received it already. It never blocks."""
        while self._stream and not self._stream.inherited() and (block := self._stream.buffered_block()) is not None:
            if event := self._take(block):
                return event
        return None

    def _take(self, block: Dict[str, str]) -> Optional[Event]:
        event = self._event(block)
        if event and self._position():  # a part of the state is no progress
            self._failures = 0
        return event

    def _position(self) -> str:
        """The cursor as nodes know it; "" if there is none yet."""
        return "" if self.cursor == _INITIAL else self.cursor[len(self._mark) :]

    def _connect(self, timeout: Optional[Seconds]) -> None:
        last = self._position()
        headers = {"Accept": "text/event-stream", **({"Last-Event-ID": last} if last else {})}
        answer = self._client._send(_Request(self._op, "GET", self._target(), None, headers, exchange=self._open), timeout)
        assert isinstance(answer, _StreamAnswer)  # _open has made it
        self._stream = answer.stream
        if self._closed:  # meanwhile
            self.close()

    def _target(self) -> str:
        query = urllib.parse.urlencode({"key" if self._exact and not self._mark else "prefix": self._client._prefix + self._name})
        return "/v1/watch?" + query + ("&initial=true" if self._initial else "")

    def _open(self, connection: _Connection, node: _Node, request: _Request, headers: Dict[str, str], deadline: float) -> _Answer:
        """Opens a stream, and takes its first cursor if the watch has none yet."""
        answer = _open_stream(connection, node, request, headers, deadline)
        if answer.stream and not self._position():  # a process that is forked before the first poll needs it
            first = answer.stream.block(time.monotonic() + _share(deadline, 2, _SILENCE), peek=True)
            if first is None:
                raise socket.timeout("no first event in time")
            if first.get("event") == "ready":
                self.cursor = self._mark + first.get("id", "")
        return answer

    def _disconnect(self) -> None:
        if self._stream:
            self._stream.close()
        self._stream = None

    def _event(self, block: Dict[str, str]) -> Optional[Event]:
        """Takes one block of the stream. Returns None if it is nothing for the caller."""
        kind = block.get("event", "")
        if kind == "reset":
            self.cursor = _INITIAL
        elif block.get("id"):
            self.cursor = self._mark + block["id"]
        if kind == "reset" or kind == "ready" and self._initial and not self._ready:
            self._ready = kind == "ready"
            return Event(kind, "", None, 0, "", self.cursor)
        if kind == "lagged":  # this program was too slow; the rest is waiting at any node
            self._disconnect()
        if kind not in ("put", "delete", "expire"):
            return None
        data = json.loads(block["data"])
        key = _short(self._client._prefix, data)
        if not key or self._exact and key != _text(self._name):
            return None
        ttl = data["ttl_ms"] / 1000 if "ttl_ms" in data else None
        return Event(kind, key, _from_json(data, "value"), data["version"], data.get("txn", ""), self.cursor, ttl)


# ---------------------------------------------------------------------------------------------------------------------------- _ephemeral.py
# Keys that live as long as their client.


class _EphemeralClient(_Reader, Protocol):
    _ephemerals: Set[Ephemeral]  # Closing the client deletes these keys.

    def watch(self, *, key: Data) -> Watch: ...


class Ephemeral:
    """A key that lives as long as its client. Client.put_ephemeral makes one.

    with kv.put_ephemeral("services/shop/10.0.0.7", "10.0.0.7:80", ttl=10) as key:
        key.done.wait()  # until it is lost

    A thread writes the same value again after a third of the ttl, which watchers see as a put. It never overwrites or deletes a key
    that somebody else has written, and does not create a lost key again. If renewals fail, done is set before the key can expire.
    Another thread watches the key, so that changes by others are told as watchers see them, and at the latest by the next renewal.

    A forked process does not hold the key of its parent: there done is set, check raises, and close does nothing.
    """

    key: str

    def __init__(self, client: _EphemeralClient, key: Data, value: Data, ttl: float, timeout: float) -> None:
        self.key, self._done = _text(_bytes(key, "key")), threading.Event()
        self._client, self._value, self._ttl = client, _bytes(value, "value"), ttl
        self._op, self._target = _quoted("ephemeral key", key), _path("/v1/kv/", client._prefix, key)
        if not ttl >= 0.1:
            raise InvalidRequestError(f"{self._op}: the ttl must be at least 0.1 s, so that the key can be renewed")
        _ttl(ttl, 0.1)
        # Ends the media type, and tells the key from a successor's with the same value. The version cannot do that: it is unknown
        # after a renewal whose answer was lost.
        self._holder = _HOLDER + uuid.uuid4().hex
        self._version = 0  # the last one that is known to be ours
        self._why = ""  # it has ended
        self._refusal = ""  # the last one since the last renewal, after a colon
        self._watch: Optional[Watch] = None
        self._process = os.getpid()
        self._tenure = _Tenure(self._op, None, in_block=False)
        self._sent = self._create(time.monotonic() + timeout)  # of the request that has started the ttl
        client._ephemerals.add(self)
        try:
            for target in (self._renew, self._expire, self._observe):
                threading.Thread(target=_background(target), name="ringkv ephemeral key", daemon=True).start()
        except RuntimeError:  # the process may have no further thread, and the program gets nothing to close
            with contextlib.suppress(Error):  # then the ttl ends it
                self.close(timeout=_PARTING)
            raise

    @property
    def done(self) -> threading.Event:
        """Set when the key is lost or closed."""
        if self._process == os.getpid():
            return self._done
        inherited = threading.Event()
        inherited.set()
        return inherited

    def __enter__(self) -> Ephemeral:
        self._tenure = _Tenure(self._op, None, in_block=True)
        return self

    def __exit__(self, *exc: object) -> None:
        try:
            self.close()
        except (UnavailableError, OutcomeUnknownError):
            pass  # the ttl ends it

    def check(self) -> None:
        """Raises a KeyLostError, with the reason, if the key is lost or closed."""
        if self._process != os.getpid():
            raise KeyLostError(f"{self._op}: it was created before a fork, and stays with the parent process")
        if self._left() <= 0:  # the threads may be slower, after the process was suspended
            self._end("it could not be renewed in time" + self._refusal)
        if self._why:
            raise KeyLostError(f"{self._op}: {self._why}")
        self._tenure.note_use()

    @_hooked("close ephemeral", "self.key")
    def close(self, *, timeout: Optional[Seconds] = None) -> None:
        """Stops the renewals and deletes the key, unless it is somebody else's. Call it also for a lost key: it may still exist."""
        self._client._ephemerals.discard(self)
        if self._process != os.getpid():  # the key is the parent's
            return
        self._end("it is closed")
        deadline, version = time.monotonic() + self._client._limit(timeout), self._version
        while version:
            try:
                self._send("DELETE", "", None, {"If-Match": f'"{version}"'}, deadline)
                return
            except ConditionFailedError:
                version = self._own_version(deadline)

    def _left(self) -> float:
        """The time until others may see the key expire. 5 % are for differences of clocks."""
        return self._sent + 0.95 * self._ttl - time.monotonic()

    def _end(self, why: str) -> None:
        self._why = self._why or why
        self.done.set()
        if self._watch:
            self._watch.close()

    def _create(self, deadline: float) -> float:
        """Writes the key for the first time. Returns when the request was sent that has started the ttl."""
        while True:
            try:
                sent = self._write(deadline)
            except ConditionFailedError:
                if not self._version:
                    raise
                self._version = 0  # a slow write of ours has expired
                continue
            except UnavailableError as e:
                if not self._version and not isinstance(e.__context__, ConditionFailedError):  # which may be about our own write
                    raise
                raise OutcomeUnknownError(f"{self._op}: it may exist until its ttl expires. {e}") from None
            if time.monotonic() - sent < self._ttl / 2:  # otherwise little of the ttl is left
                return sent
            if time.monotonic() >= deadline:
                raise OutcomeUnknownError(f"{self._op}: a write takes more than half of the ttl; the key may exist until that expires")

    def _write(self, deadline: float) -> float:
        """Creates or renews the key. Returns when the request was sent. A ConditionFailedError says that the key is not ours."""
        while True:
            condition = {"If-Match": f'"{self._version}"'} if self._version else {"If-None-Match": "*"}
            headers, sent = {**condition, "Content-Type": _OCTETS + self._holder}, time.monotonic()
            try:
                self._version = self._send("PUT", "?ttl=" + _go_duration(self._ttl), self._value, headers, deadline).version()
                return sent
            except ConditionFailedError:
                version = self._own_version(deadline)
                if not version or self.done.is_set():
                    raise
                self._version = version  # of a request without an answer; when that was written is unknown, so write again

    def _own_version(self, deadline: Optional[float]) -> int:
        """Reads the key. Returns 0 if it is absent or not ours."""
        item = self._client.get(self.key, timeout=None if deadline is None else deadline - time.monotonic())
        return item.version if item and (item.content_type or "").endswith(self._holder) and item.value == self._value else 0

    def _send(self, method: str, query: str, body: Optional[bytes], headers: Dict[str, str], deadline: float) -> _Answer:
        request = _Request(self._op, method, self._target + query, body, headers, write=True)  # a second copy fails on its condition
        return self._client._send(request, deadline - time.monotonic())

    def _renew(self) -> None:
        """Renews the key until it ends, or its owner is gone."""
        pause = 0.0
        while not self.done.wait(max(pause, self._sent + self._ttl / 3 - time.monotonic())):
            if why := self._tenure.why_ended():
                self._client._ephemerals.discard(self)
                self._end(f"it is no longer renewed, because {why}")
                return
            try:
                self.check()
                self._sent, self._refusal, pause = self._write(time.monotonic() + self._left()), "", 0.0
                self._tenure.note_renewal()
            except ConditionFailedError:
                self._end("it has expired, or somebody else has deleted or written it")
            except Error as e:
                self._refusal, pause = f": {e}" if e.node else self._refusal, self._ttl / 20

    def _expire(self) -> None:
        """Tells of the end of the ttl, whatever a renewal waits for."""
        while self._left() > 0:
            if self.done.wait(self._left()):
                return
        self._end("it could not be renewed in time" + self._refusal)

    def _observe(self) -> None:
        """Ends the key when somebody else deletes or overwrites it."""
        pause = 0.0
        while not self.done.wait(pause):
            pause = max(self._ttl / 2, 1.0)
            try:
                with self._client.watch(key=self.key) as self._watch:
                    if not self.done.is_set() and self._taken(self._watch):
                        self._end("it has expired, or somebody else has deleted or written it")
            except Error:
                pass  # renewals find every loss too, only later
            if self._watch:  # close would keep the socket for as long as anything refers to the key
                self._watch._disconnect()

    def _taken(self, changes: Watch) -> bool:
        """Returns True as soon as the key is not ours, and False when the watch is closed."""
        if not self._own_version(None):  # it may have changed before the watch began
            return True
        for change in changes:
            if change.version > self._version:  # mostly a renewal whose answer has not arrived yet
                if change.kind != "put" or not self._own_version(None):
                    return True
        return False


# --------------------------------------------------------------------------------------------------------------------------- _partitions.py
# Orders keys by their partitions, so that a transaction of many keys needs few of them.


_MASK = 2**64 - 1
_PRIME1, _PRIME2, _PRIME3 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9
_PRIME4, _PRIME5 = 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5


def _rotated(value: int, bits: int) -> int:
    value &= _MASK
    return (value << bits | value >> 64 - bits) & _MASK


def _mixed(state: int, word: int) -> int:
    return _rotated(state + word * _PRIME2, 31) * _PRIME1 & _MASK


def _ring_hash(key: bytes) -> int:
    """XXH64 of the key's tag, or of the key. Its top bits are the partition, so it sorts keys by partition in a ring of any size."""
    tag = re.match(rb"[^{]*\{([^}]+)\}", key)
    data, state = tag[1] if tag else key, _PRIME5
    at = len(data) // 32 * 32
    if at:
        lanes = [_PRIME1 + _PRIME2, _PRIME2, 0, -_PRIME1]
        for stripe in struct.iter_unpack("<4Q", data[:at]):
            lanes = list(map(_mixed, lanes, stripe))
        state = sum(map(_rotated, lanes, (1, 7, 12, 18)))
        for lane in lanes:
            state = (state ^ _mixed(0, lane)) * _PRIME1 + _PRIME4
    state += len(data)
    while at + 8 <= len(data):
        state = _rotated(state ^ _mixed(0, int.from_bytes(data[at : at + 8], "little")), 27) * _PRIME1 + _PRIME4
        at += 8
    if at + 4 <= len(data):
        state = _rotated(state ^ int.from_bytes(data[at : at + 4], "little") * _PRIME1, 23) * _PRIME2 + _PRIME3
        at += 4
    for byte in data[at:]:
        state = _rotated(state ^ byte * _PRIME5, 11) * _PRIME1
    for shift, factor in ((33, _PRIME2), (29, _PRIME3), (32, 1)):
        state &= _MASK
        state = (state ^ state >> shift) * factor
    return state


# -------------------------------------------------------------------------------------------------------------------------- _idempotency.py
# Generates idempotency keys, and translates them for the nodes. The Go package api/internal/idempotency explains their places.


_PLACE = re.compile("ringkv-at-[0-9a-f]{3}-")


def _new_idempotency_key(client: _Requester, key: bytes) -> str:
    """Returns a random idempotency key. From feature level 18 on, it names the partition of a full key, which then stores the answer."""
    random_text = os.urandom(16).hex()
    return f"ringkv-at-{_ring_hash(key) >> 52:03x}-{random_text}" if client._cluster.is_placing() else random_text


def _place(idempotency_key: str) -> str:
    """Returns the beginning of an idempotency key that is its place, "" if it has none."""
    place = _PLACE.match(idempotency_key)
    return place[0] if place else ""


def _idempotency_header(prefix: bytes, idempotency_key: str) -> str:
    """Returns what nodes get for an idempotency key of a client with this prefix. The Go SDK does the same."""
    if not (1 <= len(idempotency_key) <= 256 and idempotency_key.isascii() and idempotency_key.isprintable()):
        raise InvalidRequestError(f"idempotency_key {idempotency_key!r:.80}: want 1 to 256 visible ASCII characters")
    if not prefix:
        return idempotency_key
    return _place(idempotency_key) + hashlib.sha256(idempotency_key.encode() + b"\0" + prefix).hexdigest()


# ---------------------------------------------------------------------------------------------------------------------------------- _txn.py
# The conditions and operations of a transaction, and transactions that are built in advance.


Ops = TypeVar("Ops", bound="_Operations")


class _Range:
    """The keys with a prefix from start (inclusive) to end (exclusive), as the program names them. An empty end sets no bound."""

    def __init__(self, prefix: Data, start: Data, end: Data) -> None:
        self.prefix, self.start, self.end = _bytes(prefix, "prefix"), _bytes(start, "start"), _bytes(end, "end")

    def __contains__(self, key: bytes) -> bool:
        return key.startswith(self.prefix) and self.start <= key and (not self.end or key < self.end)

    def overlaps(self, other: _Range) -> bool:
        lowest = max(self.prefix, self.start, other.prefix, other.start)
        return lowest in self and lowest in other


@dataclass(frozen=True)
class _Op:
    kind: str
    key: Optional[bytes]  # None for a range, which is in fields
    value: Optional[bytes]  # of a put
    fields: Dict[str, Any]  # the rest of its JSON
    cleared: Optional[_Range] = None  # of a delete_range

    def json(self, prefix: bytes) -> Dict[str, Any]:
        if self.key is None:
            return {"op": self.kind, **self.fields}
        value = {} if self.value is None else _json_field("value", self.value, "value")
        return {"op": self.kind, **_json_field("key", self.key and prefix + self.key, "key"), **value, **self.fields}

    def subject(self, prefix: bytes) -> bytes:
        """The full key, or the full prefix of the range."""
        return (_from_json(self.fields, "prefix") or b"") if self.key is None else prefix + self.key

    def item(self, result: Mapping[str, Any]) -> Optional[Item]:
        """The key after this operation."""
        value = self.value if self.kind == "put" else _from_json(result, "value")
        return None if self.key is None or "version" not in result else Item(_text(self.key), value or b"", result["version"])


class _Operations:
    """Conditions and operations. All methods return the object itself."""

    def __init__(self, client: _Requester) -> None:
        self._client = client
        self._if: List[Dict[str, Any]] = []
        self._then: List[_Op] = []
        self._else: Optional[List[_Op]] = None
        self._managed = False  # the operations may change protected keys

    def if_version(self: Ops, key: Data, version: int) -> Ops:
        """Requires that the key has this version; 0 means that it is absent."""
        return self._require("key", key, version=version)

    def if_exists(self: Ops, key: Data) -> Ops:
        """Requires that the key exists."""
        return self._require("key", key, exists=True)

    def if_absent(self: Ops, key: Data) -> Ops:
        """Requires that the key does not exist."""
        return self._require("key", key, exists=False)

    def if_value(self: Ops, key: Data, value: Data) -> Ops:
        """Requires that the key has this value."""
        return self._require("key", key, **_json_field("value", value, "value"))

    def if_number(
        self: Ops, key: Data, *, field: _Omissible[str] = OMITTED, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
    ) -> Ops:
        """Requires that the value, or a field of it (see if_field), is an integer within inclusive bounds. What is absent counts as 0."""
        bounds = _integers(**_given(min=min, max=max))
        if not bounds:
            raise InvalidRequestError(f"{_quoted('if_number', key)}: pass min, max or both")
        return self._require("key", key, **bounds, **_field_member(field))

    def if_field(self: Ops, key: Data, field: str, value: Union[str, int, bool, None]) -> Ops:
        """Requires that a member of the key's JSON value equals value; None stands for null.

        field is a JSON Pointer, such as "/status" or "/items/0/price". If the value is not JSON, all conditions on fields are false.
        """
        if isinstance(value, str):
            value = _utf8(value, "value")
        elif isinstance(value, (int, float)) and not isinstance(value, bool):
            _integers(value=value)
        elif value is not None and not isinstance(value, bool):
            raise TypeError(f"value is of type {type(value).__name__}: a field is compared with a str, an int, a bool or None")
        return self._require("key", key, field=_pointer(field), json=value)

    def if_field_exists(self: Ops, key: Data, field: str) -> Ops:
        """Requires that the key's JSON value has this member, even if it is null."""
        return self._require("key", key, field=_pointer(field), exists=True)

    def if_field_absent(self: Ops, key: Data, field: str) -> Ops:
        """Requires that the key is absent, or that its value is JSON without this member."""
        return self._require("key", key, field=_pointer(field), exists=False)

    def if_count(
        self: Ops, prefix: Data, *, start: _Omissible[Data] = OMITTED, end: _Omissible[Data] = OMITTED, min: _Omissible[int] = OMITTED,
        max: _Omissible[int] = OMITTED,
    ) -> Ops:
        """Requires that a range has at least min keys, at most max, or both; each is 0 to 1,000.

        A range is the keys with a prefix, from start (inclusive) to end (exclusive). Both are whole keys, which begin with the
        prefix. The prefix, or that of the client, must contain a complete {tag}. A transaction may have 16 ranges.
        """
        bounds = _bounds(self._client._prefix, prefix, *_strict_bounds(start, end))
        return self._add_condition({**bounds, "count": _given(min=min, max=max)})

    def if_lock(self: Ops, lock: Lock) -> Ops:
        """Requires that the lock is still held. Otherwise a LockLostError is raised, here or by the commit."""
        if not isinstance(lock, Lock):
            raise TypeError(f"lock is of type {type(lock).__name__}: pass what Client.lock has returned, once it is acquired")
        lock.check()
        full, prefix = _full(lock._client._prefix, lock.name), self._client._prefix
        if not full.startswith(prefix):
            raise InvalidRequestError(f"{_quoted('lock', lock.name)}: it lies outside the prefix of this client")
        return self._require("lock", full[len(prefix) :], token=lock.token)

    def put(
        self: Ops, key: Data, value: Data, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None,
    ) -> Ops:
        """Stores a value. Without ttl or keep_ttl the key does not expire."""
        fields: Dict[str, Any] = {}
        if ttl is not None:
            fields["ttl"] = _ttl(ttl)
        if keep_ttl:
            fields["keepttl"] = True
        if content_type is not None:
            fields.update(_json_field("content_type", content_type, "content_type"))
        return self._do("put", key, _bytes(value, "value"), fields)

    def put_json(self: Ops, key: Data, value: Any, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False) -> Ops:
        """Stores a dict, a list or any other value as JSON, with the content type application/json. A datetime needs a time zone."""
        return self.put(key, _json_forms(value, "value")[0], ttl=ttl, keep_ttl=keep_ttl, content_type="application/json")

    def delete(self: Ops, key: Data) -> Ops:
        """Deletes a key. It succeeds even if the key is absent."""
        return self._do("delete", key, None, {})

    def delete_range(
        self: Ops, prefix: Data, *, start: _Omissible[Data] = OMITTED, end: _Omissible[Data] = OMITTED, limit: _Omissible[int] = OMITTED,
    ) -> Ops:
        """Deletes the first keys of a range (see if_count), or all. Without limit, more than 1,000 fail the transaction.

        It cannot follow a write in the range. In a Tx, later reads in the range fail, except those of keys that were written since.
        """
        start, end = _strict_bounds(start, end)
        fields = {**_bounds(self._client._prefix, prefix, start, end), **_given(limit=limit)}
        return self._append(_Op("delete", None, None, fields, _Range(prefix, start, end)))

    def add(
        self: Ops, key: Data, by: int = 1, *, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
        ttl: Optional[Seconds] = None, field: _Omissible[str] = OMITTED,
    ) -> Ops:
        """Adds to the number in a key; an absent key counts as 0, and gets the ttl.

        If the sum would be less than min or more than max, the whole transaction fails with a ConditionFailedError.

        With field, a JSON Pointer such as "/stock", it adds to that member of a JSON value, and takes no ttl. An absent member counts
        as 0, but the key and the object that holds the member must exist.
        """
        fields: Dict[str, Any] = {**_integers(by=by, **_given(min=min, max=max)), **_field_member(field)}
        if ttl is not None:
            fields["ttl"] = _ttl(ttl)
        return self._do("add", key, None, fields)

    def patch(self: Ops, key: Data, patch: Document) -> Ops:
        """Applies a JSON Merge Patch (RFC 7396): None removes a member, a dict is merged, and any other value replaces the member.

        If the key is absent or is not a JSON object, the whole transaction fails. It keeps its TTL and its content type.

        It fails too if a dict with only numeric keys would replace a list, since a patch cannot change one element: send the whole list.
        """
        return self._do("patch", key, None, {"json": _document(patch, "patch")})

    def append(
        self: Ops, key: Data, value: Union[Data, Document], *, ttl: Optional[Seconds] = None, content_type: Optional[str] = None,
        include: Optional[Mapping[str, Data]] = None, stamp: Optional[str] = None,
    ) -> Ops:
        """Adds an entry to the journal key, which must contain a {tag}. Entries are numbered from 1, in the order of commits.

        ttl and content_type apply to the entry. A dict is stored as JSON, and can get more members. include maps up to 16 names to
        keys with the journal's tag: each member gets the JSON value of its key, as the earlier operations have left it, or null.
        stamp names a member that gets the time of the node, such as "2026-05-04T09:30:00.123Z".
        """
        fields: Dict[str, Any] = {}
        if not isinstance(value, (str, bytes, bytearray, memoryview)):
            fields["json"] = _document(value, "value")
        elif include is None and stamp is None:
            fields.update(_json_field("value", value, "value"))
        else:
            raise InvalidRequestError(f"{_quoted('append', key)}: include and stamp add members to a JSON object: pass the value as a dict")
        if include is not None:
            fields["include"] = self._included(include)
        if stamp is not None:
            fields["stamp"] = _utf8(stamp, "stamp")
        if ttl is not None:
            fields["ttl"] = _ttl(ttl)
        if content_type is not None:
            fields.update(_json_field("content_type", content_type, "content_type"))
        return self._do("append", key, None, fields)

    def _included(self, include: Mapping[str, Data]) -> Dict[str, str]:
        if not isinstance(include, Mapping):
            raise TypeError(f"include is of type {type(include).__name__}: pass a dict from the names of members to keys")
        return {_utf8(name, "name"): _utf8(_full(self._client._prefix, key), "included key") for name, key in include.items()}

    def touch(self: Ops, key: Data, ttl: Optional[Seconds] = None) -> Ops:
        """Gives an existing key a new ttl, or none. If the key is absent, the whole transaction fails."""
        return self._do("touch", key, None, {} if ttl is None else {"ttl": _ttl(ttl)})

    def _require(self: Ops, name: str, key: Data, **test: Any) -> Ops:
        raw = _bytes(key, name)  # an empty one stays so, and is refused
        return self._add_condition({**_json_field(name, raw and self._client._prefix + raw, name), **test})

    def _add_condition(self: Ops, condition: Dict[str, Any]) -> Ops:
        self._if.append(condition)
        return self

    def _do(self: Ops, kind: str, key: Data, value: Optional[bytes], fields: Dict[str, Any]) -> Ops:
        return self._append(_Op(kind, _bytes(key, "key"), value, fields))

    def _append(self: Ops, op: _Op) -> Ops:
        (self._then if self._else is None else self._else).append(op)
        return self

    def _run(self, op: str, idempotency_key: Optional[str], timeout: Optional[Seconds], reserve: float = 0.0, reservation: str = "") -> TxnResult:
        prefix = self._client._prefix
        body: Dict[str, Any] = {"if": self._if, "then": [o.json(prefix) for o in self._then]}
        if self._else is not None:
            body["else"] = [o.json(prefix) for o in self._else]
        if self._managed:
            body["managed"] = True
        headers = {"Content-Type": "application/json"}
        if reservation:
            headers["Ringkv-Reservation"] = reservation
        write = idempotency_key is not None or any(o.kind not in ("get", "list") for o in self._then + (self._else or []))
        if idempotency_key is None and write and self._client._exactly_once:
            idempotency_key = _new_idempotency_key(self._client, (self._then or self._else or [])[0].subject(prefix))
        if idempotency_key is not None:
            headers["Idempotency-Key"] = _idempotency_header(prefix, idempotency_key)
        raw = json.dumps(body, ensure_ascii=False, separators=(",", ":")).encode()
        request = _Request(op, "POST", "/v1/txn", raw, headers, write, not write or "Idempotency-Key" in headers)
        request.idempotency_key = idempotency_key or ""
        request.timed, request.reserve = write, reserve
        answer = self._client._send(request, timeout)
        result = answer.json()
        succeeded = result["branch"] == "then"
        ops = self._then if succeeded else self._else or []
        items = [o.item(r) for o, r in zip(ops, result["results"])]
        listed = {
            i: [Item(_short(prefix, found), _from_json(found, "value") or b"", found["version"]) for found in r["items"]]
            for i, r in enumerate(result["results"]) if "items" in r
        }
        deleted = {i: r["deleted"] for i, r in enumerate(result["results"]) if "deleted" in r}
        return TxnResult(succeeded, answer.replayed, items, bool(result.get("results_truncated")), listed, deleted)


def _field_member(field: _Omissible[str]) -> Dict[str, str]:
    return {name: _pointer(pointer) for name, pointer in _given(field=field).items()}


class Txn(_Operations):
    """A transaction whose conditions and operations are known in advance. Nothing happens before commit.

    kv.txn().if_exists("acct/2").add("acct/1", -100, min=0).add("acct/2", 100).commit()
    """

    def get(self, key: Data) -> Txn:
        """Reads a key, after the operations before this one."""
        return self._do("get", key, None, {})

    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100, keys_only: bool = False) -> Txn:
        """Reads the first keys of a range (see if_count), up to 1,000. It cannot follow an operation that writes in the range."""
        bounds = _bounds(self._client._prefix, prefix, start, end)
        return self._append(_Op("list", None, None, {**bounds, "limit": limit, "keys_only": keys_only}))

    def otherwise(self) -> Txn:
        """The operations that follow take place if a condition does not hold. commit then succeeds in both cases."""
        self._else = self._else or []
        return self

    @_hooked("transact")
    def commit(self, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None) -> TxnResult:
        """Does all of it or nothing, and returns a result for each operation.

        With the same idempotency_key, the same transaction happens once in 24 hours, whoever commits it; a
        ConditionFailedError is replayed too. So take a new key for each attempt that a person makes.
        """
        return self._run("transaction", idempotency_key, timeout)


def _conditional(client: _Requester, key: Data, version: _Omissible[int], absent: bool, exists: bool) -> Txn:
    """Returns a transaction with the conditions of a write of one key."""
    txn = Txn(client)
    if given := _given(if_version=version):
        txn.if_version(key, given["if_version"])
    if absent:
        txn.if_absent(key)
    if exists:
        txn.if_exists(key)
    return txn


# ---------------------------------------------------------------------------------------------------------------------------- _functions.py
# Checks the functions that a program passes to the client.
#
# Calling an async def function or a generator function does not run its body. A transaction would then commit nothing, and report success.


_USE_ASYNC = "pass a plain function, or use AsyncClient"


def _require_function(fn: object, what: str) -> None:
    """Raises a TypeError unless fn is a plain or an async def function."""
    if not callable(fn):
        raise TypeError(f"{what} is of type {type(fn).__name__}: pass a function")
    if _is_generator(fn):
        raise TypeError(f"{what} contains yield, so its body would not run: let it return its result")


def _require_plain(fn: object, what: str) -> None:
    """Raises a TypeError unless a call of fn runs its body."""
    _require_function(fn, what)
    if inspect.iscoroutinefunction(fn):
        raise TypeError(f"{what} is an async def function, so its body would not run: {_USE_ASYNC}")


def _refuse_coroutine(result: T, what: str, remedy: str = _USE_ASYNC) -> T:
    """Returns the result of a function, unless it is a coroutine. A lambda or a decorator can hide an async def function."""
    if isinstance(result, Coroutine):
        result.close()  # Python would otherwise warn about it too
        raise TypeError(f"{what} has returned a coroutine, whose body has not run: {remedy}")
    return result


def _refuse_generator_over(tx: object, result: object) -> None:
    """Raises a TypeError if the function of a transaction has returned a generator that holds tx, as a decorated one with yield does.

    A generator expression may hold it too, to yield what tx has read. Writes to a finished Tx fail anyway.
    """
    if not inspect.isgenerator(result) and not inspect.isasyncgen(result):
        return
    frame = getattr(result, "gi_frame", None) or getattr(result, "ag_frame", None)
    if frame and frame.f_code.co_name != "<genexpr>" and any(value is tx for value in frame.f_locals.values()):
        raise TypeError("the function of a transaction has returned a generator, whose body would run after the commit: return a list")


# -------------------------------------------------------------------------------------------------------------------------------- _turns.py
# Limits how many threads work at a time.


_WRITERS = 128  # calls with a turn at a time: more threads starve each other of the interpreter, and miss their answers
_TURN = 0.5  # after this a write does not count among those: it waits for its node, and needs no interpreter
_TURN_CHECK = 0.05  # how often to look for such writes while others are queued


class _Waiter(Protocol):
    """Waits for a turn. A threading.Event is one."""

    def set(self) -> None:
        """Says that the turn begins. It must not block, because the mutex of the turns is held."""


class _Turns:
    """Lets _WRITERS attempts of writes run at a time. A turn expires after _TURN, so that writes which hang do not stop the others.

    The write with the least time left goes first. So it waits for at most about _TURN, however many with more time are queued. An
    AsyncClient has further _Turns of its own, which its reads need too.
    """

    def __init__(self) -> None:
        self._mutex = threading.Lock()  # guards all attributes
        self._running: Dict[_Waiter, float] = {}  # when each turn expires
        self._queue: List[Tuple[float, int, _Waiter]] = []  # a heap, by the time at which each gives up
        self._expiring = False  # a thread runs _expire

    @contextlib.contextmanager
    def turn(self, seconds: float) -> Iterator[bool]:
        """Waits at most so long, and yields whether the block has a turn."""
        granted = threading.Event()
        try:
            self.enter(granted, seconds)
            yield granted.wait(min(seconds, threading.TIMEOUT_MAX))
        finally:
            self.leave(granted)

    def enter(self, waiter: _Waiter, seconds: float) -> None:
        """Queues a waiter. After so many seconds, it is dropped without a turn."""
        with self._mutex:
            heapq.heappush(self._queue, (time.monotonic() + seconds, id(waiter), waiter))
            self._grant()
            if self._queue and not self._expiring:
                with contextlib.suppress(RuntimeError):  # the process may have no further thread; the next waiter tries again
                    threading.Thread(target=self._expire, name="ringkv turns", daemon=True).start()
                    self._expiring = True

    def leave(self, waiter: _Waiter) -> None:
        """Ends the turn of a waiter, if it has one."""
        with self._mutex:
            self._running.pop(waiter, None)
            self._grant()

    def _grant(self) -> None:
        """Hands out the turns that are free. The caller holds the mutex."""
        now = time.monotonic()
        while self._queue and len(self._running) < _WRITERS:
            until, _, granted = heapq.heappop(self._queue)
            if until >= now:  # otherwise its thread has given up
                self._running[granted] = now + _TURN
                granted.set()

    def _expire(self) -> None:
        """Ends expired turns while writes are queued. If it wakes late, it ends none: the interpreter is busy, and delays the writes."""
        while True:
            late = time.monotonic() + 2 * _TURN_CHECK
            time.sleep(_TURN_CHECK)
            with self._mutex:
                now = time.monotonic()
                if now < late:
                    self._running = {turn: end for turn, end in self._running.items() if end > now}
                    self._grant()
                if not self._queue:
                    self._expiring = False
                    return


# --------------------------------------------------------------------------------------------------------------------------- _contention.py
# What the transactions of one client share about the keys on which they conflict. The rules are those of the Go SDK.


_STALLED = 2.0  # A queue in which nobody has got a slot for so many seconds is abandoned, because its running function may hang.
_LIMIT_GROWTH = 1 / 8  # This is added to the limit of a queue for each writer that has finished without a conflict.
_HOT_CALLS = 32  # So many calls reserve a key at once, after a call that used only this key has lost. Their first runs would lose too.
_HOT_KEYS = 1024  # A client that knows so many hot keys forgets them all.


class _WaitQueue:
    """Orders the writers of keys that are written together. They run one at a time, or several while they do not conflict."""

    def __init__(self) -> None:
        self.keys: List[bytes] = []
        self.waiting: Dict[_Waiter, float] = {}  # They are in the order of arrival. The value is the time after which a commit is late.
        self.running = 0  # So many writers hold a slot.
        self.limit = 1.0  # It limits running. It is halved after a conflict, and grows after a success.
        self.last_slot = time.monotonic()
        self.last_run = 0.0  # The last holder of a slot took so many seconds before its commit.


class _Place:
    """The place of one writer in a queue. It waits for a slot, or holds one."""

    def __init__(self, queue: _WaitQueue, waiter: _Waiter) -> None:
        self.queue = queue
        self.waiter = waiter
        self.clean = True  # The writer has had no conflict while it held the slot.

    def has_slot(self) -> bool:
        return self.waiter not in self.queue.waiting


class _Contention:
    """The queues and the hot keys of a client, by full names. Threads and the tasks of any event loop may use it."""

    def __init__(self) -> None:
        self.queues: Dict[bytes, _WaitQueue] = {}  # A queue exists while a writer waits or runs in it, unless it is abandoned.
        self.hot: Dict[bytes, int] = {}  # The value is the number of calls that will still reserve the key at once.
        self._mutex = threading.RLock()  # It guards all changes. The garbage collector may end a task's call while a thread holds it.
        self._pid = os.getpid()

    def _locked(self) -> threading.RLock:
        if self._pid != os.getpid():  # A child has none of its parent's threads, which may have held slots or the mutex.
            self.queues = {}
            self._mutex = threading.RLock()
            self._pid = os.getpid()
        return self._mutex

    def enter(self, keys: Iterable[bytes], waiter: _Waiter, late: float, *, create: bool) -> Optional[_Place]:
        """Joins the queue of the first key that has one. With create, keys without a queue get that one, or a new one."""
        with self._locked():
            queue = next((self.queues[key] for key in keys if key in self.queues), None)
            if create:
                queue = queue or _WaitQueue()
                added = [key for key in dict.fromkeys(keys) if key not in self.queues]
                queue.keys += added
                self.queues.update(dict.fromkeys(added, queue))
            if not queue:
                return None
            queue.waiting[waiter] = late
            self._grant(queue)
            return _Place(queue, waiter)

    def patience(self, place: _Place) -> float:
        """Returns how much longer a writer should wait for its slot. If its queue has stalled, that is 0, and no later writer joins it."""
        with self._locked():
            left = place.queue.last_slot + _STALLED - time.monotonic()
            if left <= 0:
                self._remove(place.queue)
            return max(left, 0.0)

    def shrink(self, place: _Place) -> None:
        """Notes that the holder of a slot has had a conflict."""
        with self._locked():
            place.clean = False
            place.queue.limit = max(1.0, place.queue.limit / 2)

    def leave(self, place: _Place, run: float) -> None:
        """Gives up a slot, or the wait for one. The writer took run seconds before its commit."""
        with self._locked():
            queue = place.queue
            if not place.has_slot():
                del queue.waiting[place.waiter]
                return
            queue.running -= 1
            queue.last_run = run
            if place.clean:
                queue.limit += _LIMIT_GROWTH
            self._grant(queue)

    def _grant(self, queue: _WaitQueue) -> None:
        """Gives free slots to the writers that have waited longest.

        Writers that would be late after a run come last. Otherwise, in a queue that is longer than the timeouts, each would get its slot
        with too little time to use it.
        """
        while queue.running < int(queue.limit) and (waiting := queue.waiting.copy()):  # The garbage collector may end a waiting call.
            queue.last_slot = time.monotonic()
            commit = queue.last_slot + queue.last_run
            waiter = next((other for other, late in waiting.items() if commit <= late), next(iter(waiting)))
            if queue.waiting.pop(waiter, None) is not None:
                queue.running += 1
                waiter.set()
        if not queue.running:
            self._remove(queue)

    def _remove(self, queue: _WaitQueue) -> None:
        for key in queue.keys:
            self.queues.pop(key, None)
        queue.keys = []

    def mark_hot(self, key: bytes) -> None:
        with self._locked():
            if len(self.hot) >= _HOT_KEYS:
                self.hot.clear()
            self.hot[key] = _HOT_CALLS

    def forget_hot(self, key: bytes) -> None:
        with self._locked():
            self.hot.pop(key, None)

    def take_hot(self, key: bytes) -> bool:
        """Reports whether a call should reserve key before its first run, and counts that call."""
        with self._locked():
            left = self.hot.pop(key, 0)
            if left > 1:
                self.hot[key] = left - 1
            return left > 0


# --------------------------------------------------------------------------------------------------------------------------------- _runs.py
# Decides when the function of a transaction runs again after a conflict. The rules are those of the Go SDK.


_RESERVATION_TTLS = 1.0, 4.0  # A reservation lasts at least and at most so many seconds.
_RESERVATION_WAIT = 10.0  # A leader lets a request wait for so many seconds.
_RESERVATION_KEYS = 1024
_LONGEST_PAUSE = 30.0
_SHARED_RUNS = 32  # A call keeps its slot during a pause of up to so many runs, so the other callers of its client pause too.


class _TxClient(_Reader, Protocol):
    _contention: _Contention


class _ReservedKey(NamedTuple):
    kind: str  # It is "key" or "prefix".
    name: bytes  # It lacks the prefix of the client.


class _Stale(Exception):
    """Something has changed that a transaction has read."""

    def __init__(self, reason: str, lost: Sequence[bytes] = ()) -> None:
        super().__init__(reason)
        self.lost = lost  # These keys have changed. It is empty if they are not known.


class _Runs:
    """One call of run_transaction. Its caller must call end.

    A run that follows a conflict first waits for the other callers of its client, and then for a reservation of its keys. Both waits are in
    the order of arrival, so no call starves. A call pauses only if it loses again: the nodes may give no reservations, or the
    function may use other keys in each run.
    """

    def __init__(self, client: _TxClient, limit: float) -> None:
        self._client = client
        self._contention = client._contention
        self._started = time.monotonic()  # This is the start of the current run, moved forward by its waits.
        self.limit = limit
        self.deadline = self._started + limit
        self.reserve = _reserve(limit)
        self._late = self.deadline - self.reserve  # A later commit may be cut short, which leaves its outcome unknown.
        self._computed = 0.0  # The last run took so many seconds before its commit.
        self._count = 0
        self._pause_limit = 0.0
        self._waited = False  # The current run has waited for a slot or a reservation, successfully or not.
        self._place: Optional[_Place] = None
        self._asked: List[_ReservedKey] = []  # The current run has asked to reserve these.
        self._hot_key: Optional[bytes] = None  # The current run has asked for this key only because it is hot.
        self._hot_mutex = threading.Lock()  # It guards _hot_key, because the tasks of an AsyncTx may read at the same time.
        self.items: Dict[bytes, Optional[Item]] = {}  # These came with the reservation, and may be outdated. None is an absent key.
        self._ended = False
        self.reservation = ""  # This is the id of the reservation that the run holds.

    def begin(self) -> None:
        self._count += 1
        _attempted(self._count)

    def must_queue(self, keys: Sequence[bytes]) -> bool:
        """Reports whether a read of these keys must first wait for a slot. A run waits at most once."""
        queues = self._contention.queues
        return bool(queues) and not self._place and not self._waited and any(self._client._prefix + key in queues for key in keys)

    def slot_waits(self, keys: Sequence[bytes], waiter: _Waiter, *, create: bool = False) -> Iterator[float]:
        """Joins the queue of keys. Until the call has a slot or gives up, it yields the seconds for which the caller must await waiter."""
        if self._place or not keys:
            return
        began = time.monotonic()
        self._waited = True
        self._place = place = self._contention.enter([self._client._prefix + key for key in keys], waiter, self._late, create=create)
        while place and not place.has_slot():
            seconds = min(self._contention.patience(place), self._late - time.monotonic())
            if seconds <= 0:
                self._leave_queue()
                break
            yield seconds
        self._started += time.monotonic() - began

    def await_slot(self, keys: Sequence[bytes], *, create: bool = False) -> None:
        """Is slot_waits for a thread."""
        granted = threading.Event()
        for seconds in self.slot_waits(keys, granted, create=create):
            granted.wait(seconds)

    def before_use(self, keys: Iterable[Optional[bytes]]) -> None:
        """Gives up the reservation of a hot key if the run goes on to another key.

        A transaction may have locked the other key, and wait for the hot one.
        """
        if not self._asked:
            return
        with self._hot_mutex:
            if self._hot_key is not None and any(key != self._hot_key for key in keys):
                self._contention.forget_hot(self._client._prefix + self._hot_key)
                self.release()
                self._hot_key = None
                self._asked = []

    def before_read(self, keys: Sequence[bytes]) -> None:
        self.before_use(keys)
        if self.must_queue(keys):
            self.await_slot(keys)

    def before_get(self, key: bytes) -> None:
        """Is before_read for a key that is read alone. It reserves a hot key."""
        self.before_read([key])
        if not self._contention.hot:
            return
        with self._hot_mutex:
            if not self._asked and self._contention.take_hot(self._client._prefix + key):
                self._ask([_ReservedKey("key", key)])
                self._hot_key = key

    def before_commit(self) -> bool:
        """Reports False if other writers have made the call too late for writes.

        The holder of a reservation commits in any case. In a queue that is longer than the timeouts, every turn comes at the last moment.
        """
        now = time.monotonic()
        self._computed = now - self._started
        return bool(self.reservation) or self._count <= 1 and not self._waited or now <= self._late

    def note_ended(self, reservation: str) -> None:
        """Notes that a node has judged a request. If that has named the reservation, the node has ended it."""
        if reservation:
            self.reservation = ""

    def pause_after(self, stale: _Stale) -> float:
        """Returns the pause after a run that has lost. It raises a ConflictError if there is no time for another run.

        Runs that lose load the nodes, and enough of them bring the commits to a halt. So the pause is measured in runs, which take longer
        then, and it grows fourfold each time.
        """
        now = time.monotonic()
        if now + self._computed > self._late:
            reason = str(stale).removeprefix("transaction: ")
            raise ConflictError(f"transaction: {reason}, again and again until the time was over") from None
        pause = 0.0
        if self._place:
            self._contention.shrink(self._place)
        if self._count > 1:
            run = max(now - self._started, 0.001)
            self._pause_limit = min(4 * max(self._pause_limit, run), _LONGEST_PAUSE)
            pause = min(random.random() * self._pause_limit, 0.75 * (self._late - now))
            if pause > _SHARED_RUNS * run:
                self._leave_queue()
        self._started = now + pause
        self._waited = False
        return pause

    def reserve_for_next_run(self, wanted: Sequence[_ReservedKey]) -> None:
        keys = list(itertools.islice(dict.fromkeys([*wanted, *self._asked]), _RESERVATION_KEYS))
        if keys:
            self._ask(keys)
        # A function with several keys reads one after the other, in any order. If calls reserved their first key, they would wait for each
        # other. And a first run gets the shortest reservation, which a slow function would outlast.
        if self.reservation and len(keys) == 1 and keys[0].kind == "key" and 2 * self._computed <= _RESERVATION_TTLS[0]:
            self._contention.mark_hot(self._client._prefix + keys[0].name)

    def reserve_key(self, key: bytes, computed: float) -> None:
        """Reserves one key for a caller that has no function, and needs computed seconds before its commit."""
        self._computed = computed
        self._ask([_ReservedKey("key", key)])

    def _ask(self, keys: List[_ReservedKey]) -> None:
        """Asks for a reservation that outlasts the function. If none can, the other writers would wait in vain."""
        began = time.monotonic()
        self._asked = keys
        self._hot_key = None
        self.items = {}
        self._waited = True
        least, most = _RESERVATION_TTLS
        wait = min(self._late - self._computed - began, _RESERVATION_WAIT)
        if wait >= 0.001 and self._computed < most:
            with contextlib.suppress(Error):  # The run can do without. If the cause lasts, its reads report it.
                self._request(keys, min(max(2 * self._computed, least), most), wait)
        self._started += time.monotonic() - began
        if self._ended:  # The task was canceled while this thread waited.
            self.release()

    def _request(self, keys: List[_ReservedKey], ttl: float, wait: float) -> None:
        names = [_json_field(key.kind, self._client._prefix + key.name, key.kind) for key in keys]
        body = json.dumps({"keys": names, "ttl": _go_duration(ttl)}).encode()
        request = _Request("transaction", "POST", f"/v1/reservations?timeout={_go_duration(wait)}", body, slow=True)
        answer = self._client._send(request, max(self.deadline - time.monotonic(), 0.0)).json()
        self.reservation = answer.get("id", "")
        for fields in answer.get("items", []):
            key = _short(self._client._prefix, fields)
            ttl = fields["ttl_ms"] / 1000 if "ttl_ms" in fields else None
            content_type = _text(_from_json(fields, "content_type") or b"") or _OCTETS
            item = Item(key, _from_json(fields, "value") or b"", fields["version"], ttl, content_type)
            self.items[_bytes(key, "key")] = item if item.version else None

    def release(self) -> None:
        """Ends the reservation, unless the commit has done that. It sends a request only if there is one."""
        reservation, self.reservation = self.reservation, ""
        if not reservation:
            return
        outer = _interruption.set(None)  # The other writers must not wait for a task that was canceled.
        try:
            with contextlib.suppress(Error):  # It expires anyway.
                self._client._send(_Request("transaction", "DELETE", f"/v1/reservations/{reservation}"), _RESERVATION_TTLS[0])
        finally:
            _interruption.reset(outer)

    def _leave_queue(self) -> None:
        place, self._place = self._place, None
        if place:
            self._contention.leave(place, self._computed)

    def end(self) -> None:
        """Leaves the queue. It does not block."""
        self._ended = True
        self._leave_queue()


# ----------------------------------------------------------------------------------------------------------------------------------- _tx.py
# Transactions that run a function, and run it again after a conflict.


class Tx(_Operations):
    """One run of a function that Client.run_transaction calls. Its writes happen when the function has returned.

    From then on it refuses writes and conditions with a RuntimeError, because nothing would commit them.
    """

    _client: _TxClient

    def __init__(self, client: _TxClient, runs: _Runs) -> None:
        super().__init__(client)
        self._deadline = runs.deadline
        self._runs = runs
        self._result: Optional[TxnResult] = None  # of its commit
        self._stale: Optional[_Stale] = None  # why check has failed: the function runs again, even if it has caught that error
        self._read: Dict[bytes, Optional[Item]] = {}
        self._unconfirmed = False  # an item in _read has come with a reservation, so it may be outdated
        self._listed = Txn(client)  # has the conditions that list adds
        self._prefixes: List[bytes] = []  # of the calls of list
        self._refused_read = False  # a read has come too late, even if the function has caught that error
        self._finished = False  # the function has returned or raised

    @_hooked("txn get", "key")
    def get(self, key: Data) -> Optional[Item]:
        """Returns a key as this transaction has left it (with version 0) or read it, or as it is now; None if it is absent."""
        raw = _bytes(key, "key")
        if any(_entry_number(journal, raw) for journal in self._journals()):  # it may be the new entry
            raise self._read_too_late(raw, "append")
        for op in reversed(self._then):
            if op.cleared and raw in op.cleared:
                raise self._read_too_late(raw, "delete_range")
            if op.key == raw and op.kind in ("add", "patch", "append"):
                raise self._read_too_late(raw, op.kind)
            if op.key == raw and op.kind != "touch":
                return None if op.value is None else Item(_text(raw), op.value, 0)
        if raw not in self._read:
            self._runs.before_get(raw)
        if raw in (reserved := self._runs.items):
            self._unconfirmed = True
            self._read.setdefault(raw, reserved[raw])
        if raw not in self._read:
            # The tasks of an AsyncTx may read a key at the same time. All get the first result, which is the one that the commit checks.
            self._read.setdefault(raw, self._client.get(raw, timeout=self._left()))
        return self._read[raw]

    @_hooked("txn get many")
    def get_many(self, keys: Iterable[Data]) -> List[Optional[Item]]:
        """Returns the keys as get would, in their order, but without TTLs and content types. One request reads all that are not known yet."""
        names = _key_list(keys)
        _batched("txn get many", len(names))
        known = {*self._read, *self._runs.items, *(op.key for op in self._then if op.kind != "touch")}
        unknown = [name for name in dict.fromkeys(names) if name not in known]
        if unknown:
            self._runs.before_read(unknown)
            for name, item in zip(unknown, self._client._snapshot(unknown, self._left())):
                self._read.setdefault(name, item)
        return [self.get(name) for name in names]

    @_hooked("txn check")
    def check(self) -> None:
        """Verifies that everything read so far existed at one point in time. If not, it raises, and the function runs again.

        run_transaction checks before it returns, so call this only before work that must not see inconsistent values.
        """
        try:
            self._send([], [])
        except _Stale as e:
            self._stale = e
            raise

    @_hooked("txn list", "prefix")
    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100) -> List[Item]:
        """Returns the first keys of a range (see if_count), up to 1,000, with the writes of this transaction (with version 0).

        The transaction runs again if a key in the range changes, disappears or appears before the commit. If limit keys are
        returned, keys after the last one do not matter. Each key takes one of the commit's 1,024 conditions and operations.
        """
        wanted = _Range(prefix, start, end)
        head, low, high = wanted.prefix, wanted.start, wanted.end
        if not _has_tag(self._client._prefix + head):
            raise InvalidRequestError(f"{_quoted('list', prefix)}: the prefix of a range must contain a complete {{tag}}")
        if not 1 <= limit <= 1000:
            raise InvalidRequestError(f"{_quoted('list', prefix)}: the limit of a range must be from 1 to 1,000")
        if any(wanted.overlaps(_Range(journal + b"/", _entry_key(journal, 1), journal + b"/:")) for journal in self._journals()):
            raise self._read_too_late(head, "append")
        if any(op.cleared and wanted.overlaps(op.cleared) for op in self._then):
            raise self._read_too_late(head, "delete_range")
        written = {op.key: op for op in self._then if op.key and op.kind != "touch" and op.key in wanted}  # the last write of each key
        deleted = {key for key, op in written.items() if op.kind == "delete"}
        self._runs.before_read([head])
        self._prefixes.append(head)
        page = self._client.list(head, start=low, end=high, limit=limit + len(deleted), timeout=self._left())
        stored = {_bytes(item.key, "key"): item for item in page}
        keys = sorted({*stored, *written} - deleted)[:limit]
        if len(keys) == limit:
            high = keys[-1] + b"\0"
            stored = {key: item for key, item in stored.items() if key < high}
        items = [self.get(key) if key in written else stored[key] for key in keys]
        for key, item in stored.items():
            first = self._read.setdefault(key, item)
            if first is None or first.version != item.version:
                self._listed.if_version(key, item.version)  # beside the condition of the first read, so the commit fails
        # Versions are never reused, so they show that each key is unchanged, and the count then shows that there is no other.
        self._listed.if_count(head, start=low or OMITTED, end=high or OMITTED, min=len(stored), max=len(stored))
        return [item for item in items if item]

    def _replace(self, key: Data, old: Optional[Item], new: Optional[Data]) -> None:
        """Writes the result of the function of Client.update."""
        if new is not None:
            kind = old.content_type if old else None
            if old and old.content_encoding:  # nodes store it as the last parameter of the media type
                kind = f'{kind or _OCTETS}; ringkv-content-encoding="{old.content_encoding}"'
            self.put(key, new, keep_ttl=True, content_type=None if kind == _OCTETS else kind)
        elif old is not None:
            self.delete(key)

    def _add_condition(self, condition: Dict[str, Any]) -> Tx:
        self._check_running()
        return super()._add_condition(condition)

    def _append(self, op: _Op) -> Tx:
        self._check_running()
        return super()._append(op)

    def _check_running(self) -> None:
        if self._finished:
            raise RuntimeError("the function of this transaction has ended, so nothing would commit this: use tx only inside that function")

    def _read_too_late(self, key: bytes, kind: str) -> ValueError:
        self._refused_read = True
        article = "an" if kind in ("add", "append") else "a"
        return ValueError(f"{_text(key)!r} is read after {article} {kind}: its value is known only after the commit. Read it first")

    def _journals(self) -> Set[bytes]:
        """The journals that this run appends to."""
        return {op.key for op in self._then if op.key and op.kind == "append"}

    def _left(self) -> float:
        return max(min(self._deadline - time.monotonic(), self._runs.limit), 0.0)

    def _attempt(self, fn: Callable[[Tx], T]) -> T:
        """Runs fn once, and commits. Raises _Stale if something has changed that it has read, whatever fn has made of it."""
        try:
            result = fn(self)
        except Exception as raised:  # perhaps only because it has read keys at different points in time
            self._check_reads(raised)
            raise
        finally:
            self._finished = True
        _refuse_coroutine(result, "the function of a transaction")
        _refuse_generator_over(self, result)
        self._commit()
        return result

    def _check_reads(self, raised: Exception) -> None:
        """Returns if the function has raised its exception after consistent reads."""
        try:
            self._send([], [])
        except Error as failed:
            failed.args = (f"the reads that led to {raised!r} could not be checked: {failed}",)
            raise failed from raised

    def _commit(self) -> None:
        self._runs.before_use(op.key for op in self._then)
        try:
            self._result = self._send(self._if, self._then, self._runs.reservation if self._then else "")
        except (InvalidRequestError, AccessDeniedError) as refused:  # The node has not looked at the conditions.
            if self._unconfirmed:
                self._check_reads(refused)
            raise

    def _keys_to_reserve(self, stale: _Stale) -> List[_ReservedKey]:
        """Returns what the next run should reserve.

        That includes the keys that it only writes. Otherwise two holders could each wait for a key that the other has reserved. A key that
        it only reads may be one that all transactions read, so that counts only if it has changed.
        """
        keys = [*stale.lost, *(op.key for op in self._then if op.key)]
        return [_ReservedKey("prefix", prefix) for prefix in self._prefixes] + [_ReservedKey("key", key) for key in keys]

    def _send(self, conditions: Sequence[Dict[str, Any]], writes: Sequence[_Op], reservation: str = "") -> Optional[TxnResult]:
        """Commits writes if nothing has changed that was read; otherwise it raises _Stale. Returns None if that needs no request."""
        if self._stale:
            raise self._stale
        confirmed = not self._read or len(self._read) == 1 and not self._unconfirmed
        if not writes and not conditions and not self._listed._if and confirmed:
            return None
        txn = Tx(self._client, self._runs)
        txn._if += self._listed._if
        for key, item in self._read.copy().items():  # the read of a canceled task may still add one
            txn.if_version(key, item.version if item else 0)
        reads = len(txn._if)
        txn._if += conditions
        txn._then += writes
        if not self._runs.before_commit() and writes:
            raise _Stale("others were faster")
        try:
            result = txn._run("transaction", None, self._left(), self._runs.reserve, reservation)
        except ConflictError as e:
            raise _Stale(str(e)) from None
        except ConditionFailedError as e:
            self._runs.note_ended(reservation)
            lost = [_bytes(failure.key, "key") for failure in e.failed if failure.section == "if" and failure.index < reads]
            if lost:
                raise _Stale(str(e), [key for key in lost if key]) from None
            raise
        self._runs.note_ended(reservation)
        return result


def _run_transaction(client: _TxClient, fn: Callable[[Tx], T], limit: float) -> T:
    """See Client.run_transaction."""
    runs = _Runs(client, limit)
    try:
        while True:
            runs.begin()
            tx = Tx(client, runs)
            try:
                return tx._attempt(fn)
            except _Stale as e:
                stale = e
            finally:
                runs.release()
            time.sleep(runs.pause_after(stale))
            runs.await_slot(stale.lost, create=True)
            runs.reserve_for_next_run(tx._keys_to_reserve(stale))
    finally:
        runs.end()


# ------------------------------------------------------------------------------------------------------------------------------ _journal.py
# Reads the counter and the time stamps of a journal.


# The content types of protected keys, as in internal/keyformat. The id of its journal follows that of a counter.
_COUNTER_TYPE = "application/vnd.ringkv.journal;id="
_POSITION_TYPE, _GROUP_TYPE = "application/vnd.ringkv.position", "application/vnd.ringkv.group"


def _is_protected(item: Item) -> bool:
    return item.content_type in (_POSITION_TYPE, _GROUP_TYPE) or (item.content_type or "").startswith(_COUNTER_TYPE)


def _point_in_time(when: Union[datetime, timedelta]) -> datetime:
    if isinstance(when, timedelta) and when > timedelta():
        return datetime.now(timezone.utc) - when
    if isinstance(when, datetime) and when.utcoffset() is not None:
        return when
    raise InvalidRequestError(f"the time {when!r:.80}: pass a datetime with a time zone, or an age as a positive timedelta")


def _parse_time(text: str) -> Tuple[datetime, bool]:
    """Reads a time as the flags of ringkv do, and returns whether it is only a date. It guesses no zone. Raises a ValueError."""
    text = text.strip().upper()
    if re.fullmatch(r"\d{4}-\d\d-\d\d", text, re.ASCII):
        return datetime.fromisoformat(text).replace(tzinfo=timezone.utc), True
    found = re.fullmatch(
        r"(\d{4})-?(\d\d)-?(\d\d)[T ]+(\d\d):?(\d\d):?(?:(\d\d)(?:[.,](\d+))?)? *(?:([+-])(\d\d)(?::?([0-5]\d))?)? *([A-Z]*)", text, re.ASCII,
    )
    if not found:
        raise ValueError("it is no time")
    year, month, day, hour, minute, second = (int(part or 0) for part in found.groups()[:6])
    fraction, sign, hours, minutes, zone = found.groups("")[6:]
    if zone in ("AM", "PM") or not sign and zone not in ("Z", "UTC", "GMT"):  # names such as CST and IST stand for several zones
        raise ValueError("its zone or its hour is ambiguous")
    offset = timedelta(hours=int(hours or 0), minutes=int(minutes or 0))
    microsecond = int(fraction[:6].ljust(6, "0"))
    return datetime(year, month, day, hour, minute, second, microsecond, timezone(-offset if sign == "-" else offset)), False


class _Journal:
    """The key of a journal, during one call that reads or trims it. timeout is for each request."""

    def __init__(self, client: _Reader, op: str, key: Data, timeout: Optional[Seconds]) -> None:
        self._client, self._timeout = client, timeout
        self.key, self.op = _bytes(key, "key"), _quoted(op, key)
        if not _has_tag(_full(client._prefix, key)):
            raise InvalidRequestError(f"{self.op}: the key of a journal must contain a complete {{tag}}, as ledger/{{7}} does")
        if len(_entry_key(client._prefix + self.key, 1)) > 1024:
            raise InvalidRequestError(f"{self.op}: the key of a journal is at most 1,004 bytes long")

    def count(self, counter: Optional[Item]) -> int:
        """The number in its counter; 0 if that is absent."""
        if counter and not re.fullmatch(rb"[0-9]{1,19}", counter.value):
            raise InvalidRequestError(f"{self.op}: the key is not the counter of a journal: its value is {counter.value!r:.40}")
        return counter.number if counter else 0

    def count_earlier(self, stamp: str, since: datetime, last: int) -> int:
        """Finds the first entry up to last whose stamp is at or after since. Returns its number minus 1, or last if there is none."""
        low, high, result = 0, last, last  # the entries up to low are earlier; those above high are not, and the first follows result
        while low < high:
            middle = (low + high) // 2
            entry = self.first(middle + 1, high)
            if entry is None:
                high = middle
            elif self._stamp(entry, stamp)[0] < since:
                low = entry.number
            else:
                high, result = middle, entry.number - 1
        return result

    def first(self, low: int, high: int) -> Optional[Entry]:
        """The first entry whose number lies within these inclusive bounds."""
        start, end = _entry_key(self.key, low), _entry_key(self.key, high + 1)
        while item := next(self._client.list(self.key + b"/", start=start, end=end, limit=1, timeout=self._timeout), None):
            key = _bytes(item.key, "key")
            if number := _entry_number(self.key, key):
                return Entry(Position(number, item.version), item.value)
            start = key + b"\0"
        return None

    def _stamp(self, entry: Entry, name: str) -> Tuple[datetime, bool]:
        """The time in a member of an entry, and whether that is only a date, which stands for 00:00 UTC."""
        try:
            text = entry.json()[name]
        except (ValueError, LookupError, TypeError):
            raise InvalidRequestError(
                f"{self.op}: entry {entry.number} has no member {name!r} with a time: name the stamp that the appends use. "
                f"The entry is {entry.value!r:.80}"
            ) from None
        try:
            return _parse_time(text if isinstance(text, str) else "")
        except ValueError as e:
            raise InvalidRequestError(
                f"{self.op}: entry {entry.number} has the unreadable stamp {text!r:.80}: {e}. Want a date, or a time with its zone as Z or "
                "as an offset, such as 2030-01-31T14:05:00Z or 2030-01-31T15:05:00+01:00"
            ) from None


# ----------------------------------------------------------------------------------------------------------------------------- _follower.py
# Reads the entries of a journal in order.


_POLL = 5.0  # how often a follower reads its journal if no watch wakes it
_ROUND_ENTRIES, _ROUND_BYTES = 500, 4 << 20  # a follower stops reading when it has so many entries, or bytes of them


class Follower:
    """The entries of a journal, in order and without gaps: iterate over it, or call poll. One thread at a time may use it.

    with kv.follow("ledger/{7}", after=stored_position) as entries:
        for entry in entries:
            handle(entry.json(), entry.position)

    It lists the entries, and a watch only wakes it, so it survives a pause of any length. It raises a TrimmedError if the next entry
    is gone, and a JournalChangedError if entries that it has read were replaced.

    To handle each entry exactly once, store its position in the transaction of its effect, on the condition of the old position. Keep
    the last entry that was handled when you trim the journal, or a restore can go unnoticed.

    Each read of the journal reaches the client's hook as a call "follow". Waiting does not.
    """

    position: Optional[Position]  # of the last entry that was returned; before the first, the one that was given

    def __init__(
        self, client: _Reader, key: Data, after: Union[Position, Data, None], timeout: Optional[Seconds], page: int = 0, op: str = "follow",
    ) -> None:
        self._journal = _Journal(client, op, key, None)
        self._page_size = page or _ROUND_ENTRIES  # at least 2, because a listing begins with the entry at position
        self._client, self._key, self._op = client, self._journal.key, self._journal.op
        start = None if after is None else Position.parse(str(after) if isinstance(after, Position) else after)
        self.position = None if start == Position(0, 0) else start
        self._origin: Optional[Position] = None  # stands in for a position of None: it lies before the entry that is due first
        self._entries: List[Entry] = []  # read but not returned yet, the next one last
        self._error: Optional[Error] = None  # is raised after them
        self._behind = True  # the journal has more, so the next read need not wait
        self._gap = (0, 0)  # if the last read had one: the number that it lacked, and the highest one that it saw
        self._count = 0  # The counter had this number at the last read.
        self._counter_version = 0  # changes up to this version need not wake it
        self._read_at = self._watch_at = 0.0  # when the next read, and the next attempt to watch, are due
        self._watch: Optional[Watch] = None
        self._closed = threading.Event()
        until = time.monotonic() + client._limit(timeout)
        self._read(timeout)
        while not self._at():  # a later poll would skip what is deleted until then
            self._read(until - time.monotonic())

    def __enter__(self) -> Follower:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def __iter__(self) -> Follower:
        return self

    def __next__(self) -> Entry:
        entry = self.poll()
        if entry is None:
            raise StopIteration
        return entry

    def close(self) -> None:
        """Stops following. Any thread may call it; an iteration ends then."""
        self._closed.set()
        self._disconnect()

    def poll(self, timeout: Optional[Seconds] = None) -> Optional[Entry]:
        """Waits for the next entry, at most for timeout. Returns None if there is none, or if the follower is closed.

        It reads the journal before it returns None, so poll(0) returns None only at the end. That read has the client's time limit.
        After its UnavailableError, poll may be called again. Without a timeout it waits through outages.
        """
        until = float("inf") if timeout is None else time.monotonic() + _seconds(timeout)
        self._behind = self._behind or timeout is not None
        while not self._closed.is_set():
            if entry := self._buffered():
                return entry
            if self._error:
                self._disconnect()
                raise self._error
            if not self._behind and not self._wait(until):
                return None
            self._behind = True
            try:
                self._read(None)
            except UnavailableError:
                if timeout is not None:
                    raise
                self._closed.wait(1.0)
        return None

    def _buffered(self) -> Optional[Entry]:
        """Returns the next entry if it has been read already. It never blocks."""
        if not self._entries:
            return None
        self.position = self._entries[-1].position
        return self._entries.pop()

    def _page(self, timeout: Optional[Seconds] = None) -> List[Entry]:
        """Returns the next entries; none at the journal's end. _behind then says whether more may follow."""
        while not self._entries and self._behind:
            if self._error:
                raise self._error
            self._read(timeout)
        page = self._entries[::-1]
        self._entries = []
        if page:
            self.position = page[-1].position
        return page

    def _at(self) -> Optional[Position]:
        """The position that the next entry must follow; None only until the first entry that is left is known."""
        return self.position or self._origin

    @_hooked("follow", "self._key")
    def _read(self, timeout: Optional[Seconds]) -> None:
        """Reads the entries after position, and judges the journal. If it raises, it has changed nothing."""
        # The counter comes first. All entries up to it are committed, so the listing has those that still exist. A counter that
        # was read afterwards could be ahead of the listing. And it is never below an entry that was read before it.
        counter = self._client.get(self._key, timeout=timeout)
        count = self._journal.count(counter)
        found, more = self._list(timeout)
        self._counter_version, self._read_at = counter.version if counter else 0, time.monotonic() + _POLL
        self._count = count
        if more:
            self._disconnect()  # its events would only pile up
        at = self._at()
        if at and count < at.number:
            how = f"the counter is at {count}, below the position {at}: a restore or a writer has reset it"
            self._error = self._changed(at, how)
        elif at and found and found[0].number == at.number and at.version not in (0, found[0].position.version):
            version = found[0].position.version
            self._error = self._changed(at, f"the entry at position {at} has the version {version}: a restore or a writer has replaced it")
        else:
            self._take([entry for entry in found if not at or entry.number > at.number], count, more)

    def _changed(self, at: Position, how: str) -> JournalChangedError:
        error = JournalChangedError(
            f"{self._op}: {how}. If entry {at.number} was only copied, follow after {at.number}.0. "
            "Otherwise compare the journal with what the consumer has done, and choose a new position"
        )
        error.position, error._reason = at, how
        return error

    def _list(self, timeout: Optional[Seconds]) -> Tuple[List[Entry], bool]:
        """Returns some entries from the one at position on, and whether there may be more.

        The next listing begins at position again, and not at a cursor: the journal may have been restored while the caller paused.
        """
        found: List[Entry] = []
        at = self._at() or Position.START
        size, start = 0, _entry_key(self._key, max(at.number, 1))
        while True:
            listed = 0
            for item in self._client.list(self._key + b"/", start=start, end=self._key + b"/:", limit=self._page_size, timeout=timeout):
                key = _bytes(item.key, "key")
                listed, start = listed + 1, key + b"\0"
                if number := _entry_number(self._key, key):
                    found.append(Entry(Position(number, item.version), item.value))
                    size += len(item.value)
                if len(found) >= self._page_size or size >= _ROUND_BYTES and len(found) > 1:
                    return found, True
            if listed < self._page_size:
                return found, False

    def _take(self, found: List[Entry], counter: int, more: bool) -> None:
        """Queues the entries that follow position without a gap.

        A listing has every write that a read saw before it began, but of later ones any part: entry 43 without 42, for example. So an
        entry is gone only if a listing lacks it although a number at least as high was seen earlier.
        """
        lacked, seen = self._gap
        committed = max(counter, seen)  # before the listing began
        highest = max(committed, found[-1].number) if found else committed
        first = min(found[0].number, committed + 1) if found else committed + 1  # all lower ones after position are gone
        if not self._at() and (not found or found[0].number == first):  # otherwise an earlier entry may be half committed
            self._origin = Position(first - 1, 0) if first > 1 else Position.START
        at = self._at()
        wanted = at.number + 1 if at else first
        self._entries = [entry for number, entry in enumerate(found, wanted) if entry.number == number][::-1]
        wanted += len(self._entries)
        gap = len(self._entries) < len(found) or not more and wanted <= highest
        self._gap = (wanted, highest) if gap else (0, 0)
        self._behind = more or gap
        if gap and wanted == lacked and at:
            how = f"entry {wanted} was deleted or has expired, and the journal continues with entry {first}"
            self._error = error = TrimmedError(f"{self._op}: {how}. To accept the loss, follow after {first - 1}.0")
            error.first, error._reason = first, how

    def _wait(self, until: float) -> bool:
        """Waits until the journal may have changed. Returns False if the time is over first, or the follower is closed."""
        end = min(self._read_at, until)
        try:
            if not self._watch and self._watch_at <= time.monotonic() < end:
                self._watch = Watch(self._client, self._key, None, end - time.monotonic(), exact=True)
                if not self._closed.is_set():
                    return True  # an append may have preceded the watch
                self._disconnect()
            while (watch := self._watch) and time.monotonic() < end and (event := watch.poll(end - time.monotonic())):
                if event.version > self._counter_version:
                    return True
        except Error:  # polls find every entry too, only later
            self._disconnect()
            self._watch_at = time.monotonic() + _POLL
        return not self._closed.wait(max(0.0, end - time.monotonic())) and self._read_at <= until

    def _disconnect(self) -> None:
        watch, self._watch = self._watch, None
        if watch:
            watch.close()


class _EntryPages:
    """One call of Client.entries. It sends requests only for next_page."""

    def __init__(self, client: _Reader, key: Data, after: Union[Position, Data, None]) -> None:
        self._open = functools.partial(Follower, client, key, after, op="entries")
        self._follower: Optional[Follower] = None
        self._last = 0  # The counter had this number at the first read.
        self.ended = False

    def next_page(self, timeout: Optional[Seconds]) -> List[Entry]:
        if not self._follower:
            self._follower = self._open(timeout)
            self._last = self._follower._count
        page = self._follower._page(timeout)
        # If the counter has grown, the entries after _last are new. If it has not, they show that the counter is behind its journal, and
        # a further read reports that.
        rest_is_new = bool(page) and page[-1].number >= self._last and self._follower._count > self._last
        self.ended = rest_is_new or not self._follower._behind
        return page


# --------------------------------------------------------------------------------------------------------------------------------- _bulk.py
# Makes bulk work yield to the other clients of the cluster. The rules are those of the Go SDK.


_REST_FACTOR = 4  # Bulk work rests so many times as long as its last commit took.
_LONGEST_REST = 5.0  # This limits the rest after a commit that was slow for another reason, such as an election.
_OTHER_CLIENTS_FOR = 2 * _LONGEST_REST  # A node's report of other clients counts for so long, unless the node responds again.

_is_bulk: contextvars.ContextVar[bool] = contextvars.ContextVar("ringkv bulk", default=False)


@contextlib.contextmanager
def _as_bulk() -> Iterator[None]:
    """Marks the requests of a block as bulk work. Nodes do not take them for another client, and say whether they have any."""
    token = _is_bulk.set(True)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # Python destroys a task of a closed loop outside that task's context.
            _is_bulk.reset(token)


class _Rester:
    """Paces one piece of bulk work. While a node has other clients, the work rests after each commit."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._rested = 0.0  # The rest for the last commit ends then.

    def has_other_clients(self) -> bool:
        return any(time.monotonic() - node.other_clients_at < _OTHER_CLIENTS_FOR for node in self._cluster.nodes)

    def seconds(self) -> float:
        """Returns how long the work must rest before it prepares its next commit."""
        return max(self._rested - time.monotonic(), 0.0) if self.has_other_clients() else 0.0

    def rest(self) -> None:
        """Rests in this thread. The cancellation of its task ends the rest."""
        if interruption := _interruption.get():
            interruption.event.wait(self.seconds())
        else:
            time.sleep(self.seconds())

    @contextlib.contextmanager
    def working(self) -> Iterator[None]:
        """Measures a commit or a read, even one that fails. The longest of them decides the next rest."""
        began = time.monotonic()
        try:
            yield
        finally:
            now = time.monotonic()
            self._rested = max(self._rested, now + min(_REST_FACTOR * (now - began), _LONGEST_REST))


# ------------------------------------------------------------------------------------------------------------------------------ _misfits.py
# Tells the program about misfits: records that might match a request, but have a field that does not fit its type.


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


# --------------------------------------------------------------------------------------------------------------------------------- _call.py
# Judges the attempts of one request: whether to retry, whether the outcome is unknown, and which error to raise.


_FIRST_CONTACT = 3.0  # how long to look for a first node that answers: the addresses may be wrong
_ERRORS: Dict[str, Type[Error]] = {
    "condition_failed": ConditionFailedError,
    "conflict": ConflictError,
    "idempotency_key_reused": KeyReusedError,
    "lock_held": LockHeldError,
    "lock_lost": LockLostError,
    "cursor_too_old": CursorTooOldError,
    "index_not_found": IndexNotFoundError,
    "index_exists": IndexExistsError,
    "protected": ProtectedError,
    "not_a_journal": NotAJournalError,
    "restore_incomplete": RestoreIncompleteError,
    "unauthorized": AccessDeniedError,
    "forbidden": AccessDeniedError,
    "disk_full": UnavailableError,
    "request_timeout": UnavailableError,
    "too_many_requests": UnavailableError,
}

# Even from a proxy, these statuses mean that another attempt may succeed.
_TRY_AGAIN = {408: "request_timeout", 429: "too_many_requests"}

# In the text of a problem with one of these codes, the full name of a key follows these words.
_BEFORE_A_NAME = {"forbidden": " for ", "invalid_request": " did you mean ", "protected": "", "not_a_journal": ""}


class _Call:
    """What is known about one request while it is sent to one node after the other."""

    def __init__(self, request: _Request, prefix: bytes, deadline: float, token: Optional[str]) -> None:
        """token is that of an earlier call with the same idempotency key whose outcome is unknown, if there is one."""
        self.token = token or ""  # of the last attempt
        self.request, self.deadline, self.started = request, deadline, time.monotonic()
        self._prefix = prefix  # of the client
        self.tried: Set[_Node] = set()
        self.attempts = 0
        self.once = False  # the first refusal ends the call, unless an attempt is in doubt
        self.failure: Error = UnavailableError("there was no time to ask a node")
        self._doubt = token is not None  # an attempt without a clear answer may have taken effect, or may do so later
        self._unreached = ""  # about the last node that did not get the request
        self._untrusted = ""  # about the last node that runs, but whose certificate was refused
        self._foreign: Dict[str, _Answer] = {}  # by address: what other programs have answered
        self._after = 0.0  # the node's Retry-After
        self._backoff = 0.025
        self._node_is_late = math.inf  # from then on, the node may end a total for lack of time
        self._interruption = _interruption.get()
        self._reserve = _reserve(deadline - self.started) if request.timed else 0.0

    def spare_time(self) -> Optional[float]:
        """How long the next attempt may wait and still leave time for its answer. None for no limit: a call in doubt has nothing to lose."""
        if self._doubt or not self._reserve:
            return None
        needed = 1.5 * (max(self._reserve, self.request.reserve) if self.failure.node else self._reserve)
        return self.deadline - time.monotonic() - needed

    def check_interruption(self) -> None:
        """Raises the error of the call if it must begin no further attempt."""
        if self._interruption and self._interruption.event.is_set():
            self.failure = UnavailableError(f"{self.request.op}: {self._interruption.reason}")
            raise self._given_up([]) if self._doubt else self.failure

    def too_late(self, pause: float = 0.0) -> bool:
        spare = self.spare_time()
        return spare is not None and spare < pause

    def late_error(self, why: str = "") -> Error:
        """The error of a call whose next attempt is too late."""
        if self.failure.node:
            return self.failure
        return UnavailableError(f"{self.request.op}: it was not sent: too little time was left{why}{self._unreached}")

    def node_millis(self) -> int:
        """How long the node may take for an attempt that begins now."""
        now = time.monotonic()
        left = min(self.deadline - now, self.request.longest_attempt)
        seconds = left - min(max(self._reserve, self.request.reserve), left / 2)
        self._node_is_late = now + 0.75 * seconds  # it keeps up to a quarter for the answers of other nodes
        return max(int(1000 * seconds), 0)

    def may_use(self, token: str) -> bool:
        """Whether the next attempt may have this access token. Nodes recognize a retry only under the same principal."""
        return not self._doubt or not self.request.idempotency_key or _principal(token) == _principal(self.token)

    def not_reached(self, node: _Node, cause: Exception) -> None:
        """Notes that a node did not get the request. What another one has answered says more."""
        if isinstance(cause, ssl.SSLCertVerificationError):
            self._untrusted = f"the certificate of {node.address} is not trusted: {cause}"
        if isinstance(cause, _NotRingkv) and cause.answer.status < 500 and cause.answer.status not in _TRY_AGAIN:
            self._foreign[node.address] = cause.answer  # the other statuses may be of a proxy that is busy, or whose nodes are down
        if isinstance(cause, _NotRingkv) and cause.answer.status == 429:  # its proxy has refused the question too
            self._after, self.failure = cause.answer.retry_after(), self.error(cause.answer, {})
            self.failure.node = node.address
        if not self.failure.node:
            self.failure = UnavailableError(f"{node.address} does not answer: {cause}")
            self._unreached = f" (last: {self.failure})"

    def no_answer(self, node: _Node, cause: Exception) -> None:
        """Notes that the request may have arrived, but got no complete answer."""
        if not self.failure.node:
            self.failure = UnavailableError(f"{node.address} broke off: {cause or type(cause).__name__}")
        self._doubt = self._doubt or self.request.write
        if self._doubt and not self.request.repeat:
            raise self._given_up([])

    def finished(self, node: _Node, answer: _Answer) -> bool:
        """Judges an answer: True if it is the result, False if the request is to be sent again. Raises final errors."""
        if answer.status < 300 or answer.status == 304:
            return True
        problem = answer.problem()
        code = problem.get("code", "")
        if code and code == self.request.absent:
            return True
        if code == "lock_lost" and self.request.method == "DELETE" and self._doubt:
            return True  # the first attempt has released it
        error = self.error(answer, problem)
        error.node = node.address
        if code in ("condition_failed", "idempotency_key_reused", "lock_lost", "lock_held", "index_exists"):
            raise error  # this holds for all attempts
        error._outlasted = self.request.total and code in ("unavailable", "overloaded") and time.monotonic() >= self._node_is_late
        if error._outlasted:
            raise error  # another attempt would compute the same, in no more time
        self._after, self.failure = answer.retry_after(), error
        server = answer.status >= 500 and code != "disk_full"
        unclear = server or answer.status == 408  # a proxy may send that after it has passed the request on
        self._doubt = self._doubt or self.request.write and problem.get("outcome", "unknown" if unclear else "") == "unknown"
        # A node says if it will never be ready.
        again = problem.get("retryable") or answer.status in _TRY_AGAIN or server and code != "not_ready"
        error._refusal = bool(again) and self.once and not self._doubt
        if not again or error._refusal or self._doubt and not self.request.repeat:
            raise self._given_up([])
        return False

    def pause(self, met: bool, nodes: List[str]) -> None:
        """Waits before the next attempt. Raises the last error if there is no time for one."""
        now = time.monotonic()
        pause = max(self._after, random.uniform(0.5, 1) * self._backoff)
        silent = not self.failure.node and now - self.started > _FIRST_CONTACT and len(self.tried) >= len(nodes)
        nobody = not met and (len(self._foreign) >= len(nodes) or silent)
        if now + pause >= self.deadline or nobody or self.failure.node and self.too_late(pause):
            raise self._given_up(nodes, met)
        if self.request.stop:
            if self.request.stop.wait(pause):
                raise _GivenUp()
        elif self._interruption:
            self._interruption.event.wait(pause)
        else:
            time.sleep(pause)
        self._after, self._backoff = 0.0, min(2 * self._backoff, 1.0)

    def _given_up(self, nodes: List[str], met: bool = True) -> Error:
        op = self.request.op
        if self._doubt:
            refused = self.failure.code == "unauthorized"
            advice = ". Only a token with the same name can find that out. Otherwise read the keys" if refused else ""
            unknown = OutcomeUnknownError(f"{op}: it may have happened, or may still happen. {self.failure}{advice}")
            unknown.idempotency_key = self.request.idempotency_key
            unknown.code, unknown.node = self.failure.code, self.failure.node
            return unknown
        if self.failure.node:
            self.failure._retry_after = self._after
            return self.failure
        if self._untrusted:
            return UnavailableError(f'{op}: {self._untrusted}. Write the output of "ringkv ca" into the file of ca or RINGKV_CA')
        if self._foreign and not met:
            address, answer = next(iter(self._foreign.items()))
            kind = InvalidRequestError if len(self._foreign) >= len(nodes) else UnavailableError
            return kind(f"{self.error(answer, {})}. {address} is not a ringkv HTTP address, and no node answers at {', '.join(nodes)}")
        advice = 'Start a node again. If they never return, "ringkv salvage" saves what is on their disks'
        if not met:
            advice = 'Check the addresses in Client(…) or RINGKV_NODES, and that the nodes run; "ringkv dev" starts a first cluster'
        return UnavailableError(f"{op}: no answer from {', '.join(nodes)} (last: {self.failure}). {advice}")

    def error(self, answer: _Answer, problem: Dict[str, Any]) -> Error:
        """The error that an answer with this problem stands for."""
        code = problem.get("code", _TRY_AGAIN.get(answer.status, ""))
        if code == "misfits":
            return self._misfits_error(problem)
        failed = problem.get("failed", [])
        kind = LockLostError if any("lock" in f or "lock_b64" in f for f in failed) else _ERRORS.get(code)
        if any(f.get("code") == "not_json" for f in failed):
            kind = NotJSONError
        if kind is None:
            kind = UnavailableError if answer.status >= 500 or problem.get("retryable") else InvalidRequestError
        detail = problem.get("detail") or problem.get("title") or f"status {answer.status}: {answer.excerpt(200)!r}"
        if b"HTTP request to an HTTPS server" in answer.body:
            detail = "the cluster has a secret: pass ca and token_file to Client, or set RINGKV_CA and RINGKV_TOKEN_FILE"
        if answer.status == 426 and b"ringkv" in answer.body:  # its text is meant for another node
            detail = "this is the peer port of a node: use its --http address"
        if self._prefix:
            detail = self._without_prefix(detail, code, failed)
        error = kind(f"{self.request.op}: {detail}")
        error.code, error.replayed = code, answer.replayed
        error._where = problem.get("where", "")
        if isinstance(error, KeyReusedError):
            error.earlier_status = problem.get("earlier_status", 0)
        if isinstance(error, ConditionFailedError) and self.request.key:
            error.failed = [Failure("if", 0, self.request.key, problem.get("version", 0), "")]
        elif isinstance(error, ConditionFailedError):
            error.failed = [
                Failure(
                    f["in"], f["index"], _short(self._prefix, f) or _short(self._prefix, f, "prefix"), f.get("version", 0),
                    f.get("code", ""), f.get("count", 0), f.get("field", ""),
                )
                for f in failed
            ]
        return error

    def _misfits_error(self, problem: Dict[str, Any]) -> Error:
        if not (_from_json(problem.get("misfits", {}), "key") or b"").startswith(self._prefix):  # Only a shared index can reach it.
            return _beyond_prefix(self.request.op)
        misfits = _Misfits(self.request.op, self._prefix)
        misfits.add(problem)
        return misfits.error()

    def _without_prefix(self, detail: str, code: str, failed: List[Dict[str, Any]]) -> str:
        """The text of a problem, with the keys as the client names them."""
        if (words := _BEFORE_A_NAME.get(code)) is not None:
            return detail.replace(words + json.dumps(_text(self._prefix), ensure_ascii=False)[:-1], words + '"', 1)
        if not failed:
            return detail
        first, more = failed[0], f" (and {len(failed) - 1} more)" if len(failed) > 1 else ""
        place, lock, key = f"/{first['in']}/{first['index']}", _short(self._prefix, first, "lock"), _short(self._prefix, first)
        if lock:
            return f"{place}: {_quoted('lock', lock)} is not held with this token{more}"
        if _from_json(first, "prefix") is not None:
            subject = _quoted("the range with prefix", _short(self._prefix, first, "prefix"))
            return f"{place}: {subject} has {'too many keys to delete' if first.get('code') else 'another number of keys'}{more}"
        if first.get("code") == "replaces_array":  # only the node's text has the remedy
            return f"{place}: {_quoted('key', key)}: {detail[detail.rfind('the patch would replace the array'):]}"
        state = f"has version {first['version']}" if first.get("version") else "does not exist"
        if first.get("code") == "exists":
            state = "is behind its journal, or absent: save and delete the entries above the counter, or append to another journal"
        return f"{place}: {first.get('code') or 'the condition does not hold'}; {_quoted('key', key)} {state}{more}"


# ------------------------------------------------------------------------------------------------------------------------------ _batches.py
# Sends independent operations on many keys in batches, and retries those that a node has refused.


_BATCH_OPS, _BATCH_BYTES = 1024, 1_000_000  # limits of a batch: operations, and bytes of their JSON; nginx allows 1 MiB by default

_Batcher = TypeVar("_Batcher", bound="_BatchClient")


class _BatchClient(_Reader, Protocol):
    _refusing: Optional[Set[str]]  # _many sets it in a copy of the client, which then asks these nodes last.


def _get_each(
    client: _BatchClient, keys: Sequence[Data], timeout: Optional[Seconds], batched: bool = False,
) -> List[Union[Optional[Item], Error]]:
    """With batched, a key fails instead of being read alone. So the values take no more memory than one batch may return."""
    names = [_bytes(key, "key") for key in keys]

    def alone(kv: _BatchClient, i: int, left: float) -> Optional[Item]:
        if batched:
            raise InvalidRequestError("get_many: the batch has not returned this key")
        return kv.get(names[i], timeout=left)

    def item(i: int, result: Mapping[str, Any]) -> Optional[Item]:
        if "code" in result:
            return None
        ttl, content_type = result.get("ttl_ms"), _text(_from_json(result, "content_type") or b"")
        value, coding = _from_json(result, "value") or b"", result.get("content_encoding")
        return Item(_text(names[i]), value, result["version"], ttl / 1000 if ttl else None, content_type, coding)

    ops = [_Op("get", name, None, {}) for name in names]
    return _many(client, "get_many", ops, item, alone, timeout)


@_as_bulk()
def _delete_prefix(client: _BatchClient, prefix: Data, timeout: Optional[Seconds]) -> int:
    """See Client.delete_prefix. It lists the keys twice, so that it needs no memory for them."""
    if not _bytes(prefix, "prefix"):
        raise InvalidRequestError("delete_prefix: the prefix is empty")
    op = _quoted("delete_prefix", prefix)
    rester = _Rester(client._cluster)

    def pages() -> Iterator[List[Item]]:
        listing = client.list(prefix, keys_only=True, timeout=timeout)
        while True:
            rester.rest()
            with rester.working():
                page = list(itertools.islice(listing, 1000))
            if not page:
                return
            yield page

    if protected := next(filter(_is_protected, itertools.chain.from_iterable(pages())), None):
        raise ProtectedError(
            f'{op}: {protected.key!r:.80} belongs to a journal or a consumer group: first use delete_journal, or "ringkv group delete"'
        )
    gone = 0
    items: Sequence[Item]

    def delete(kv: _BatchClient, i: int, left: float) -> bool:
        key = items[i].key
        try:
            Txn(kv).if_version(key, items[i].version).delete(key)._run(_quoted("delete", key), None, left)
            return True
        except ConditionFailedError as e:
            return e.version == 0

    for items in pages():
        ops = [_Op("delete", _bytes(item.key, "key"), None, {"if_version": item.version}) for item in items]
        with rester.working():
            gone += sum(_all(_many(client, op, ops, lambda _, result: True, delete, timeout)))
    return gone


def _many(
    client: _Batcher, name: str, ops: Sequence[_Op], take: Callable[[int, Mapping[str, Any]], T],
    alone: Callable[[_Batcher, int, float], T], timeout: Optional[Seconds],
) -> List[Union[T, Error]]:
    """Runs independent operations of one kind in rounds. Each gets one attempt in a round, so none uses up the time of the others.

    take reads the result of the operation with an index. alone runs it without a batch, in the seconds that are left.
    """
    deadline, pause = time.monotonic() + client._limit(timeout), 0.025
    results: List[Union[T, Error]] = [UnavailableError(f"{name}: the time was over before all keys were sent")] * len(ops)
    sender, todo = copy.copy(client), list(range(len(ops)))
    refusing: Set[str] = set()
    sender._refusing = refusing
    rounds = itertools.count(1)
    while True:
        _attempted(next(rounds))
        began, again = time.monotonic(), []
        for i, result in list(zip(todo, _batches(sender, name, [ops[i] for i in todo], deadline))):
            try:
                if isinstance(result, Error):
                    results[i] = result
                elif result:
                    results[i] = take(i, result)
                elif time.monotonic() < deadline:
                    results[i] = alone(sender, i, deadline - time.monotonic())
            except Error as e:
                results[i] = e
            error = results[i]
            if isinstance(error, Error) and error._refusal:
                again.append(i)
                refusing.add(error.node)
        now = time.monotonic()
        if not again or now + pause + (now - began) >= deadline:  # a round that is cut short would leave its writes in doubt
            return results
        if refusing.issuperset(node.address for node in client._cluster.nodes):
            refusing.clear()
        time.sleep(random.uniform(0.5, 1) * pause)
        todo, pause = again, min(2 * pause, 1.0)


def _batches(client: _Requester, name: str, ops: Sequence[_Op], deadline: float) -> Iterator[Union[Mapping[str, Any], Error]]:
    """Sends ops in batches until the deadline, and yields the result of each: {} if it must be sent alone."""
    texts = [json.dumps(op.json(client._prefix), ensure_ascii=False, separators=(",", ":")).encode() for op in ops]
    begin = 0
    while begin < len(texts) and time.monotonic() < deadline:
        end, size = begin + 1, len(texts[begin])
        while end < min(len(texts), begin + _BATCH_OPS) and size + len(texts[end]) <= _BATCH_BYTES:
            end, size = end + 1, size + len(texts[end])
        yield from _batch(client, name, ops[begin:end], b",".join(texts[begin:end]), deadline - time.monotonic())
        begin = end


def _batch(client: _Requester, name: str, ops: Sequence[_Op], text: bytes, left: float) -> Sequence[Union[Mapping[str, Any], Error]]:
    kind = ops[0].kind
    write = kind != "get"
    # The node must answer for the other keys while one is locked or unavailable, before the client gives up the request.
    limit = min(0.8 * left, 10.0) if write else 0.8 * min(left / 2, _SILENCE)
    body = b'{"ops":[%s],"timeout":"%s"}' % (text, _go_duration(max(limit, 0.001)).encode())
    request = _Request(name, "POST", "/v1/batch", body, {"Content-Type": "application/json"}, write, kind != "put", batch=True)
    unsent: Mapping[str, Any] = {}
    try:
        answer = client._send(request, left)
    except Error as e:  # a proxy's refusal of the whole batch, or one bad key, says nothing about the others
        return [unsent if isinstance(e, InvalidRequestError) or e.code == "forbidden" else e] * len(ops)
    try:
        results = json.loads(answer.body)["results"]
    except (ValueError, KeyError, TypeError):
        results = []
    if len(results) != len(ops):
        return [OutcomeUnknownError(f"{name}: it may have happened. {_not_ours(answer)}") if write else _not_ours(answer)] * len(ops)
    return [_batch_result(client, op, result, answer) for op, result in zip(ops, results)]


def _batch_result(client: _Requester, op: _Op, result: Dict[str, Any], batch: _Answer) -> Union[Mapping[str, Any], Error]:
    """Judges the result of one operation of a batch, as _batches yields it."""
    if "code" not in result or op.kind == "get" and result["code"] == "not_found":
        return result
    if op.kind == "delete" and (result["status"] == 412 or result.get("outcome") != "aborted"):  # delete_prefix finds out
        return {}
    if op.kind == "get" and result["status"] == 413:  # beyond the values of one batch
        return {}
    what = _quoted(op.kind, op.key or b"")
    error = _Call(_Request(what, "", ""), client._prefix, 0, None).error(_Answer(result["status"], batch.headers, b""), result)
    if op.kind == "put" and result.get("outcome") != "aborted":
        error = OutcomeUnknownError(f"{what}: it may have happened, or may still happen. {error}")
    else:
        error._refusal = client._cluster.credentials.replaced(batch.token, result["status"]) or bool(result.get("retryable"))
    error.code, error.node = result["code"], batch.node
    return error


# ----------------------------------------------------------------------------------------------------------------------------- _closings.py
# Tells long calls that their client was closed. A closed client still works, so only the calls that began earlier end.


class _Closings:
    """Counts the calls of close, for a client and those that with_prefix has made of it. All threads may use it."""

    def __init__(self) -> None:
        self.count = 0
        self._running: Set[_Interruption] = set()

    def add(self) -> None:
        self.count += 1
        for interruption in list(self._running):
            interruption.set("the client was closed")

    @contextlib.contextmanager
    def ending_retries(self, count: int) -> Iterator[None]:
        """Ends the retries of the block's requests once the client has been closed more than count times."""
        interruption = _interruption.get() or _Interruption()
        outer = _interruption.set(interruption)
        self._running.add(interruption)
        try:
            if self.count > count:
                interruption.set("the client was closed")
            yield
        finally:
            self._running.discard(interruption)
            _interruption.reset(outer)


# -------------------------------------------------------------------------------------------------------------------------------- _group.py
# The keys that a consumer group stores, and the status of a journal in a group.


_DEFINITION, _ENDED = "group/journals", "group/ended"  # keys below the positions of a group, as in the Go SDK
_PROBLEMS, _LIVE = "problems/", "live/"  # folders there
_WORKERS, _RESUMED = _LIVE + "workers/", _LIVE + "resumed/"
_CREATOR = _WORKERS + "creator"  # the key of whoever writes the first positions. It is no member
_GROUPS = "/v1/consumer-groups"
_PROBED = 32  # entries that one request reads for their versions. Each may have a large value

# A later request may succeed after these errors.
_PASSING = (UnavailableError, OutcomeUnknownError, ConflictError, CursorTooOldError)

_Row = Tuple[str, Optional[Item], Optional[Item], Optional[Item]]  # a name, with its counter, position and problem


def _folder(what: str, prefix: Data) -> str:
    folder = _text(_bytes(prefix, what))
    if not folder.endswith("/"):
        raise InvalidRequestError(f'{what} is {prefix!r:.80}: it must name a folder, and end with "/"')
    return folder


def _upgrade_pending(op: str) -> InvalidRequestError:
    """Stands for the answer of a node of 0.9.0, which knows neither managed transactions nor the list of groups."""
    error = InvalidRequestError(f'{op}: this needs feature level 18: upgrade all nodes, and run "ringkv upgrade finish"')
    error.code = "upgrade_pending"
    return error


def _list_groups(client: _Requester, op: str, timeout: Optional[Seconds]) -> List[ConsumerGroup]:
    try:
        found = client._send(_Request(op, "GET", _GROUPS, slow=True), timeout).json()["groups"] or ()
    except InvalidRequestError as e:
        if e.code == "method_not_allowed":
            raise _upgrade_pending(op) from None
        raise
    return [_listed_group(g) for g in found]


def _listed_group(fields: Dict[str, Any]) -> ConsumerGroup:
    """Names that are not UTF-8 come in members of their own, in base64."""
    positions, journals = (_text(_from_json(fields, name) or b"") for name in ("positions", "journals"))
    effects = fields.get("effects")
    if effects is not None:
        effects += [_text(base64.b64decode(prefix)) for prefix in fields.get("effects_b64", ())]
    return ConsumerGroup(positions, journals, effects, fields.get("id", ""), fields["state"], fields["version"])


def _journal_id(counter: Optional[Item]) -> Optional[str]:
    """The id in the content type of a counter; None if it is absent or unmarked."""
    kind = counter and counter.content_type or ""
    return kind[len(_COUNTER_TYPE) :] if kind.startswith(_COUNTER_TYPE) else None


def _if_same_journal(txn: Ops, counter: Item) -> Ops:
    """Requires the journal's id. An unmarked counter has none, so it needs its version; an append that changes that also marks it."""
    if _journal_id(counter) is None:
        return txn.if_version(counter.key, counter.version)
    return txn._require("key", counter.key, content_type=counter.content_type)


@dataclass(frozen=True)
class _Definition:
    """The key _DEFINITION as it was read. A group of 0.9.0 has the id "" until it is adopted."""

    version: int
    members: Dict[str, Any]  # of its JSON, as in internal/keyformat. A worker writes back those that it does not know

    @property
    def active(self) -> bool:
        return bool(self.members["id"] and self.members["state"] == "active")


class _GroupClient(_BatchClient, Protocol):
    def get_many(self, keys: Iterable[Data], *, timeout: Optional[Seconds] = None) -> List[Optional[Item]]: ...

    def txn(self) -> Txn: ...


class _Group:
    """The keys of a consumer group. The Go SDK shares them; its DESIGN.md lists them. timeout is for each request."""

    def __init__(self, client: _GroupClient, journals: str, positions: str, timeout: Optional[Seconds] = None) -> None:
        self.client, self.journals, self.positions, self._timeout = client, journals, positions, timeout

    def keys(self, name: str) -> List[str]:
        """The keys of a journal's counter, position and problem."""
        return [self.journals + name, self.positions + name, self.positions + _PROBLEMS + name]

    def status(self, name: str) -> _Status:
        """Separate reads may show a journal as changed after an append or a delete. So it confirms that while the position is unmoved."""
        status = _Status(self, name, *self.client.get_many(self.keys(name), timeout=self._timeout))
        while status.unstored:
            earlier, counter = status, self.client.get(self.journals + name, timeout=self._timeout)
            status = _Status(self, name, counter, *self.client.get_many(self.keys(name)[1:], timeout=self._timeout))
            if _version(status.stored_position) == _version(earlier.stored_position):
                break
        return status

    def put_position(self, txn: Ops, name: str, position: str) -> Ops:
        """Only this put is managed, so the writes of a handler in the same transaction cannot change protected keys."""
        return txn._do("put", self.positions + name, position.encode(), {"content_type": _POSITION_TYPE, "managed": True})

    def place(self, txn: Txn, status: _Status, position: str) -> Txn:
        """Writes a first or a converted position, unless the journal was deleted. It drops a problem that 0.9.0 has left."""
        _, position_key, problem_key = self.keys(status.name)
        txn.if_version(position_key, _version(status.stored_position))
        if status.counter:
            _if_same_journal(txn, status.counter)
        if status.stored_problem:
            txn.delete(problem_key)
        return self.put_position(txn, status.name, position)

    def converted(self, statuses: Sequence[_Status]) -> List[str]:
        """The present form of positions of 0.9.0. A journal that a worker of 0.9.0 would stop as changed gets the id of no journal."""
        positions = []
        for status, version in zip(statuses, self.entry_versions([(status.name, status.handled) for status in statuses])):
            replaced = version and status.entry_version not in (0, version)
            positions.append(f"{status.handled}@{'changed' if replaced or status.has('changed') else status.id}")
        return positions

    def entry_versions(self, entries: Sequence[Tuple[str, int]]) -> Iterator[int]:
        """Takes the names of journals with numbers, and yields 0 for an absent entry."""
        keys = [_entry_key(_bytes(self.journals + name, "key"), number) for name, number in entries]
        for i in range(0, len(keys), _PROBED):
            yield from map(_version, self.client.get_many(keys[i : i + _PROBED], timeout=self._timeout))

    # The definition

    def path_to(self, prefix: str) -> bytes:
        """The path from the positions to a prefix, such as "../../ledger/". It takes their full names, so all clients agree."""
        origin, target = (_full(self.client._prefix, name) for name in (self.positions, prefix))
        shared = origin.rfind(b"/", 0, len(os.path.commonprefix([origin, target]))) + 1
        return b"../" * origin[shared:].count(b"/") + target[shared:]

    def follow(self, path: str) -> bytes:
        """Is the inverse of path_to, but returns a full name."""
        folder = _full(self.client._prefix, self.positions)
        while path.startswith("../") and folder:
            folder, path = folder[: folder.rfind(b"/", 0, -1) + 1], path[3:]
        return folder + _bytes(path, "path")

    def definition(self) -> Optional[_Definition]:
        return self.decode(self.client.get(self.positions + _DEFINITION))

    def decode(self, stored: Optional[Item]) -> Optional[_Definition]:
        """Raises if the group consumes another folder."""
        if stored is None:
            return None
        try:
            members = stored.json() if stored.content_type == _GROUP_TYPE else {"journals": _text(stored.value)}
            members = {"id": "", "state": "", **members}
            journals = self.follow(members["journals"])
        except (ValueError, LookupError, TypeError, AttributeError):
            raise InvalidRequestError(f'the definition of the group {self.positions!r} is damaged: run "ringkv group delete"') from None
        if journals != _full(self.client._prefix, self.journals):
            raise self.other_folder(journals)
        return _Definition(stored.version, members)

    def other_folder(self, journals: bytes) -> InvalidRequestError:
        return InvalidRequestError(
            f"the group {self.positions!r} consumes the journals in {_text(journals.removeprefix(self.client._prefix))!r}, not those in "
            f"{self.journals!r}: correct the folder, or choose other positions. "
            'If the group itself is wrong, run "ringkv group delete"'
        )

    # Finding journals

    def rows(self, gives_up: Callable[[Exception], bool], advanced: Callable[[], None]) -> Iterator[_Row]:
        """Yields the names directly below the journals, the positions and the problems in their order, each with its item in all three.

        After an error that may pass it continues, unless gives_up. Under a token's limit, a scan that began anew might never end.
        """

        def names(folder: str) -> Iterator[Tuple[bytes, str, Item]]:
            last = ""
            while True:
                try:
                    for item in self.client.list(folder, start=last or folder + "\0", delimiter="/"):
                        if item.key != last:
                            yield _bytes(item.key[len(folder) :], "key"), folder, item
                            last = item.key
                            advanced()
                    return
                except _PASSING as e:
                    if gives_up(e):
                        raise

        folders = self.keys("")
        for name, found in itertools.groupby(heapq.merge(*map(names, folders)), lambda row: row[0]):
            items = {folder: item for _, folder, item in found}
            yield _text(name), items.get(folders[0]), items.get(folders[1]), items.get(folders[2])

    def may_be_journal(self, name: str) -> bool:
        return not name.endswith("/") and _has_tag(_full(self.client._prefix, self.journals + name))

    def examine_folder(self, folder: str) -> Tuple[Optional[JournalProblem], bool]:
        """Returns the problem of a folder directly below the journals, and whether it contains entries.

        It has none if it is that of a journal, or is gone: a listing may have missed the counter of a first append, or precede a delete.
        """
        status = self.status(folder[:-1]) if folder != "/" else None
        if status and status.counter and status.is_journal():
            return None, False
        problem = None
        for item in self.client.list(self.journals + folder, keys_only=True):
            problem = problem or self.no_journal(folder, item.key)
            if self.is_entry(item.key):
                return problem, True
        return problem, False

    def is_entry(self, key: str) -> bool:
        """Whether a key has the form of an entry of any journal."""
        raw = _full(self.client._prefix, key)
        journal = raw.rpartition(b"/")[0]
        return _entry_number(journal, raw) > 0 and _has_tag(journal)

    def no_journal(self, folder: str, key: str) -> JournalProblem:
        error = InvalidRequestError(
            f"{_quoted('the key', key)} belongs to no journal directly below {self.journals!r:.80}, so the group does not consume it. "
            "If journals lie one folder deeper, give that folder a group of its own. The name of a journal must not contain a slash"
        )
        return JournalProblem(folder, "invalid", str(error), error)


class _Status:
    """A journal's counter, and what a group has stored about it, as they were read or written."""

    def __init__(self, group: _Group, name: str, counter: Optional[Item], position: Optional[Item], problem: Optional[Item]) -> None:
        self.name = name
        self.counter, self.stored_position, self.stored_problem = counter, position, problem  # the problem may be of an earlier position
        self.id = _journal_id(counter) or "0"
        self.last = self.handled = 0  # the numbers of the counter and of the position
        self.old = position is not None and position.content_type != _POSITION_TYPE  # a worker of 0.9.0 has stored it
        self.entry_version = 0  # in such a position
        self.problem: Optional[JournalProblem] = None
        self.unstored = False  # problem says that the journal has changed, and a worker must still store that
        self.unmarked = False  # problem says only that the counter is an ordinary number, in which the group has no position
        try:
            self.last = _Journal(group.client, "consume", group.journals + name, None).count(counter)
            if counter and not position and _journal_id(counter) is None:
                self.unmarked = True
                raise InvalidRequestError(f'{counter.key!r:.80} is no journal: if it should be, run "ringkv journal adopt"')
            journal_id = self._decode(position) if position else self.id
        except InvalidRequestError as e:
            self.problem = JournalProblem(name, "invalid", str(e), e)
            return
        with contextlib.suppress(ValueError, LookupError, TypeError):
            if problem and (stored := problem.json())["position"] == self.position_text():
                self.problem = JournalProblem(name, stored["kind"], stored["reason"])
        if position and not self.has("changed"):  # a stored stop holds, even if the counter reaches the position again
            self._compare(journal_id)

    def _decode(self, position: Item) -> str:
        """Returns the id in the position."""
        if (found := re.fullmatch(rb"([0-9]{1,19})@(.+)", position.value)) and int(found[1]) <= _MAX_INT:
            self.handled = int(found[1])
            return _text(found[2])
        try:
            old = Position.parse(position.value)
        except InvalidRequestError:
            raise InvalidRequestError(f'the position {position.value!r:.80} is damaged: set it with "ringkv group skip --to"') from None
        self.handled, self.entry_version = old.number, old.version if old.number else 0
        return self.id

    def _compare(self, journal_id: str) -> None:
        """Stops the journal unless it is the one that the position belongs to."""
        if journal_id == "changed":
            how = f"the entries up to position {self.handled} may be others than those that the group has handled"
        elif not self.counter:
            how = f"its counter is absent, but the group has position {self.handled}"
        elif journal_id != self.id:
            how = f"it has the id {self.id}, but position {self.handled} belongs to a journal with the id {journal_id}"
        elif self.last < self.handled:
            how = f"its counter is {self.last}, below position {self.handled}"
        else:
            return
        self.problem, self.unstored = JournalProblem(self.name, "changed", how, self.changed(how)), journal_id != "changed"

    def position_text(self) -> str:
        """Without a stored position, the group stands before entry 1 of this journal."""
        return _text(self.stored_position.value) if self.stored_position else f"0@{self.id}"

    def has(self, kind: str) -> bool:
        return self.problem is not None and self.problem.kind == kind

    def changed(self, text: str) -> JournalChangedError:
        error = JournalChangedError(text)
        error.position = self.at()
        return error

    def at(self) -> Position:
        """The position, as a Follower takes it."""
        return Position(self.handled, 0) if self.handled else Position.START

    def is_journal(self) -> bool:
        """Whether the name is that of a journal, or was one when the group stored its position."""
        return not self.has("invalid") or self.stored_position is not None


# -------------------------------------------------------------------------------------------------------------------------- _group_queue.py
# The queue of the journals that a worker of a consumer group must look at.


_MAX_DUE = 100_000  # journals in a worker's queue; further ones wait for a scan, which waits for room
_SHARED, _SHARED_TIME = 100, 0.1  # a transaction takes no further entry after so many entries, reads and writes, or seconds
_LEAST_SHARING, _MOST_SHARING = 4, 64  # while at least so many journals wait, up to so many share their reads
_MOST_COMMITTING = 32  # turns in a commit that do not count towards the default concurrency; each has a thread
_SHORT_BACKLOG = 15  # the most entries of a journal that a shared read gets; a longer backlog is worth a listing
_SHARED_READ = 2.0  # limits each step of a shared read, so that an unavailable partition delays others little, and the use of its result

# What becomes of a journal after its turn: it rests until it changes, is ignored because it is none, rests until an operator comes, goes to
# the end of the queue, or pauses. If it has advanced before its failure, it has failed anew, and gets the shortest pause.
_TurnResult = Literal["done", "ignored", "stopped", "more", "failed", "failed anew"]

# The phases of a report, ordered by how much is unknown in them. api/group.go explains them.
_PHASES = _CURRENT, _CATCHING_UP, _SCANNING = "", "catching_up", "scanning"


@dataclass
class _ScanRequest:
    since: float = math.inf  # what the scan finds has waited at least since then; infinite if there is no request
    takeover: bool = False  # it may have waited much longer: the worker has gained journals, or its watch has missed events


class _Due:
    """A journal that is waiting, running or paused. The mutex of its queue guards it, except for what only its turn uses."""

    def __init__(self, name: str, single: bool) -> None:
        self.name = name
        self.at: Optional[float] = None  # when its next turn is due; None while one runs
        self.pause = 0.0  # the bound of its last pause; 0 unless its last turn has failed
        self.woken = False  # it has become due again since the reads for its turn began
        self.read: Optional[_SharedRead] = None  # for its next turn
        self.retrying = False  # its turn holds one of the slots for retries
        self.committing = False  # its turn waits for a commit, or to continue after it
        self.resumed: Optional[threading.Event] = None  # is set when an operator resumes it; None unless its turn is slow

        # Only health depends on these. After a takeover it is scanning until a turn has looked at it, and then catching up.
        self.seen: List[Tuple[int, float]] = []  # ascending: the entries up to each number have waited since its time
        self.tracked = time.monotonic()  # since when the worker has owned it and noted its entries; infinite if it has forgotten them
        self.lost = False  # another worker owns it now
        self.failing = False  # a problem was reported since it last advanced
        self.phase, self.inherited = _CURRENT, 0  # inherited is the last entry from before the takeover

        # Only its turn uses these. After a start, a takeover or a failure, share is 1, and then doubles. So each attempt brings the
        # position nearer to an entry that fails, hangs, or kills its worker.
        self.page = _ROUND_ENTRIES  # items of its next listing
        self.share = 1 if single else _SHARED  # the most entries of its next transaction
        self.unreadable = math.inf  # since when its reads fail

    def saw(self, number: int, since: float) -> None:
        """Notes the entries up to a number. The notes are at least a second apart, and further in a long backlog, so that they stay few."""
        if self.seen and number <= self.seen[-1][0]:
            return
        if self.seen and since - self.seen[-1][1] < max(1.0, (since - self.seen[0][1]) / 16):
            since = self.seen.pop()[1]
        self.seen.append((number, since))


class _DueJournals:
    """The journals that a worker must look at. It hands them out in the order in which they became due, and none twice at a time.

    A failure may take as long as a timeout. So retries get at most half of the turns that run at a time, and other journals pass them.
    Up to spare turns with a slow call or in a commit do not count towards concurrency.
    """

    def __init__(self, concurrency: int, spare: int) -> None:
        self.concurrency, self.spare = concurrency, spare
        mutex = threading.RLock()  # guards all that follows
        self._changed, self._room, self._may_go_on = (threading.Condition(mutex) for _ in range(3))
        self._journals: Dict[str, _Due] = {}
        self._waiting: Deque[_Due] = collections.deque()  # without failures
        self._retries: List[Tuple[float, str]] = []  # a heap of the others that do not run, and of outdated items
        self._retry_slots = max(concurrency // 2, 1)  # how many more retries may run
        self._running = self.slow = 0  # turns, and those of them with a call that has run for _STALL
        self._committing = self._continuing = 0  # other turns, and those of them that wait to continue. These go before new turns
        self._in_phase: Counter[str] = collections.Counter()  # counts the journals, except those that are current
        self.stopped: Set[str] = set()  # the journals and folders that need an operator
        self._closed = False

    def add(self, name: str, number: int, scan: Optional[_ScanRequest] = None) -> bool:
        """Makes a journal due that has entries up to a number. If there is no room, a scan waits, and others get False."""
        with self._changed:
            while name not in self._journals and len(self._waiting) >= _MAX_DUE and not self._closed:
                if not scan:
                    return False
                self._room.wait()
            if journal := self._journals.get(name):
                journal.woken = True
            else:
                journal = self._journals[name] = _Due(name, bool(scan and scan.takeover))
                self._push(name, 0.0)
            if scan and scan.takeover and journal.tracked >= scan.since:
                journal.inherited = number
                self._set_phase(journal, _SCANNING)
            journal.saw(number, min(scan.since if scan else math.inf, time.monotonic()))
            return True

    def _push(self, name: str, pause: float) -> None:
        journal = self._journals[name]
        journal.at = time.monotonic() + pause
        if journal.pause:
            heapq.heappush(self._retries, (journal.at, name))
        else:
            self._waiting.append(journal)
        self._offer()

    def _next(self) -> Optional[_Due]:
        """The journal whose turn is next, even if its pause has not ended."""
        while self._retries and getattr(self._journals.get(self._retries[0][1]), "at", None) != self._retries[0][0]:
            heapq.heappop(self._retries)
        first = self._waiting[0] if self._waiting else None
        if self._retries and self._retry_slots and (not first or self._retries[0][0] < (first.at or 0.0)):
            return self._journals[self._retries[0][1]]
        return first

    def _has_slot(self) -> bool:
        return self._running < self.most_turns() and not self._continuing

    def most_turns(self, continuing: int = 0) -> int:
        """How many turns may run now, if so many of the committing ones continue."""
        return self.concurrency + min(self.slow + min(self._committing - continuing, _MOST_COMMITTING), self.spare)

    def _offer(self) -> None:
        if self._continuing:
            self._may_go_on.notify()
        elif self._has_slot() and (self._waiting or self._retries):
            self._changed.notify()

    def any_due(self) -> bool:
        with self._changed:
            journal = self._next()
            return journal is not None and (journal.at or 0.0) <= time.monotonic()

    def take(self) -> Optional[Tuple[_Due, Optional[_SharedRead]]]:
        """Waits for the next journal; None once the queue is closed. Call finish after its turn, which reads alone if it gets no read."""
        with self._changed:
            while not self._closed:
                journal = self._next() if self._has_slot() else None
                left = (journal.at or 0.0) - time.monotonic() if journal else None
                if journal and left is not None and left <= 0:
                    return journal, self._begin(journal)
                self._changed.wait(left)
            return None

    def _begin(self, journal: _Due) -> Optional[_SharedRead]:
        if journal.pause:
            heapq.heappop(self._retries)
            journal.retrying = True
            self._retry_slots -= 1
        else:
            if not journal.read and len(self._waiting) >= _LEAST_SHARING:
                _SharedRead(itertools.islice(self._waiting, _MOST_SHARING))
            self._waiting.popleft()
            self._room.notify()
        read, journal.read = journal.read, None
        journal.at = None
        journal.woken = journal.woken and read is not None
        self._running += 1
        self._offer()  # another thread must now take the next one, or wait for the end of its pause
        return read

    def mark_slow(self, journal: _Due) -> threading.Event:
        """Notes that a call of a running turn has run for _STALL. Returns journal.resumed."""
        with self._changed:
            if not journal.resumed:
                journal.resumed = threading.Event()
                self.slow += 1
            self._end_retry(journal)
            self._looked_at(journal)
            self._offer()
            return journal.resumed

    def mark_committing(self, journal: _Due) -> bool:
        """Notes that a running turn will not call handle before continue_turn. Returns whether another turn can begin meanwhile.

        More commits then share their messages and fsyncs.
        """
        with self._changed:
            if not journal.resumed:
                journal.committing = True
                self._committing += 1
                self._offer()
            return self._has_slot() and bool(self._waiting)

    def continue_turn(self, journal: _Due) -> None:
        """Waits until a turn that has been committing may call handle again, or the queue is closed."""
        with self._changed:
            if journal.committing:
                self._continuing += 1
                self._may_go_on.wait_for(lambda: self._running <= self.most_turns(1) or self._closed)
                self._continuing -= 1
                self._end_commit(journal)
                self._offer()

    def _end_commit(self, journal: _Due) -> None:
        self._committing -= journal.committing
        journal.committing = False

    def _end_retry(self, journal: _Due) -> None:
        self._retry_slots += journal.retrying
        journal.retrying = False

    def abandon(self, journal: _Due) -> None:
        """Lets a journal have further turns, although a slow one that cannot commit still runs."""
        with self._changed:
            successor = self._journals[journal.name] = _Due(journal.name, True)
            successor.seen, successor.inherited = journal.seen, journal.inherited
            self._set_phase(successor, journal.phase)
            self._forget(journal)
            self._push(journal.name, 0.0)

    def finish(self, journal: _Due, result: _TurnResult) -> None:
        with self._changed:
            self._running -= 1
            self.slow -= journal.resumed is not None
            journal.resumed = None
            self._end_commit(journal)
            self._end_retry(journal)
            if self._journals.get(journal.name) is journal:
                self._note(journal, result)
                self._schedule(journal, result)
            self._offer()

    def _schedule(self, journal: _Due, result: _TurnResult) -> None:
        last_pause, journal.pause = journal.pause, 0.0
        if result in ("failed", "failed anew"):
            journal.pause = min(2 * last_pause, 60.0) if result == "failed" and last_pause else 0.2
            self._push(journal.name, random.uniform(0.5, 1) * journal.pause)
        elif result == "more" or journal.woken:
            self._push(journal.name, 0.0)
        else:
            del self._journals[journal.name]

    def resume(self, name: str) -> None:
        """Ends the pause of a journal, or tells its slow turn that the position may have moved."""
        with self._changed:
            journal = self._journals.get(name)
            if journal and journal.resumed:
                journal.resumed.set()
            elif journal and journal.pause and journal.at is not None:
                self._push(name, 0.0)

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()
            self._room.notify_all()
            self._may_go_on.notify_all()

    # The figures for health

    def advanced(self, journal: _Due, position: int, counter: int) -> None:
        """Notes that the entries of a running journal are handled up to a position, and that those up to its counter exist."""
        with self._changed:
            journal.saw(counter, time.monotonic())
            journal.seen = [seen for seen in journal.seen if seen[0] > position]
            if journal.phase == _CATCHING_UP and position >= journal.inherited:
                self._set_phase(journal, _CURRENT)

    def _note(self, journal: _Due, result: _TurnResult) -> None:
        if result == "failed" and not journal.failing:  # its reads have failed, so nothing new is known
            return
        self._looked_at(journal)
        self.stopped.discard(journal.name)
        if result == "stopped":
            self.stopped.add(journal.name)
        journal.failing = journal.failing and result != "done"
        if result in ("stopped", "ignored") or result == "done" and not journal.woken:  # otherwise the next turn finds out what is left
            self._forget(journal)

    def _looked_at(self, journal: _Due) -> None:
        if journal.phase == _SCANNING:
            self._set_phase(journal, _CATCHING_UP)

    def _forget(self, journal: _Due) -> None:
        journal.seen = []
        journal.tracked = math.inf
        journal.failing = False
        self._set_phase(journal, _CURRENT)

    def _set_phase(self, journal: _Due, phase: str) -> None:
        self._in_phase[journal.phase] -= 1
        self._in_phase[phase] += 1
        journal.phase = phase

    def retain(self, owns: Callable[[str], bool]) -> None:
        """Takes the journals that other workers have gained out of the figures."""
        with self._changed:
            self.stopped = set(filter(owns, self.stopped))
            for name, journal in self._journals.items():
                journal.lost = not owns(name)
                if journal.lost and journal.phase != _CURRENT:
                    self._forget(journal)

    def track_anew(self) -> None:
        """Makes the takeover that was just requested include the journals that are due already."""
        with self._changed:
            for journal in self._journals.values():
                journal.tracked = time.monotonic()

    def phase(self) -> str:
        with self._changed:
            return next((phase for phase in (_SCANNING, _CATCHING_UP) if self._in_phase[phase]), _CURRENT)

    def figures(self) -> Tuple[float, int, int]:
        """Since when the oldest entry waits, and how many journals fail and have stopped."""
        with self._changed:
            own = [journal for journal in self._journals.values() if not journal.lost]
            oldest = min((journal.seen[0][1] for journal in own if journal.seen), default=math.inf)
            return oldest, sum(journal.failing for journal in own), len(self.stopped)


class _SharedRead:
    """Reads what the next turns of several journals begin with, by two requests. The first of these turns runs it, and the others wait.

    It covers only the usual cases. For anything else, and after any error, a turn reads alone.
    """

    def __init__(self, waiting: Iterable[_Due]) -> None:
        """Gives itself to journals. The mutex of their queue is held."""
        self._names: List[str] = []
        self._lock = threading.Lock()  # is held while it reads
        self._statuses: Dict[str, _Status] = {}
        self._entries: Dict[str, List[Entry]] = {}  # of the journals that need no listing
        self.definition: Optional[_Definition] = None  # as it was read after the statuses
        self._ended: Optional[float] = None
        for journal in waiting:
            if not journal.read and not journal.name.endswith("/"):
                journal.read, journal.woken = self, False
                self._names.append(journal.name)

    def start_of(self, group: _Group, name: str) -> Tuple[Optional[_Status], Optional[List[Entry]]]:
        """What it has found of a journal. It soon counts as unknown, so that handle seldom gets an entry that somebody has passed."""
        with self._lock:
            if self._ended is None:
                self._read_statuses(group)
                self._read_entries(group)
                self._ended = time.monotonic()
        if not self.definition or time.monotonic() > self._ended + _SHARED_READ:
            return None, None
        return self._statuses.pop(name, None), self._entries.pop(name, None)

    def _read_statuses(self, group: _Group) -> None:
        results = _get_each(group.client, [key for name in self._names for key in group.keys(name)], _SHARED_READ, batched=True)
        for i, name in enumerate(self._names):
            with contextlib.suppress(Error):
                status = _Status(group, name, *_all(results[3 * i : 3 * i + 3]))
                if not status.unstored:
                    self._statuses[name] = status

    def _read_entries(self, group: _Group) -> None:
        """Gets the definition, and the entries after each position if they are few. If one is missing, a listing must decide."""
        numbers = {
            name: range(status.handled + 1, status.last + 1) for name, status in self._statuses.items()
            if not status.problem and status.last - status.handled <= _SHORT_BACKLOG
        }
        keys = [_entry_key(_bytes(group.journals + name, "key"), number) for name in numbers for number in numbers[name]]
        results = iter(_get_each(group.client, [group.positions + _DEFINITION, *keys], _SHARED_READ, batched=True))
        with contextlib.suppress(Error):
            self.definition = group.decode(*_all([next(results)]))
        for name in numbers:
            found = {number: next(results) for number in numbers[name]}
            entries = [Entry(Position(number, item.version), item.value) for number, item in found.items() if isinstance(item, Item)]
            if len(entries) == len(found):
                self._entries[name] = entries


# -------------------------------------------------------------------------------------------------------------------------- _group_start.py
# Creates a consumer group, adopts one of 0.9.0, and keeps a worker's effects in the definition.


_PLACED = 250  # journals in one transaction. Each takes up to four of its 1,024 conditions and operations
_SORTED = 32_000  # journals that are sorted by partition at a time. Two such sets are in memory
_PLACERS = 8  # transactions that run at a time


class _StartClient(_GroupClient, Protocol):
    def put_ephemeral(self, key: Data, value: Data, *, ttl: Seconds) -> Ephemeral: ...

    def watch(self, prefix: Data, *, initial: bool = False) -> Watch: ...


def _beside(task: Callable[[], None]) -> threading.Thread:
    """Runs task in a thread that has the caller's hook and interruption."""
    thread = threading.Thread(target=contextvars.copy_context().run, args=(task,), name="ringkv consume", daemon=True)
    thread.start()
    return thread


class _GroupStart:
    """What a worker asks of its group, and the steps that bring the definition there. Any worker may repeat or continue each step."""

    def __init__(
        self, client: _StartClient, group: _Group, effects: Union[Data, Iterable[Data], None], from_first_left: bool, from_now: bool,
    ) -> None:
        self._client, self._group, self._key = client, group, group.positions + _DEFINITION
        self._op = _quoted("consume", group.journals)
        if from_first_left and from_now:
            raise InvalidRequestError(f"{self._op}: from_first_left and from_now exclude each other")
        self._from = "now" if from_now else "oldest" if from_first_left else "first"
        self._journals = self._path(group.journals)
        self._effects: Optional[List[str]] = None  # as paths
        if effects is not None:
            self._effects = [self._path(prefix) for prefix in ([effects] if isinstance(effects, (str, bytes)) else effects)]
        self._before: Dict[str, int] = {}  # for "now": the counters before the first appends that the watch has shown, by name

    def _path(self, given: Data) -> str:
        """The form of a prefix in the definition."""
        prefix = _text(_bytes(given, "a prefix in effects"))
        if not prefix:
            raise InvalidRequestError(f'{self._op}: a prefix in effects is empty: pass one such as "sum/", or [] if handle writes nothing')
        if prefix.startswith(self._group.positions):
            raise InvalidRequestError(f"{self._op}: the effects {prefix!r:.80} lie below the positions: keep them in separate folders")
        path = _utf8(self._group.path_to(prefix), "the path from the positions to")
        if self._group.follow(path) != _full(self._client._prefix, prefix):
            raise InvalidRequestError(f'{self._op}: the prefix {prefix!r:.80} must have no folder ".."')
        return path

    def admits(self, definition: _Definition) -> bool:
        """Whether the worker may handle entries: a rollback must know all its effects."""
        return definition.active and self._with_effects(definition.members) == definition.members

    def _with_effects(self, members: Dict[str, Any]) -> Dict[str, Any]:
        """Adds those effects of the worker that the members of a definition do not cover."""
        if self._effects is None:
            return members
        paths = list(members.get("effects") or ())
        for path in self._effects:
            if not self._group.follow(path).startswith(tuple(map(self._group.follow, paths))):
                paths.append(path)
        return {**members, "effects": paths}

    def check_writes(self, definition: _Definition, ops: Sequence[_Op]) -> None:
        """Raises unless a handler may do these. A worker that names no effects keeps to those of the definition."""
        group, own = self._group, self._client._prefix
        paths = definition.members.get("effects") if self._effects is None else self._effects
        effects = None if paths is None else tuple(map(group.follow, paths))
        positions = _Range(group.positions, "", "")
        for op in ops:
            key = op.cleared.prefix if op.cleared else op.key or b""
            if op.cleared.overlaps(positions) if op.cleared else key in positions:
                raise ValueError(f"the handler writes {_text(key)!r:.80}, which is below the positions: give them a folder of their own")
            if effects is not None and not (own + key).startswith(effects):
                raise ValueError(f"the handler writes {_text(key)!r:.80}, which is outside effects")

    # The definition

    def define(self) -> None:
        """Writes the definition of a new group, or replaces that of 0.9.0."""
        while not (old := self._group.definition()) or not old.members["id"]:
            refusal = None if old else self._refusal()
            if refusal and not self._group.definition():  # otherwise another worker has created the group, and has written those keys
                raise refusal
            members: Dict[str, Any] = {"id": uuid.uuid4().hex, "journals": self._journals, "state": "starting", "from": self._from}
            if old:
                members = {**members, "from": "first", "adopted": True}
            if not refusal:
                self._write(old.version if old else 0, self._with_effects(members))

    def activate(self, rows: Callable[[], Iterator[_Row]], ttl: float, ended: threading.Event) -> _Definition:
        """Finishes a creation, or waits while another does, and adds the worker's effects. ttl is how long others wait if it dies."""
        while (definition := self._group.definition()) and definition.members["id"]:
            if ended.is_set():
                return definition
            if definition.members["state"] == "starting":
                try:  # The delete of this key makes workers of 0.9.0 scan. They then find a definition that is not theirs, and exit.
                    with self._client.put_ephemeral(self._group.positions + _CREATOR, "", ttl=ttl), self._noting_appends(definition):
                        self._finish(definition, rows(), ended)
                except ConditionFailedError:
                    ended.wait(0.5)
            elif definition.active and not self.admits(definition):
                self._write(definition.version, self._with_effects(definition.members))
            else:
                return definition
        raise InvalidRequestError(f"{self._op}: the group {self._group.positions!r} was deleted")

    def _refusal(self) -> Optional[InvalidRequestError]:
        """Says why a worker must not create the group: its journals lie deeper, or it would repeat the effects of an earlier group."""
        group, stray = self._group, None
        for item in self._client.list(group.journals, start=group.journals + "\0", delimiter="/", keys_only=True):
            name = item.key[len(group.journals) :]
            if group.may_be_journal(name):
                used = self._used_prefix()
                return None if used is None else InvalidRequestError(
                    f'the group {group.positions!r} does not exist, but {used!r} has keys: check positions, or run "ringkv group create"'
                )
            if item.folded and not stray:
                stray = group.examine_folder(name)[0]
        return InvalidRequestError(stray.reason) if stray else None

    def _used_prefix(self) -> Optional[str]:
        """The positions, or a prefix of the effects, if there are such keys."""
        positions = self._group.positions
        if any(not item.folded for item in self._client.list(positions, delimiter="/", keys_only=True)):
            return positions
        for path in self._effects or ():
            prefix = _text(self._group.follow(path).removeprefix(self._client._prefix))
            with contextlib.suppress(AccessDeniedError):  # a handler that only writes needs no permission to read
                if any(not item.key.startswith(positions) for item in self._client.list(prefix, keys_only=True)):
                    return prefix
        return None

    def _write(self, version: int, members: Dict[str, Any]) -> None:
        """Replaces the definition, unless another worker or an operator has been faster."""
        txn = self._client.txn().if_version(self._key, version).put(self._key, json.dumps(members), content_type=_GROUP_TYPE)
        if members["state"] == "starting":  # an add to an absent key would leave it unprotected
            ended = self._group.positions + _ENDED
            tally = self._client.get(ended)
            txn.if_version(ended, _version(tally)).put(ended, tally.value if tally else "0", content_type=_GROUP_TYPE)
        txn._managed = True
        try:
            txn._run(self._op, None, None)
        except ConditionFailedError:
            pass
        except InvalidRequestError as e:
            if e._where == "/managed":
                raise _upgrade_pending(self._op) from None
            raise

    # The positions

    @contextlib.contextmanager
    def _noting_appends(self, definition: _Definition) -> Iterator[None]:
        """Keeps a creation from now from passing over entries that are appended before its scan reaches their journal."""
        with contextlib.ExitStack() as stack:
            stack.callback(self._before.clear)
            if definition.members.get("from") == "now":
                watch = stack.enter_context(self._client.watch(self._group.journals))
                _beside(lambda: self._note_appends(watch))
            yield

    def _note_appends(self, watch: Watch) -> None:
        """An append has the consecutive entries that end at a counter, and have its version. Other puts of entries do not count."""
        before, version = self._before, 0
        puts: Dict[bytes, Optional[bytes]] = {}  # those with that version
        with contextlib.suppress(Error):
            for event in itertools.takewhile(lambda _: len(before) < _MAX_DUE, watch):
                if event.version != version:
                    puts, version = {}, event.version
                key = _bytes(event.key, "key")
                puts[key], journal = event.value, key.rpartition(b"/")[0]
                number = _entry_number(journal, key)
                if number and puts.get(journal) == b"%d" % number:
                    while _entry_key(journal, number) in puts:
                        number -= 1
                    before.setdefault(_text(journal)[len(self._group.journals) :], number)

    def _finish(self, definition: _Definition, rows: Iterator[_Row], ended: threading.Event) -> None:
        """Writes a position in every journal, and makes the group active. Threads write one set of journals while it lists the next."""
        batches: Deque[List[_Status]] = collections.deque()
        errors: List[BaseException] = []
        threads: List[threading.Thread] = []

        def place() -> None:
            try:
                while not errors and not ended.is_set():
                    try:
                        batch = batches.popleft()
                    except IndexError:
                        return
                    self._place(definition, batch)
            except BaseException as e:
                errors.append(e)

        running = itertools.takewhile(lambda _: not errors and not ended.is_set(), rows)
        unplaced = filter(self._is_unplaced, (_Status(self._group, *row) for row in running if self._group.may_be_journal(row[0])))
        while True:
            statuses = list(itertools.islice(unplaced, _SORTED))
            while threads:
                threads.pop().join()
            if not statuses:
                break
            statuses.sort(key=lambda status: _ring_hash(_full(self._client._prefix, self._group.positions + status.name)))
            batches.extend(statuses[i : i + _PLACED] for i in range(0, len(statuses), _PLACED))
            threads += [_beside(place) for _ in range(min(len(batches), _PLACERS))]
        if errors:
            raise errors[0]
        if not ended.is_set():
            members = {name: value for name, value in definition.members.items() if name != "from"}
            self._write(definition.version, {**members, "state": "active"})

    def _is_unplaced(self, status: _Status) -> bool:
        """Whether a journal may need a position, or has one of 0.9.0. Turns report the others that are invalid."""
        if len(_full(self._client._prefix, self._group.keys(status.name)[2])) > 1024:
            return False
        if status.has("invalid"):
            return status.unmarked
        return status.old if status.stored_position else status.counter is not None

    def _place(self, definition: _Definition, statuses: List[_Status]) -> None:
        """Writes the positions of some journals in one transaction.

        It leaves out a journal whose position has moved, which a turn converts. Otherwise a busy worker of 0.9.0 could fail each attempt.
        """
        group = self._group
        while True:
            confirmed = (group.status(status.name) if status.unstored else status for status in statuses)
            statuses = list(filter(self._is_unplaced, confirmed))
            old, new = [status for status in statuses if status.old], [status for status in statuses if not status.old]
            txn = self._client.txn().if_version(self._key, definition.version)
            for status, position in zip(old + new, group.converted(old) + self._beginnings(definition, new)):
                if position:
                    group.place(txn, status, position)
            try:
                if txn._then:
                    txn._run(self._op, None, None)
                return
            except ConditionFailedError as e:
                failed = {failure.key for failure in e.failed}
                if self._key in failed:
                    raise
            unmoved = (status for status in statuses if group.positions + status.name not in failed)
            statuses = [group.status(status.name) if group.journals + status.name in failed else status for status in unmoved]

    def _beginnings(self, definition: _Definition, statuses: Sequence[_Status]) -> List[str]:
        """The first position in each journal; "" for an unmarked number without entries, which may be a balance."""
        begin = definition.members.get("from", "first")
        probed = [status for status in statuses if status.unmarked or begin == "oldest"]
        versions = self._group.entry_versions([(status.name, 1) for status in probed])
        oldest = {status.name: 1 if version else self._oldest(status) for status, version in zip(probed, versions)}
        positions = []
        for status in statuses:
            first = oldest.get(status.name, 1)
            now = min(self._before.get(status.name, status.last), status.last)
            number = {"now": now, "oldest": first - 1 if first else status.last}.get(begin, 0)
            positions.append("" if status.unmarked and not first else f"{number}@{status.id}")
        return positions

    def _oldest(self, status: _Status) -> int:
        """The number of the first entry that is left; 0 if there is none."""
        entry = _Journal(self._client, "consume", self._group.journals + status.name, None).first(1, status.last)
        return entry.number if entry else 0


# --------------------------------------------------------------------------------------------------------------------------- _group_turn.py
# One turn of a worker at one journal: it reads entries, calls handle, and commits.


_JOURNAL_TURN = 0.25  # how long a worker stays with one journal while others wait
_STALL = 30.0  # how long a call of handle may run, or reads may fail, until a worker reports that


class _NeedsPlace(Exception):
    """handle must run again, but the turn has left its place to another one during the commit."""


class _TurnClient(_GroupClient, Protocol):
    def run_transaction(self, fn: Callable[[Tx], T], *, timeout: Optional[Seconds] = None) -> T: ...


class _TurnWorker(Protocol):
    """What a turn needs from its worker. _Worker documents the methods."""

    group: _Group
    due: _DueJournals
    admitted: threading.Event
    ended: threading.Event
    start: _GroupStart
    timeout: Optional[float]

    @property
    def client(self) -> _TurnClient: ...

    @property
    def handle(self) -> Callable[[Tx, GroupEntry], object]: ...

    def owns(self, name: str) -> bool: ...

    def wake(self, name: str, number: int) -> None: ...

    def report(self, problem: JournalProblem, once: bool = False) -> None: ...

    def spawn(self, task: Callable[[], None]) -> threading.Thread: ...

    def add_turn_threads(self) -> None: ...


class _JournalTurn:
    """Handles at most one page of a journal. It begins with what the cluster has stored, so a worker remembers no position."""

    _status: _Status
    _definition: _Definition

    def __init__(self, worker: _TurnWorker, due: _Due) -> None:
        self._worker, self._due, self._name = worker, due, due.name
        self._key, self._position_key, self._problem_key = worker.group.keys(due.name)
        self._tried = 0  # for how many entries the last run of a transaction has called handle
        self._abandoned = False  # it must commit nothing more
        self._keeps_place = False  # also during its commits, because one has lost a conflict

        self._lock = threading.Lock()  # guards _call and _reporter
        self._call: Optional[Tuple[int, float]] = None  # the entry's number and the start, while handle runs
        self._reporter: Optional[threading.Thread] = None  # of a slow call. Until that returns, the other attributes are this thread's

    def run(self, read: Optional[_SharedRead]) -> _TurnResult:
        group, storable = self._worker.group, False
        try:
            if self._name.endswith("/"):
                return self._rest(*group.examine_folder(self._name))
            status, entries = read.start_of(group, self._name) if read else (None, None)
            self._status = status or group.status(self._name)
            # The definition comes last. If it is active then, a rollback has either finished, or will still replace this position.
            definition = read.definition if read and status else group.definition()
            if not definition or not self._worker.start.admits(definition):
                self._worker.admitted.clear()
                return "more"
            self._definition, status = definition, self._status
            if result := self._without_entries():
                return result
            self._worker.due.advanced(self._due, status.handled, status.last)
            storable, more = status.last > status.handled, False
            if entries is None:
                follower = Follower(self._worker.client, self._key, status.at(), None, self._due.page)
                entries, more = follower._page(), follower._behind
        except JournalChangedError:  # since the status was read, so the next turn finds out what has happened
            return "more"
        except TrimmedError as e:
            known = self._status.has("trimmed")
            return self._rest(self._status.problem, True) if known else self._fail(self._problem("trimmed", e._reason, e))
        except InvalidRequestError as e:
            return self._rest(JournalProblem(self._name, "invalid", str(e), e), True)
        except _PASSING as e:
            self._due.unreadable = min(self._due.unreadable, time.monotonic())
            if time.monotonic() < self._due.unreadable + _STALL:
                raise
            problem = self._problem("failing", str(e), e)
            return self._fail(problem) if storable else self._report_failing(problem)  # only a commit deletes a stored problem
        self._due.unreadable = math.inf
        return self._handle(entries, more)

    def _without_entries(self) -> Optional[_TurnResult]:
        """Ends the turn if the status leaves nothing to handle. A stored "trimmed" does not, because the entry may have been restored."""
        group, status, problem = self._worker.group, self._status, self._status.problem
        if not status.counter and not status.stored_position:  # its entries are no journal
            return "ignored"
        if status.has("invalid"):
            return self._rest(problem, status.is_journal())
        if status.old:  # a worker of 0.9.0 has begun this journal during the adoption
            with contextlib.suppress(ConditionFailedError):
                group.place(self._worker.client.txn(), status, *group.converted([status])).commit()
            return "more"
        if problem and problem.kind == "changed":
            return self._fail(problem) if status.unstored else self._rest(problem, True)
        return None

    def _rest(self, problem: Optional[JournalProblem], needs_operator: bool) -> _TurnResult:
        """Reports a journal or folder in which there is nothing to do for a worker."""
        if problem:
            self._worker.report(problem, once=True)
        if problem and not needs_operator and not self._name.endswith("/"):  # the key is no counter, but it may have been one
            self._worker.wake(self._name + "/", 0)
        return "stopped" if needs_operator else "ignored"

    def _handle(self, entries: List[Entry], more: bool) -> _TurnResult:
        """Commits entries. It sizes the next page by this one, so that a slow handle does not read the same entries again and again."""
        worker, due, began, handled = self._worker, self._due, time.monotonic(), 0
        if self._status.stored_problem:
            due.share = 1
        try:
            while handled < len(entries) and not worker.ended.is_set():
                try:
                    self._commit(entries[handled : handled + due.share])
                except _NeedsPlace:
                    self._keeps_place = True
                    continue
                except Exception as e:
                    if self._abandoned or self._has_moved(e):
                        return "more"
                    if self._tried <= 1:
                        result = self._fail(self._problem("failing", f"entry {entries[handled].number}: {type(e).__name__}: {e}", e))
                        return "failed anew" if result == "failed" and handled else result
                    due.share = 1
                    continue  # the turn must not end here, or each turn could end before a single entry is tried
                handled += self._tried
                worker.due.advanced(due, self._status.handled, self._status.last)
                must_yield = due.resumed or time.monotonic() >= began + _JOURNAL_TURN and worker.due.any_due()
                if handled < len(entries) and (must_yield or not worker.owns(self._name)):
                    return "more"
            return "more" if more else "done"
        finally:
            due.page = min(handled + 2 if handled < len(entries) else 2 * due.page, _ROUND_ENTRIES)

    def _commit(self, entries: List[Entry]) -> None:
        """Calls handle for the first entries, in one transaction with the new position."""
        due = self._due
        self._tried = runs = 0
        self._worker.due.continue_turn(due)

        def transaction(tx: Tx) -> Tx:
            nonlocal runs
            runs += 1
            if due.committing:
                raise _NeedsPlace()
            if self._abandoned or self._worker.ended.is_set():
                raise TimeoutError("the worker has given up this call")
            tx._deadline = math.inf  # each request has its own time limit, however long handle takes
            self._call_first(tx, entries[: max(self._tried // 2, 1)] if runs > 1 else entries)  # a shorter run meets fewer writes
            self._worker.start.check_writes(self._definition, tx._then)
            if self._status.stored_problem:
                tx.delete(self._problem_key)
            may_run_again = tx._read or tx._listed._if or self._keeps_place
            if not may_run_again and self._worker.due.mark_committing(due):
                self._worker.add_turn_threads()
            position = f"{entries[self._tried - 1].number}@{self._status.id}"
            return self._worker.group.put_position(self._if_unmoved(tx), self._name, position)

        result = _within(None, lambda: self._worker.client.run_transaction(transaction, timeout=self._worker.timeout))._result
        self._status.handled = entries[self._tried - 1].number
        self._status.stored_position = result.get(-1) if result else None
        self._status.stored_problem = None
        due.failing = False
        due.share = self._tried if runs > 1 else min(2 * due.share, _SHARED)

    def _call_first(self, tx: Tx, entries: List[Entry]) -> None:
        """Calls handle for as many of the first entries as one transaction takes."""
        until = time.monotonic() + _SHARED_TIME
        for self._tried, entry in enumerate(entries, 1):
            result = _refuse_coroutine(self._call_handle(tx, entry), "handle")
            if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):  # its body has not run
                raise TypeError("handle is asynchronous or a generator: pass a plain function")
            # Nodes evaluate conditions before all writes, so those of this entry would not see the writes of the earlier ones.
            if self._tried > 1 and (tx._if or tx._refused_read):
                raise ValueError("the entries cannot share a transaction")
            if tx._if or len(tx._then) + len(tx._read) >= _SHARED or time.monotonic() >= until or self._worker.ended.is_set():
                break

    def _call_handle(self, tx: Tx, entry: Entry) -> object:
        began, limit = time.monotonic(), self._worker.timeout
        self._call = entry.number, began
        try:
            result = self._worker.handle(tx, GroupEntry(entry.position, entry.value, self._key, self._name))
        finally:
            with self._lock:
                reporter, self._reporter = self._reporter, None
                self._call = None
            if reporter:
                self._worker.due.mark_slow(self._due).set()
                reporter.join()
        if self._abandoned:
            raise TimeoutError("the worker has given up this call")
        if limit is not None and (took := time.monotonic() - began) > limit:
            raise TimeoutError(f"handle has run for {took:.1f} s, but consume has timeout={limit:g}")
        return result

    def _if_unmoved(self, txn: Ops) -> Ops:
        """Adds what every write requires. The text of a position would not do, because a rollback may write the same one again.

        Without a position, only the id shows that the journal was not handled and deleted meanwhile.
        """
        status = self._status
        txn.if_version(self._position_key, _version(status.stored_position))
        return _if_same_journal(txn, status.counter) if status.counter and not status.stored_position else txn

    def _has_moved(self, error: Exception) -> bool:
        """Whether a write has failed because another worker or an operator has moved the position."""
        failed = error.failed if isinstance(error, ConditionFailedError) else ()
        version = _version(self._status.stored_position)
        return any(f.section == "if" and f.key == self._position_key and f.version != version for f in failed)

    # Problems

    def _problem(self, kind: str, reason: str, error: Optional[Exception]) -> JournalProblem:
        return JournalProblem(self._name, kind, reason.partition("\n")[0][:1024], error)

    def _fail(self, problem: JournalProblem) -> _TurnResult:
        """Stores and reports why the journal does not advance.

        Nothing is wrong if the position has moved meanwhile: an entry may be trimmed as soon as another worker has handled it.
        """
        if self._worker.ended.is_set():
            return "failed"
        try:
            self._store(problem, 0)
        except ConditionFailedError:
            return "more"
        except Error:  # the next turn stores it
            return self._report_failing(problem)
        if not problem.stopped:
            return self._report_failing(problem)
        self._worker.report(problem)
        return "stopped"

    def _report_failing(self, problem: JournalProblem) -> _TurnResult:
        self._due.failing = True
        self._worker.report(problem)
        return "failed"

    def _store(self, problem: JournalProblem, entry: int) -> None:
        """Writes a problem for the present position. It replaces no problem that this turn has not seen."""
        status = self._status
        txn = self._if_unmoved(self._worker.client.txn()).if_version(self._problem_key, _version(status.stored_problem))
        fields = {"kind": problem.kind, "position": status.position_text(), "reason": problem.reason}
        text = json.dumps({**fields, "entry": entry} if entry else fields)
        status.stored_problem = txn.put(self._problem_key, text, content_type="application/json").commit().get(0)

    def notice_slow_call(self) -> None:
        with self._lock:
            if self._call and not self._reporter and time.monotonic() >= self._call[1] + _STALL:
                self._reporter = self._worker.spawn(functools.partial(self._report_slow_call, *self._call))

    def _report_slow_call(self, number: int, began: float) -> None:
        """Stores and reports a problem after each _STALL, until the call has returned.

        If the position has moved or the journal is gone, the call cannot commit any more, and its journal goes on without it.
        """
        worker, queue = self._worker, self._worker.due
        woken = queue.mark_slow(self._due)
        worker.add_turn_threads()
        woken.clear()
        while self._call and not worker.ended.is_set():
            reason = f"entry {number}: handle has run for {time.monotonic() - began:.0f} s"
            if full := queue.slow >= queue.concurrency + queue.spare:
                reason += ". The worker is at its concurrency with such calls, so all its other journals wait"
            problem = self._problem("failing", reason, None)
            try:
                if not self._abandoned:
                    self._store(problem, number if number > self._status.handled + 1 else 0)
            except Error as e:
                if isinstance(e, ConditionFailedError) and any(failure.key != self._problem_key for failure in e.failed):
                    self._abandoned = True
                    queue.abandon(self._due)
            if not self._abandoned:
                self._report_failing(problem)
            elif full:
                worker.report(problem)
            woken.wait(_STALL)
            woken.clear()
            queue.mark_slow(self._due)

    def give_up(self, patience: float) -> bool:
        """Keeps a call from committing if it has run for so long, and returns whether it has."""
        with self._lock:
            self._abandoned = self._abandoned or bool(self._call and time.monotonic() >= self._call[1] + patience)
            return self._abandoned


# ------------------------------------------------------------------------------------------------------------------------- _group_worker.py
# A worker of a consumer group: its membership, its reports, and how it finds journals with new entries.


_SCAN = 600.0  # the longest time for which a worker of a consumer group relies on its watch
_MOST_FOUND, _SORTING = 16_000, 0.5  # a scan sorts up to so many journals at a time, which it has found within so many seconds
_SPARE = 64  # turns with a slow call or in a commit that do not count towards the default concurrency
_REPORT = 3.0  # the longest time between two reports of a group, and between two reads of its definition
_MAX_LAG = 300.0  # the default, unless a takeover may take longer


def _score(worker: str, name: str) -> bytes:
    """Is highest for the worker that owns a journal (rendezvous hashing). The Go SDK computes the same."""
    return hashlib.sha256(_bytes(f"{worker}/{name}", "name")).digest()


class _Pacer:
    """Makes a write due at each interval, and when the view or the phase changes. So a deploy raises no warning."""

    def __init__(self, interval: float) -> None:
        self._interval, self._last, self._said = interval, -math.inf, ""

    def due(self, says: str) -> bool:
        if says == self._said and time.monotonic() < self._last + self._interval - _GLANCE:
            return False
        self._last, self._said = time.monotonic(), says
        return True


class _WorkerClient(_TurnClient, _StartClient, Protocol):
    _name: str
    _workers: Set[_Worker]  # Closing the client ends these workers.


class _Worker:
    """One call of Client.consume. Its correctness rests on counters and positions alone.

    Watches, members and the queue only decide when it looks at which journal. It always counts itself as a member, even if its key has
    expired: two workers at one journal cost only time.
    """

    def __init__(
        self, client: _WorkerClient, journals: str, positions: str, handle: Callable[[Tx, GroupEntry], object],
        on_problem: Optional[Callable[[JournalProblem], object]], effects: Union[Data, Iterable[Data], None], from_first_left: bool,
        from_now: bool, concurrency: Optional[int], takeover: Seconds, timeout: Optional[Seconds], max_lag: Optional[Seconds],
    ) -> None:
        self.journals, self.positions = _folder("journals", journals), _folder("positions", positions)
        self.op = _quoted("consume", journals)
        if self.journals.startswith(self.positions) or self.positions.startswith(self.journals):
            raise InvalidRequestError(
                f'{self.op}: it overlaps the positions {positions!r:.80}: keep them in separate folders, such as "ledger/" and "points/at/"'
            )
        self._on_problem = on_problem or self._log
        _require_plain(handle, f"{self.op}: handle")
        _require_plain(self._on_problem, f"{self.op}: on_problem")
        if _integers(concurrency=concurrency).get("concurrency", 1) < 1 or not 1 <= _seconds(takeover) <= 86400:
            raise InvalidRequestError(f"{self.op}: concurrency must be at least 1, and takeover from 1 s to a day")
        if max_lag is not None and not _seconds(takeover) <= _seconds(max_lag) <= 87600 * 3600:
            raise InvalidRequestError(f"{self.op}: max_lag must be from takeover, which is {_seconds(takeover):g} s, to ten years")
        self.due = _DueJournals(8, _SPARE) if concurrency is None else _DueJournals(concurrency, 0)
        self._ttl = _seconds(takeover) * 2 / 3  # a third is left for the expiry and the scans
        self.client, self.handle = client, handle
        self.timeout = None if timeout is None else _seconds(timeout)
        self.group = _Group(client, self.journals, self.positions)
        self.start = _GroupStart(client, self.group, effects, from_first_left, from_now)
        self.admitted = threading.Event()  # turns and scans may begin, because the definition admits the worker
        self.ended = threading.Event()
        self._id = uuid.uuid4().hex
        self._max_lag = max(_MAX_LAG, _seconds(takeover)) if max_lag is None else _seconds(max_lag)
        self._interruption: Optional[_Interruption] = None  # All its threads obey that of the thread which calls run.
        self._refused = False  # the cluster has refused a report
        self._scan_due = threading.Event()
        self._scanned = 0  # the version of the last definition that has admitted the worker
        self._waits_since = math.inf  # for the group to be active again. It counts as lag, so health warns of an interrupted rollback
        self._scan_advanced = 0.0  # when the scan that runs has begun, has found a name, or was reported as failing
        self._watches: Dict[str, Watch] = {}  # by prefix, those that run
        self._turns: Dict[threading.Thread, Optional[_JournalTurn]] = {}  # the threads for turns, each with its last one
        self._errors: List[BaseException] = []  # that have ended threads
        self._reporting = threading.Lock()  # guards _reported, and orders the calls of _on_problem
        self._reported: Set[Tuple[str, str]] = set()  # names and kinds, since the last scan began

        # A change of the members and its request for a scan are one step, so no figures claim to cover journals that were not scanned.
        self._state = threading.RLock()  # guards what follows
        self._others: Optional[Dict[str, Dict[str, Any]]] = None  # their figures; None until they are known; it is replaced, never changed
        self._view = ""  # names the members; workers agree on it if they divide the journals alike
        self._requested, self._during = _ScanRequest(), _ScanRequest()  # of the next scan, and of the one that runs
        self._expires = math.inf  # when the worker's key expires, unless it is renewed

    def run(self, stop: threading.Event) -> None:
        """Joins the group, starts the threads, and stays a member until it must stop."""
        self._interruption = _interruption.get()
        ttl = self._ttl
        interval = min(ttl / 3, _REPORT)
        key = _path("/v1/kv/", self.client._prefix, self.positions + _WORKERS + self._id)

        def announce(timeout: Optional[float] = None) -> None:
            figures = json.dumps({"name": self.client._name, **self._figures()}).encode()
            headers = {"Content-Type": "application/json" + _HOLDER + self._id}  # so it never waits for admission
            request = _Request(self.op, "PUT", f"{key}?ttl={_ttl(ttl)}", figures, headers, write=True)  # a second copy is harmless
            self.client._send(request, timeout)
            self._note_renewal()

        self.client._workers.add(self)
        joined = False
        try:
            joined = self._define(stop)
            if joined and self._outlast(announce, stop):
                self._start_threads(interval)
                self._stay_member(lambda: announce(max(ttl, _SILENCE)), _Pacer(interval), stop)
        finally:
            self._end()
            _interruption.set(None)  # a worker whose task was canceled still leaves its group
            with contextlib.suppress(Error):  # then the key expires
                if joined:
                    self.client._send(_Request(self.op, "DELETE", key, write=True), _PARTING)
        if self._errors:
            raise self._errors[0]

    def _define(self, stop: threading.Event) -> bool:
        """Creates or adopts the group if necessary. Its first request is retried only after a 429, so a wrong address fails."""
        while True:
            try:
                self.group.definition()
                return self._outlast(self.start.define, stop, scans=True)
            except UnavailableError as e:
                if e.code != "too_many_requests":
                    raise
                if self._pause_after(e, stop):
                    return False

    def _outlast(self, step: Callable[[], None], stop: threading.Event, scans: bool = False) -> bool:
        """Runs step again after each error that may pass. Returns False if the worker must stop first."""
        if scans:
            self._scan_advanced = time.monotonic()
        while True:
            try:
                step()
                return True
            except _PASSING as e:
                if (self._pause_scan if scans else self._pause_after)(e, stop):
                    return False

    def _pause_after(self, error: Exception, stop: threading.Event) -> bool:
        """Returns whether the worker must stop."""
        if stop.wait(1.0) or self.ended.is_set():
            return True
        logging.getLogger("ringkv").warning("%s: it tries again after this error: %s", self.op, error)
        return False

    def _start_threads(self, interval: float) -> None:
        self._send_report(self._figures())  # the first entry may kill the program. This report lowers no figure
        self._repeat(functools.partial(self._report_for_group, _Pacer(interval)))
        for loop in (self._watch_group, self._watch_journals, self._scan_when_due, self._recheck_stopped, self._time_calls):
            self._repeat(loop)
        self._repeat(self._follow_definition)
        self.add_turn_threads()

    def add_turn_threads(self) -> None:
        """Starts a thread for each turn that may run now."""
        with self._state:
            while len(self._turns) < self.due.most_turns() and not self.ended.is_set():
                self._turns.setdefault(self._repeat(self._take_turn))

    def _repeat(self, loop: Callable[[], None]) -> threading.Thread:
        """Runs loop in a thread, again and again."""

        def repeat() -> None:
            while not self.ended.is_set():
                self._outlast(loop, self.ended)

        return self.spawn(repeat)

    def spawn(self, task: Callable[[], None]) -> threading.Thread:
        """Runs task in a thread. Its exception ends the worker."""

        def guarded() -> None:
            try:
                _interruption.set(self._interruption)
                task()
            except BaseException as e:
                self._errors.append(e)
                self.ended.set()

        thread = threading.Thread(target=_background(guarded), name="ringkv consume", daemon=True)
        thread.start()
        return thread

    def _end(self) -> None:
        """Stops all threads. It waits only for those that run handle, unless that hangs: the others change nothing."""
        self.ended.set()
        self.client._workers.discard(self)
        self.due.close()
        self._scan_due.set()
        for watch in list(self._watches.values()):
            watch.close()
        with self._state:
            threads = list(self._turns)
        for thread in threads:
            while thread.is_alive() and not ((turn := self._turns[thread]) and turn.give_up(max(_STALL, self.timeout or 0.0))):
                thread.join(_GLANCE)

    # The definition

    def _follow_definition(self) -> None:
        """Finishes the group's creation, and then follows its state. The watch runs meanwhile, so new entries need no scan.

        A new version requests a scan, because a rollback may have moved any position back.
        """
        reported = self._scan_advanced = time.monotonic()
        while not self.ended.is_set():
            definition = self.start.activate(self._rows, self._ttl, self.ended)
            self._waits_since = math.inf if self.start.admits(definition) else min(self._waits_since, time.monotonic())
            if self.start.admits(definition):
                if definition.version != self._scanned:
                    self.request_scan(True)
                self._scanned, reported = definition.version, time.monotonic()
                self.admitted.set()
            elif time.monotonic() >= reported + _STALL:
                reported = time.monotonic()
                reason = f"the group is {definition.members['state']}, so its workers wait. If a command was interrupted, repeat it"
                self.report(JournalProblem("", "failing", reason))
            self.ended.wait(_REPORT if self.start.admits(definition) else 1.0)

    def _await_admission(self) -> bool:
        """Returns False if the worker ends first."""
        while not self.admitted.wait(_GLANCE) and not self.ended.is_set():
            pass
        return not self.ended.is_set()

    # Members

    def _stay_member(self, announce: Callable[[], None], pacer: _Pacer, stop: threading.Event) -> None:
        """Renews this worker's key, unless a watch has no stream. The others would leave journals to one that notices no append."""
        while not stop.wait(_GLANCE) and not self.ended.is_set():
            if self._is_watching() and pacer.due("".join(self._phase())):
                with contextlib.suppress(*_PASSING):
                    announce()

    def _note_renewal(self) -> None:
        """A worker whose key had expired takes its journals over anew: its watch shows the entries of the outage as if they were new."""
        with self._state:
            if time.monotonic() >= self._expires:
                self.request_scan(True)
                self.due.track_anew()
            self._expires = time.monotonic() + self._ttl

    def _is_watching(self) -> bool:
        return sum(watch._stream is not None for watch in list(self._watches.values())) == 2

    @contextlib.contextmanager
    def _watch(self, prefix: str, initial: bool) -> Iterator[Iterator[Event]]:
        """Yields the events of a watch, which ends with the worker. It logs that the watch has no stream."""
        watch = self.client.watch(prefix, initial=initial)
        if not initial:
            self.request_scan(True)  # for the changes before the watch began
        self._watches[prefix] = watch

        def events() -> Iterator[Event]:
            while not self.ended.is_set():
                if event := watch.poll(_STALL):
                    yield event
                elif watch._stream is None and not self.ended.is_set():
                    logging.getLogger("ringkv").warning("%s: it cannot watch %r, and leaves its journals to the others", self.op, prefix)

        try:
            yield events()
        finally:
            del self._watches[prefix]
            watch._disconnect()  # close would keep the socket for as long as a traceback refers to the watch

    def owns(self, name: str) -> bool:
        """Whether the journal, or its folder, is this worker's. Before the other workers are known, none is."""
        others, name = self._others, name.removesuffix("/")
        return others is not None and all(_score(other, name) < _score(self._id, name) for other in others)

    def _watch_group(self) -> None:
        """Follows the workers of the group, and wakes the journals that an operator resumes."""
        workers: Dict[str, Dict[str, Any]] = {}
        with self._watch(self.positions + _LIVE, True) as events:
            for event in events:
                if event.key == self.positions + _CREATOR:
                    continue
                folder, _, name = event.key[len(self.positions) :].rpartition("/")
                left = folder + "/" == _WORKERS and event.kind != "put"
                if event.kind == "reset":
                    workers.clear()
                elif left:
                    workers.pop(name, None)
                elif folder + "/" == _WORKERS:
                    workers[name] = self._decode_figures(event.value)
                elif folder + "/" == _RESUMED and event.kind == "put":
                    self.due.resume(name)
                    self.wake(name, 0)
                if event.cursor != _INITIAL:
                    self._set_members(workers, event.kind == "ready", left and name != self._id)

    def _set_members(self, workers: Dict[str, Dict[str, Any]], anew: bool, left: bool) -> None:
        """If the workers are a new state, or if another one has left, this one may have gained journals."""
        view = hashlib.sha256(b"/".join(sorted(_bytes(name, "name") for name in {self._id, *workers}))).hexdigest()[:16]
        with self._state:
            changed = view != self._view
            self._view = view
            if anew or left:
                self.request_scan(True)
            self._others = {name: figures for name, figures in workers.items() if name != self._id}
        if changed:
            self.due.retain(self.owns)

    # Health

    @staticmethod
    def _decode_figures(value: Optional[bytes]) -> Dict[str, Any]:
        """The figures in the key of a worker; none if its value cannot be read."""
        try:
            figures = json.loads(value or b"")
            counts = {name: int(figures[name]) for name in ("lag_ms", "max_lag_ms", "failing", "stopped")}
            return {**counts, "view": figures["view"], "phase": _PHASES[_PHASES.index(figures.get("phase", _CURRENT))]}
        except (ValueError, LookupError, TypeError):
            return {}

    def _phase(self) -> Tuple[str, str]:
        """The worker's view and phase. Unlike _figures, it does not walk the queue."""
        with self._state:
            absent = not self._view or self.journals not in self._watches or time.monotonic() >= self._expires
            scanning = absent or self._requested.takeover or self._during.takeover
            return self._view, _SCANNING if scanning else self.due.phase()

    def _figures(self) -> Dict[str, Any]:
        """The report for this worker's own journals."""
        with self._state:
            view, phase = self._phase()
            oldest, failing, stopped = self.due.figures()
            lag = max(time.monotonic() - min(oldest, self._requested.since, self._during.since, self._waits_since), 0.0)
        counts = {"lag_ms": int(1000 * lag), "max_lag_ms": int(1000 * self._max_lag), "workers": 1, "failing": failing, "stopped": stopped}
        return {**counts, "view": view, "phase": phase}

    def _group_phase(self, view: str, phase: str) -> str:
        """A worker with another view may have journals that its figures leave out, or may have died."""
        others: List[str] = [other["phase"] if other["view"] == view else _SCANNING for other in (self._others or {}).values() if other]
        return max([phase, *others], key=_PHASES.index)

    def _report_for_group(self, pacer: _Pacer) -> None:
        """Reports if that is due, and if this worker has the lowest id among those that report."""
        self.ended.wait(_GLANCE)
        view, phase = self._phase()
        reports = not any(other.get("max_lag_ms") and name < self._id for name, other in (self._others or {}).items())
        if not reports or not self._is_watching() or not pacer.due(view + self._group_phase(view, phase)):
            return
        with self._state:
            report = self._figures()
            report["phase"] = self._group_phase(report["view"], report["phase"])
            for other in (self._others or {}).values():
                report["lag_ms"] = max(report["lag_ms"], other.get("lag_ms", 0))
                report["workers"] += 1
                report["failing"] += other.get("failing", 0)
                report["stopped"] += other.get("stopped", 0)
        self._send_report(report)

    def _send_report(self, figures: Dict[str, Any]) -> None:
        """A failure ends no worker: health notices that the reports are missing."""
        body = json.dumps({name: value for name, value in figures.items() if name != "view" and value != _CURRENT}).encode()
        query = urllib.parse.urlencode({"positions": _full(self.client._prefix, self.positions)})
        try:
            self.client._send(_Request(self.op, "PUT", f"{_GROUPS}?{query}", body, write=True), _REPORT)
        except Error as e:
            if not isinstance(e, _PASSING) and not self._refused:
                self._refused = True
                logging.getLogger("ringkv").warning("the cluster takes no report of group %r, so health does not monitor it: %s", self.positions, e)

    # Finding journals

    def _watch_journals(self) -> None:
        """Wakes the journals that change."""
        woken = "", 0  # the name and the version of the last counter that has changed
        with self._watch(self.journals, False) as events:
            for event in events:
                name, below, _ = event.key[len(self.journals) :].partition("/")
                if not name and not below or below and (name, event.version) == woken and self.group.is_entry(event.key):
                    continue  # its counter has woken the journal
                if not below:
                    woken = name, event.version
                if self.owns(name):
                    self._wake_for(name, bool(below), event)

    def _wake_for(self, name: str, below: bool, event: Event) -> None:
        journal = _bytes(self.journals + name, "key")
        if not below:
            is_number = event.value and re.fullmatch(rb"[0-9]{1,19}", event.value)
            self.wake(name, int(event.value or 0) if is_number else 0)  # the turn reports a counter that is gone or no number
        elif event.kind != "put":  # a trim matters only to a journal that is due anyway
            return
        elif name and (number := _entry_number(journal, _bytes(event.key, "key"))) and _has_tag(self.client._prefix + journal):
            self.wake(name, number)
        else:
            self.report(self.group.no_journal(name + "/", event.key), once=True)
            if self.group.is_entry(event.key):
                self.wake(name + "/", 0)

    def wake(self, name: str, number: int) -> None:
        if not self.due.add(name, number):
            self.request_scan(False)

    def _recheck_stopped(self) -> None:
        """Notices repairs that no watch shows, such as that of a damaged position."""
        self.ended.wait(_POLL)
        stopped = list(self.due.stopped)
        for name in random.sample(stopped, min(len(stopped), _MOST_SHARING)):
            self.due.add(name, 0)

    def request_scan(self, takeover: bool) -> None:
        with self._state:
            takeover = takeover or self._requested.takeover
            self._requested = _ScanRequest(min(self._requested.since, time.monotonic()), takeover)
            self._scan_due.set()

    def _scan_when_due(self) -> None:
        """Scans on request, and periodically. A periodic scan takes at most a fiftieth of the time."""
        interval = _SCAN
        while not self.ended.is_set():
            self._scan_due.wait(interval)
            self._await_admission()
            with self._state:
                self._scan_due.clear()
                if self.ended.is_set() or self._others is None:  # the first state of the group requests another scan
                    continue
                self._during, self._requested = self._requested, _ScanRequest()
            began = time.monotonic()
            self._outlast(self._scan, self.ended, scans=True)
            interval = max(_SCAN, 50 * (time.monotonic() - began))
            with self._state:
                self._during = _ScanRequest()

    def _scan(self) -> None:
        """Makes each journal of this worker due whose position is not at its last entry, and each folder without a journal."""
        with self._reporting:
            self._reported.clear()
        found: List[Tuple[str, int]] = []
        adding, done = threading.Lock(), threading.Event()

        def add_sorted() -> None:
            """Adds journals in the order of their partitions. The turns that run at one time then share their reads and log writes."""
            with adding:
                some = found[:]
                del found[: len(some)]
                some.sort(key=lambda journal: _ring_hash(_full(self.client._prefix, self.journals + journal[0])))
                for name, number in some:
                    self.due.add(name, number, self._during)

        def add_meanwhile() -> None:
            while not done.wait(_SORTING):
                add_sorted()

        self.spawn(add_meanwhile)
        try:
            for journal in self._unsettled():
                found.append(journal)
                if len(found) >= _MOST_FOUND:
                    add_sorted()
        finally:
            done.set()
            add_sorted()

    def _unsettled(self) -> Iterator[Tuple[str, int]]:
        """Yields what a scan makes due, each with the number of its last entry."""
        journals: List[str] = []  # the earlier ones whose folders may still follow: "{7}-old" sorts between "{7}" and "{7}/"
        for name, counter, position, problem in self._rows():
            if self.ended.is_set():
                return
            journals = [earlier for earlier in journals if name.startswith(earlier)]
            if name.endswith("/"):
                due = counter is not None and name[:-1] not in journals
            elif counter or self.group.may_be_journal(name):
                journals.append(name)
                end = counter and counter.value + b"@" + (_journal_id(counter) or "0").encode()
                due = problem is not None or not position or (position.value, position.content_type) != (end, _POSITION_TYPE)
            else:  # another key of the group
                continue
            if due and self.owns(name):
                yield name, int(counter.value) if counter and re.fullmatch(rb"[0-9]{1,19}", counter.value) else 0

    def _rows(self) -> Iterator[_Row]:
        def advanced() -> None:
            self._scan_advanced = time.monotonic()

        return self.group.rows(lambda error: self._pause_scan(error, self.ended), advanced)

    def _pause_scan(self, error: Exception, stop: threading.Event) -> bool:
        """Is _pause_after, but also reports the error if the scan has not advanced for _STALL."""
        if time.monotonic() >= self._scan_advanced + _STALL:
            self._scan_advanced = time.monotonic()
            self.report(JournalProblem("", "failing", f"the scan for journals keeps failing: {error}", error))
        return self._pause_after(error, stop)

    # Turns

    def _take_turn(self) -> None:
        taken = self.due.take() if self._await_admission() else None
        if taken is None:
            return
        journal, read = taken
        result: _TurnResult = "failed"
        turn = self._turns[threading.current_thread()] = _JournalTurn(self, journal)
        try:
            result = turn.run(read) if self.owns(journal.name) else "done"  # a new owner finds it by a scan
        finally:
            self.due.finish(journal, result)

    def _time_calls(self) -> None:
        self.ended.wait(_STALL / 30)
        for turn in list(self._turns.values()):
            if turn:
                turn.notice_slow_call()

    def report(self, problem: JournalProblem, once: bool = False) -> None:
        """Calls on_problem. once is for a problem that every append to its journal would otherwise repeat."""
        with self._reporting:
            if not self.ended.is_set() and not (once and (problem.name, problem.kind) in self._reported):
                self._reported.add((problem.name, problem.kind))
                _refuse_coroutine(_within(None, self._on_problem, problem), f"{self.op}: on_problem")

    def _log(self, problem: JournalProblem) -> None:
        logging.getLogger("ringkv").warning(
            "group %r does not advance in %r (%s): %s%s", self.positions, self.journals + problem.name, problem.kind, problem.reason,
            '. To continue, run "ringkv group skip"' if problem.stopped else "",
            exc_info=problem.error if problem.kind == "failing" else None,
        )


# -------------------------------------------------------------------------------------------------------------------------- _index_names.py
# The names under which a cluster stores indexes. A client with a prefix has names of its own, the same as in the Go SDK.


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


# ------------------------------------------------------------------------------------------------------------------------------ _indexes.py
# Creates, drops and lists indexes.


_INDEXES = "/v1/indexes"


def _send_to_indexes(client: _Requester, request: _Request, timeout: Optional[Seconds]) -> _Answer:
    """Sends a request below /v1/indexes.

    A node may wait for other nodes or for a transaction, and then names them in its error. So the client listens as long as for a write.
    """
    request.timed = request.slow = True
    return client._send(request, timeout)


def _request_page(client: _Requester, op: str, stored: str, members: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
    """Asks the index with this stored name for a page. The members are JSON text. It listens as _send_to_indexes does."""
    return _post_selection(client, _Request(op, "POST", f"{_INDEXES}/{stored}/query", timed=True, slow=True), members, timeout)


def _drop_index(client: _Requester, name: str, timeout: Optional[Seconds]) -> None:
    target = f"{_INDEXES}/{_own_name(client._prefix, name)}"
    _send_to_indexes(client, _Request(_quoted("drop_index", name), "DELETE", target, write=True), timeout)


def _list_indexes(client: _Requester, op: str, timeout: Optional[Seconds]) -> List[IndexStatus]:
    """Returns the indexes. A client with a prefix gets only its own."""
    indexes = _send_to_indexes(client, _Request(op, "GET", _INDEXES), timeout).json()["indexes"]
    own = (_index_status(client._prefix, index) for index in indexes if index["name"].endswith(_own_suffix(client._prefix)))
    return sorted(own, key=lambda status: status.name)


def _index_status(own: bytes, index: Dict[str, Any]) -> IndexStatus:
    """Returns an index as a client whose prefix is own names it."""
    name = index["name"].removesuffix(_own_suffix(own))
    prefix = _text((_from_json(index, "prefix") or b"").removeprefix(own))
    fields = [_short_field(field) for field in index["fields"]]
    return IndexStatus(name, prefix, fields, index.get("bytes", 0), index.get("building", {}), index.get("misfits", 0))


class _IndexClient(_Requester, Protocol):
    _creations: Set[_Creation]  # Closing the client ends the waits of these calls.
    _index_names: _IndexNames


class _Creation:
    """One call of Client.create_index, which documents the arguments."""

    def __init__(self, client: _IndexClient, name: str, timeout: Optional[Seconds]) -> None:
        self._client, self._name = client, name
        self._stored_name = _own_name(client._prefix, name)
        self._op = _quoted("create_index", name)
        self._deadline = math.inf if timeout is None else time.monotonic() + _seconds(timeout)
        self.closed = threading.Event()  # Client.close sets it.

    def run(self, prefix: Data, fields: Sequence[str], optional: Sequence[str], all_keys: bool) -> IndexStatus:
        if not _bytes(prefix, "prefix") and not all_keys:
            raise InvalidRequestError(f'{self._op}: the prefix is empty: pass one such as "orders/", or all_keys=True to index every key')
        if prefix and all_keys:
            raise InvalidRequestError(f'{self._op}: all_keys=True covers every key: pass "" as the prefix, or leave all_keys out')
        _require_list(fields, "fields", '["/seller", "/created:time"]')
        whole = self._client._prefix + _bytes(prefix, "prefix")
        plain: Dict[str, Any] = {**_json_field("prefix", whole, "prefix"), "fields": [_parse_field(field) for field in fields]}
        definition: Dict[str, Any] = {**plain, "fields": self._mark_optional(plain["fields"], optional)}
        if not whole:
            definition["all_keys"] = True
        self._client._creations.add(self)
        try:
            return self._wait_until_ready(self._create(definition, plain))
        finally:
            self._client._index_names.created(self._stored_name)
            self._client._creations.discard(self)

    def _mark_optional(self, fields: List[Dict[str, str]], optional: Sequence[str]) -> List[Dict[str, Any]]:
        _require_list(optional, "optional", '["/paid"]')
        pointers = {_parse_field(short)["field"] for short in optional}
        if unknown := pointers - {field["field"] for field in fields}:
            raise InvalidRequestError(f"{self._op}: optional has {min(unknown)!r:.80}, which is not in fields: name fields of the index")
        return [{**field, "optional": True} if field["field"] in pointers else field for field in fields]

    def _create(self, definition: Dict[str, Any], plain: Dict[str, Any]) -> IndexStatus:
        """plain is the definition without all_keys and optional. A node of 0.9.0 refuses these members, and needs neither."""
        try:
            return self._put(definition)
        except InvalidRequestError as e:
            for i, given in enumerate(plain["fields"]):
                if e._where == f"/fields/{i}/field" and given["field"].startswith("/"):  # The node names only the member of the HTTP API.
                    e.args = (f"{e}. In Python, optional=[{_short_field(given)!r}] declares it optional",)
            if not re.fullmatch("/all_keys|/fields/[0-9]+/optional", e._where):
                raise
        return self._put(plain)

    def _put(self, definition: Dict[str, Any]) -> IndexStatus:
        target, body = f"{_INDEXES}/{self._stored_name}", json.dumps(definition).encode()
        request = _Request(self._op, "PUT", target, body, {"Content-Type": "application/json"}, write=True)
        return _index_status(self._client._prefix, _send_to_indexes(self._client, request, self._left()).json())

    def _left(self) -> Optional[float]:
        """Returns the timeout of the next request. None stands for that of the client."""
        return None if self._deadline == math.inf else self._deadline - time.monotonic()

    def _wait_until_ready(self, created: IndexStatus) -> IndexStatus:
        pause = 0.025
        try:
            while not (status := self._poll(created)) or not status.ready:
                if self.closed.wait(min(pause, self._deadline - time.monotonic())):
                    raise self._unfinished("the client was closed")
                if time.monotonic() >= self._deadline:
                    raise self._unfinished("the timeout has passed")
                pause = min(2 * pause, 1.0)
        except Error as e:
            e._committed = True
            raise
        return status

    def _unfinished(self, reason: str) -> Error:
        error = UnavailableError(f"{self._op}: the index is not ready, and {reason}. The build goes on, and another call resumes the wait")
        error.code = "index_building"
        return error

    def _poll(self, created: IndexStatus) -> Optional[IndexStatus]:
        """Returns the state of the index, or None if the node that answers has not heard of it yet.

        The last poll may exceed the deadline by a second. With less time, its error would blame the nodes for a build that is merely slow.
        """
        left = self._left()
        timeout = None if left is None else max(left, 1.0)
        status = next((s for s in _list_indexes(self._client, self._op, timeout) if s.name == self._name), None)
        if status is None:
            self._check_not_dropped(timeout)
        elif (status.prefix, status.fields) != (created.prefix, created.fields):
            raise IndexExistsError(f"{self._op}: the index was dropped meanwhile, and created again with another definition")
        return status

    def _check_not_dropped(self, timeout: Optional[float]) -> None:
        """A node that reaches no leader lists only the indexes that it knows. But it never answers a query with index_not_found."""
        try:
            _request_page(self._client, self._op, self._stored_name, {"limit": "1", "keys_only": "true"}, timeout)
        except IndexNotFoundError:
            raise IndexNotFoundError(f"{self._op}: the index was dropped meanwhile") from None
        except Error:
            pass  # The index may be building, or the token may not read it. The next poll reports an outage.


# ------------------------------------------------------------------------------------------------------------------------------ _listing.py
# Lists a range of keys page by page.


_PAGE, _LARGEST_PAGE = 500, 1000  # A request asks for so many keys.
_LONG_PAGE = 8000  # A later page of a long listing may have so many keys, which costs the nodes less for each.


def _page_items(prefix: bytes, found: List[Dict[str, Any]]) -> Iterator[Item]:
    """Yields the items of a page as a client with this prefix names them. The key that is the prefix alone has no name there."""
    for fields in found:
        key, ttl = _short(prefix, fields), fields.get("ttl_ms")
        if key:
            value, version = _from_json(fields, "value") or b"", fields["version"]
            yield Item(key, value, version, None if ttl is None else ttl / 1000, fields.get("content_type"), folded=not version)


class _Listing:
    """One call of Client.list, which documents the arguments. It sends a request only for next_page."""

    def __init__(
        self, client: _Requester, prefix: Data, start: Data, end: Data, limit: Optional[int], keys_only: bool, reverse: bool,
        snapshot: bool, delimiter: Data, where: Sequence[Filter], on_misfits: OnMisfits,
    ) -> None:
        if limit is not None and limit < 0:
            raise InvalidRequestError(f"limit is {limit}: pass an int that is not negative, or None for no limit")
        keys = {"prefix": client._prefix + _bytes(prefix, "prefix"), "delimiter": _bytes(delimiter, "delimiter")}
        for name, bound in (("start", start), ("end", end)):
            if key := _bytes(bound, name):
                keys[name] = client._prefix + key
        self._filter = _filter_members(where, on_misfits)
        if self._filter and client._prefix and keys["prefix"] == client._prefix:
            keys.setdefault("start", client._prefix + b"\0")  # The key that is the prefix alone must not count as a misfit.
        params = {**keys, "keys_only": bool(keys_only), "reverse": bool(reverse), "consistency": "snapshot" if snapshot else ""}
        self._params: Dict[str, Any] = {name: value for name, value in params.items() if value}  # Only keys are bytes.
        self._misfits_fail = on_misfits == "fail"
        self._client, self._prefix, self._reverse, self._snapshot = client, prefix, reverse, snapshot
        self._op = _quoted("list", prefix)
        self._wanted = math.inf if limit is None else limit  # The caller wants so many further items.
        self._taken = 0  # The caller has got so many items.
        self.misfits = _Misfits(self._op, client._prefix)
        self.cursor = ""  # It continues after the last page.
        self.ended = self._wanted <= 0

    def continue_at(self, cursor: str) -> None:
        """Continues after a page of a listing with the same arguments. The cursor "" changes nothing."""
        self.cursor = cursor
        if cursor:
            self._params = {"cursor": cursor}

    def next_page(self, timeout: Optional[Seconds], size: Optional[int] = None) -> List[Item]:
        """Returns the next items, at most size. A page may be empty although the listing has not ended."""
        self._params["limit"] = int(min(self._wanted, _LARGEST_PAGE if self._snapshot else size or _PAGE))
        is_long = size is None and self._taken >= _LARGEST_PAGE and self._wanted >= _LONG_PAGE
        page = self._request_page({"Ringkv-Long-Page": "true"} if is_long else {}, timeout)
        self.misfits.add(page)
        if self._misfits_fail and "misfits" in page:  # Only a stream has them then.
            raise self.misfits.error()
        items = list(self._items(page))
        if len(items) > self._wanted:
            del items[int(self._wanted) :]
        self._wanted -= len(items)
        self._taken += len(items)
        self.continue_at(page.get("next_cursor") or "")
        self.ended = self._wanted < 1 or not self.cursor
        return items

    def _items(self, page: Dict[str, Any]) -> Iterator[Item]:
        found = page["items"]
        folded = [{"key" + form: key, "version": 0} for form in ("", "_b64") for key in page.get("prefixes" + form, ())]
        if folded:
            found = sorted(found + folded, key=lambda fields: _from_json(fields, "key") or b"", reverse=self._reverse)
        return _page_items(self._client._prefix, found)

    @_hooked("list", "self._prefix")
    def _request_page(self, headers: Dict[str, str], timeout: Optional[Seconds]) -> Any:
        """Returns the JSON of a page. A snapshot must come from one request, because a second page would have another point in time."""
        page = self._request(self._params, headers, timeout).json()
        if self._snapshot and page.get("next_cursor") and len(page["items"]) < self._wanted:
            return self._stream(timeout)
        return page

    def _stream(self, timeout: Optional[Seconds]) -> Dict[str, Any]:
        """Returns the whole listing as one page, by one request."""
        limited = "where" in self._filter and self._wanted <= _LARGEST_PAGE  # Even a small page may be short then.
        params = {name: value for name, value in self._params.items() if name != "limit" or limited}
        self._filter.pop("on_misfits", None)  # A node could fail a stream only by cutting it, without a reason.
        answer = self._request(params, {"Accept": "application/x-ndjson"}, timeout)
        lines = [_Answer(answer.status, answer.headers, line).json() for line in answer.body.splitlines()]
        last = lines.pop() if lines else {}
        if last.get("end") is not True or last.get("count") != len(lines):
            raise UnavailableError(f"{self._op}: the stream was cut")
        return {**last, "items": lines}

    def _request(self, params: Dict[str, Any], headers: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
        """Only a listing with a filter uses POST, because nodes of 0.9.0 lack that route."""
        if not self._filter:
            query = urllib.parse.urlencode({name: "true" if value is True else value for name, value in params.items()})
            return self._client._send(_Request(self._op, "GET", "/v1/kv?" + query, headers=headers, slow=self._snapshot), timeout)
        members = dict(self._filter)
        for name, value in params.items():
            members.update(_json_texts(_json_field(name, value, name) if isinstance(value, bytes) else {name: value}))
        request = _Request(self._op, "POST", "/v1/list", headers=headers, timed=not self._snapshot, slow=True)
        return _post_selection(self._client, request, members, timeout)


# -------------------------------------------------------------------------------------------------------------------------- _index_range.py
# The range of an index that a query or a total selects.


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


# -------------------------------------------------------------------------------------------------------------------------------- _query.py
# Queries an index page by page.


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


# -------------------------------------------------------------------------------------------------------------------------------- _claim.py
# Takes the due records of an index. The rules are those of the Go SDK.


# A dispatcher draws from a page of the oldest due records. A longer page loses fewer races, but makes the order less strict. So the page
# doubles after a loss, and otherwise shrinks by an eighth.
_SHORTEST_CLAIM_PAGE = 32
_CLAIMS_OF_PAGE = 10  # Others claim from the same page, so it soon becomes stale. It serves for at most so many claims.
_CLAIM_PAGE_LIFE = 1.0  # It also serves for at most so many seconds.
_CLAIM_REST = 0.25  # A dispatcher that has found too little work rests for so many seconds on average.
_LONGEST_CLAIM_REST = 1.0  # The rest grows with the page, because losses on short pages mean that there are more dispatchers than jobs.


class _ClaimClient(_IndexClient, Protocol):
    _closings: _Closings


class _Dispatcher:
    """One call of Client.claim, which documents the arguments. It sends requests only in attempt, and its caller does the resting."""

    def __init__(self, client: _ClaimClient, index: str, equal: Sequence[Operand], lease: Seconds) -> None:
        self._op = _quoted("claim", index)
        _require_list(equal, "equal", '["ready"], with values for the fields before the time')
        if not 0.001 <= _seconds(lease) <= _LONGEST_TTL:
            raise InvalidRequestError(f"{self._op}: lease is {_seconds(lease):g}: pass 0.001 to {_LONGEST_TTL:,} seconds")
        # An idempotency key would store a copy of each claimed record for a day. If a response is lost, the lease expires instead.
        self._client = copy.copy(client)
        self._client._exactly_once = False
        self._index = index
        self._equal = list(equal)
        self._lease = timedelta(seconds=_seconds(lease))
        self._closings = client._closings.count
        self._index_id = ""  # The last page came from this index.
        self._steps: List[str] = []  # These names lead to its time in a record.
        self._size = _SHORTEST_CLAIM_PAGE  # The next page has this size.
        self._drawn: List[Item] = []  # These records of the last page have not been tried.
        self._drawn_at = 0.0
        self._short = False  # The last page had all due records.
        self.misfits = _Misfits(self._op, client._prefix)  # The last page has reported these.
        self.rest = 0.0  # The caller must rest for so many seconds before the next attempt.

    @property
    def ended(self) -> bool:
        return self._client._closings.count > self._closings

    def attempt(self, timeout: Optional[Seconds]) -> Optional[Item]:
        """Tries to claim one record. It raises only errors that no retry can fix."""
        self.rest = 0.0
        try:
            with self._client._closings.ending_retries(self._closings):
                return self._draw_and_take(timeout)
        except (UnavailableError, OutcomeUnknownError, ConflictError):
            if not self._client._cluster.met and not self.ended:  # The addresses may be wrong.
                raise
        self._give_up_page(rests=True)
        return None

    def _give_up_page(self, rests: bool) -> None:
        self._drawn = []
        mean = min(_CLAIM_REST * self._size / _SHORTEST_CLAIM_PAGE, _LONGEST_CLAIM_REST)
        self.rest = random.uniform(0.5, 1.5) * mean if rests else 0.0

    def _draw_and_take(self, timeout: Optional[Seconds]) -> Optional[Item]:
        if not self._drawn or time.monotonic() - self._drawn_at > _CLAIM_PAGE_LIFE:
            self._draw(timeout)
        if not self._drawn:
            self._give_up_page(rests=True)
            return None
        try:
            return self._take(self._drawn.pop(), timeout)
        except ConditionFailedError as e:
            if any(failure.section != "if" for failure in e.failed):  # The patch itself has failed, and would fail again.
                raise
        self._size = min(2 * self._size, _LARGEST_PAGE)
        self._give_up_page(rests=self._short)
        return None

    def _draw(self, timeout: Optional[Seconds]) -> None:
        """Reads a page, and chooses the records to try."""
        if not self._steps:
            self._find_field(timeout)
        now = datetime.now(timezone.utc)
        query = _Query(self._client, self._index, self._equal, OMITTED, now, False, (), None, False, self._size, True, None)
        page, cursor = self._read(query, timeout)
        self.misfits = query.misfits
        self._drawn = random.SystemRandom().sample(page, min(len(page), _CLAIMS_OF_PAGE))  # Programs may seed random alike.
        self._drawn_at = time.monotonic()
        self._short = cursor is None
        self._size = max(self._size - self._size // 8, _SHORTEST_CLAIM_PAGE)

    def _read(self, query: _Query, timeout: Optional[Seconds]) -> Tuple[List[Item], Optional[str]]:
        """Reads a page. If the name stands for another index than before, it forgets the field and returns no records."""
        page, cursor = query.one_page(timeout)
        if query.index_id in ("", self._index_id):
            return page, cursor
        self._index_id = query.index_id
        self._steps = []
        return [], cursor

    @_hooked("claim")
    def _find_field(self, timeout: Optional[Seconds]) -> None:
        """It queries first, because only the error of a query says why an index is missing."""
        query = _Query(self._client, self._index, (), OMITTED, OMITTED, False, (), None, False, 1, True, None)
        self._read(query, timeout)
        indexes = _send_to_indexes(self._client, _Request(self._op, "GET", _INDEXES), timeout).json()["indexes"]
        every = next((index["fields"] for index in indexes if index["name"] == query._stored_name), None)
        if not every:
            raise UnavailableError(f"{self._op}: the node does not list the index yet")
        fields = every[len(self._equal) :]
        if not fields or fields[0]["type"] != "time":
            found = f"equal has {len(self._equal)} values, and the fields are " + ", ".join(f"{f['field']}:{f['type']}" for f in every)
            raise InvalidRequestError(f"{self._op}: the field after those in equal must have the type time, but {found}")
        self._steps = [step.replace("~1", "/").replace("~0", "~") for step in fields[0]["field"].split("/")[1:]]

    def _take(self, due: Item, timeout: Optional[Seconds]) -> Item:
        """Begins a lease. Its end has six digits after the second, because Python 3.9 parses only three or six."""
        patch: Any = (datetime.now(timezone.utc) + self._lease).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        for name in reversed(self._steps):
            patch = {name: patch}
        return self._commit(due.key, Txn(self._client).if_version(due.key, due.version).patch(due.key, patch).get(due.key), timeout)

    @_hooked("patch", "key")
    def _commit(self, key: str, txn: Txn, timeout: Optional[Seconds]) -> Item:
        return txn._run(_quoted("claim", key), None, timeout)[-1]


# ------------------------------------------------------------------------------------------------------------------------------- _totals.py
# Counts and sums records on the nodes.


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


# -------------------------------------------------------------------------------------------------------------------------- _index_calls.py
# The methods of Client for indexes and totals.


class _IndexCalls:
    """Client inherits these methods."""

    @_hooked("create index")
    def create_index(
        self: _IndexClient, name: str, prefix: Data, fields: Sequence[str], *, optional: Sequence[str] = (), all_keys: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> IndexStatus:
        """Creates an index of the keys with a prefix, unless it exists, and returns it when it is ready. It needs the permission admin.

        fields has 1 to 4 JSON Pointers. Each may end with its type: ":text", which is the default, ":number", ":decimal", ":time" or
        ":boolean". If the last name of a pointer has a colon, the type is required. A field that none of at least 20 sampled records has
        is refused as misspelled, unless it is in optional too.

        Only a timeout that is given here limits the wait. If the call ends early, the build goes on, and another call resumes the wait.

        An empty prefix is refused unless all_keys is True, which indexes every key of this client. A client with a prefix creates an index
        of its own, whose name has at most 51 characters. Clients with other prefixes may use the same name.
        """
        return _Creation(self, name, timeout).run(prefix, fields, optional, all_keys)

    @_hooked("drop index")
    def drop_index(self: _IndexClient, name: str, *, timeout: Optional[Seconds] = None) -> None:
        """Drops an index within 5 s, and succeeds if there is none. It deletes no record. It needs the permission admin.

        A client with a prefix drops only an index of its own.
        """
        _drop_index(self, name, timeout)

    @_hooked("indexes")
    def indexes(self: _IndexClient, *, timeout: Optional[Seconds] = None) -> List[IndexStatus]:
        """Returns the indexes that the token may query, ordered by name. With the permission admin or monitor it returns all.

        A client with a prefix gets only its own indexes.
        """
        return _list_indexes(self, "indexes", timeout)

    def query(
        self: _IndexClient, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED,
        end: _Omissible[Operand] = OMITTED, misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]:
        """Yields records in the order of an index, at most limit.

        equal has values for the leading fields; None there selects an absent or null field. start (inclusive) and end (exclusive) bound
        the next field, and must not be None. A value has the type of its field, and a datetime needs a time zone. misfits selects only
        the records with a field that does not fit its type. cursor continues after a page of query_page.

        where filters the selected records. on_misfits is as in totals, but its default is "report".

        It asks page by page; timeout is for each, and includes waiting for a build. Even one page may show half of a transaction. A record
        whose indexed fields change meanwhile may be missing, but no key appears twice. For that it remembers the keys, and raises an
        InvalidRequestError beyond 5,000,000 of them.

        A client with a prefix uses its own index with this name. If it has none, it uses the shared one, which must lie within its prefix.
        """
        query = _Query(self, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        while not query.ended:
            items = query.next_page(timeout)
            query.misfits.warn(query.ended)
            yield from items

    def query_page(
        self: _IndexClient, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED,
        end: _Omissible[Operand] = OMITTED, misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        reverse: bool = False, limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Tuple[List[Item], Optional[str]]:
        """Returns one page of query, and the cursor for the next. A page may be short or empty: only the cursor None marks the end.

        It has at most limit items, by default 500, and never more than 1,000. With a cursor, repeat where and on_misfits; the other
        arguments may be left out. A record whose indexed fields change meanwhile may appear on several pages.
        """
        query = _Query(self, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        page = query.one_page(timeout)
        query.misfits.warn()
        return page

    def claim(self: _ClaimClient, index: str, *, equal: Sequence[Operand] = (), lease: Seconds = 30.0) -> Generator[Item, None, None]:
        """Takes due records of an index, one for each turn of the loop, and waits while there are none.

        equal has values for the leading fields, as in query. The next field must have the type time, and says when a record is due. A
        record without it is never due. A claim moves that time to the end of the lease, if the record's version is unchanged, and yields
        the record with its new value and version.

        Each version is claimed at most once, by all callers together. Finish with a write that has if_version=item.version, and that
        deletes the record or takes it out of the selection. An unfinished record is due again after its lease, by the callers' clocks.
        Claims are drawn at random from the oldest 32 to 1,000 due records. A waiting caller looks one to four times a second.

        Once the client has reached the cluster, the loop outlasts outages. It ends when the client is closed, and raises the errors of
        query and patch that no retry can fix. Each thread needs a loop of its own.
        """
        dispatcher = _Dispatcher(self, index, equal, lease)  # Any close from now on ends the loop, even before its first turn.

        def claims() -> Generator[Item, None, None]:
            while not dispatcher.ended:
                item = dispatcher.attempt(None)
                dispatcher.misfits.warn()
                if item:
                    yield item
                elif not dispatcher.ended:
                    time.sleep(dispatcher.rest)

        return claims()

    def totals(
        self: _IndexClient, prefix: Data = "", *, start: Bound = OMITTED, end: Bound = OMITTED, index: _Omissible[str] = OMITTED,
        equal: Sequence[Operand] = (), where: Sequence[Filter] = (), group_by: Sequence[str] = (), of: Sequence[str] = (),
        on_misfits: OnMisfits = None, timeout: Optional[Seconds] = None,
    ) -> List[TotalsGroup]:
        """Counts and sums records on the nodes, exactly and at one point in time. Returns the groups, ordered by their values.

        It selects the keys with a prefix, from start (inclusive) to end (exclusive), which are whole keys. Or it selects a range of an
        index, with equal, start and end as in query. where has up to 16 filters: In, Between, Exists and Absent.

        group_by has up to 4 fields, written as in create_index. Without it there is exactly one group, even if it is empty. of has up to 8
        fields to total, whose default type is number. ":decimal" also fits a string such as "19.90".

        If a record might match, but a field that the call uses does not fit its type, it raises a MisfitsError. With on_misfits="report"
        it returns the result without such records, and issues a MisfitWarning.

        The nodes compute for at most a minute. The client's timeout does not shorten that; only a timeout that is given here does. It
        includes waiting for the build of an index.
        """
        total = _Total(self, prefix, start, end, index, equal, where, group_by, of, on_misfits)
        groups = total.groups(total.limit(timeout))
        total.misfits.warn()
        return groups


# ---------------------------------------------------------------------------------------------------------------------------------- _put.py
# Sends the put of one key with the value as its body. In the JSON of a transaction, a large value costs many times as much.


_HEADER_VALUE = re.compile("[!-~]([ -~]*[!-~])?")


def _put(txn: Txn, idempotency_key: Optional[str], timeout: Optional[Seconds]) -> Written:
    """Runs a transaction that has one put, and conditions only on its key.

    A retry must have the form of the first request, and 0.9.0 sends every put as a transaction. So does this function, if the idempotency
    key has no place: an earlier client may have used that one.
    """
    client, [put] = txn._client, txn._then
    assert put.key is not None
    op = _quoted("put", put.key)
    if idempotency_key is None and client._exactly_once:
        idempotency_key = _new_idempotency_key(client, put.subject(client._prefix))
    headers = _put_headers(txn._if, put.fields)
    if headers is None or idempotency_key is not None and not _place(idempotency_key):
        result = txn._run(op, idempotency_key, timeout)
        return Written(result[0].version, result.replayed)
    if idempotency_key:
        headers["Idempotency-Key"] = _idempotency_header(client._prefix, idempotency_key)
    query = "&".join([f"{name}={str(put.fields[name]).lower()}" for name in ("ttl", "keepttl") if name in put.fields])
    target = _path("/v1/kv/", client._prefix, put.key) + (query and "?" + query)
    request = _Request(op, "PUT", target, put.value, headers, write=True, repeat=bool(idempotency_key), timed=True)
    request.idempotency_key, request.key = idempotency_key or "", _text(put.key)
    answer = client._send(request, timeout)
    return Written(answer.version(), answer.replayed)


def _put_headers(conditions: List[Dict[str, Any]], fields: Dict[str, Any]) -> Optional[Dict[str, str]]:
    """Returns the headers for the conditions and the content type of a put, None if only a transaction can express them."""
    headers = {}
    if "content_type" in fields or "content_type_b64" in fields:
        headers["Content-Type"] = fields.get("content_type", "")
        if not _HEADER_VALUE.fullmatch(headers["Content-Type"]):
            return None
    if not conditions:
        return headers
    exists, version = conditions[0].get("exists"), conditions[0].get("version")
    if len(conditions) > 1:  # The response to a PUT would not say which of them are false.
        return None
    if exists is not None:
        return {**headers, "If-Match" if exists else "If-None-Match": "*"}
    return {**headers, "If-Match": f'"{version}"'} if type(version) is int and 0 < version <= _MAX_INT else None


# ---------------------------------------------------------------------------------------------------------------------------- _retention.py
# Trims and deletes journals, and keeps the entries that consumer groups still need.


_TRIM_STEP = 256  # entries that one transaction of trim deletes
_RELIST = 16  # steps after which the groups are listed again, because no condition shows that one was created
_PLANS = 5  # that a trim makes at most, while the journal or its groups change


class _Retention(_Journal):
    """One call of Client.trim or Client.delete_journal."""

    def __init__(
        self, client: _GroupClient, op: str, key: Data, older_than: Union[datetime, timedelta, None], stamp: str,
        positions: Union[str, Iterable[str]], no_consumers: bool, dry_run: bool, timeout: Optional[Seconds],
    ) -> None:
        super().__init__(client, op, key, timeout)
        folder, slash, self._name = _text(self.key).rpartition("/")
        self._group_client, self._folder, self._no_consumers = client, folder + slash, no_consumers
        self._named = [_folder("positions", group) for group in ([positions] if isinstance(positions, (str, bytes)) else positions)]
        if (older_than is None) == bool(stamp):
            raise InvalidRequestError(f"{self.op}: older_than and stamp need each other: stamp names the member with an entry's time")
        if no_consumers and self._named:
            raise InvalidRequestError(f"{self.op}: positions and no_consumers exclude each other")
        self._since, self._member, self._dry_run = None if older_than is None else _point_in_time(older_than), stamp, dry_run
        self._groups: Dict[str, ConsumerGroup] = {}  # that consume the journal, by the client's name of their positions
        self._unchanged = Txn(client)  # has the conditions of each step: the journal and its groups are still those that were seen
        self._deleted = self._steps = 0  # entries, and transactions
        self._unreadable: Optional[Error] = None  # about the stamp of the first entry that is not old
        self._future: Optional[datetime] = None  # that stamp, if it lies in the future

    def trim(self, before: Optional[int], keep: Optional[int]) -> TrimResult:
        """Positions need no condition, because only a rollback moves them back, and that changes the definition first."""
        plans = itertools.count(1)
        while True:
            counter = self._read_counter_and_groups()
            last = self.count(counter)
            if counter is None or counter.text != str(last):  # nodes take "007" for no number, so no step could commit
                raise InvalidRequestError(f"{self.op}: the journal does not exist: pass the key of its counter, such as ledger/{{7}}")
            _if_same_journal(self._unchanged, counter).if_number(self.key, min=last)
            needed, held_by = max(last, 1), None  # the first entry that a group needs
            for positions in self._groups:
                if (first := max(self._status(positions, True).handled, 1)) < needed:
                    needed, held_by = first, positions
            wanted = last - keep + 1 if keep else min(before or self._first_recent(needed) or last, last)
            first = max(min(wanted, needed), 1)
            try:
                self._delete_below(first)
            except ConditionFailedError:
                if next(plans) < _PLANS:
                    continue
                raise
            if self._unreadable:
                raise self._unreadable
            return TrimResult(self._deleted, first, held_by if needed < wanted else None, self._future)

    def delete(self) -> DeleteJournalResult:
        """Its steps require the version of the counter, so it never plans again."""
        counter = self._read_counter_and_groups()
        self._unchanged.if_version(self.key, _version(counter))
        try:
            return self._delete_if_ended(counter, self.count(counter))
        except (ConditionFailedError, InvalidRequestError, JournalChangedError) as e:
            now = self._client.get(self.key, timeout=self._timeout)  # an append or another delete explains any refusal
            if _version(now) == _version(counter) and not isinstance(e, ConditionFailedError):
                raise
            return DeleteJournalResult(False, self._deleted, active=now is not None)

    def _delete_if_ended(self, counter: Optional[Item], last: int) -> DeleteJournalResult:
        keys = self._client.list(self.key + b"/", end=self.key + b"/:", keys_only=True, reverse=True, timeout=self._timeout)
        highest = next(filter(None, (_entry_number(self.key, _bytes(item.key, "key")) for item in keys)), 0)
        if highest > last:
            raise InvalidRequestError(f"{self.op}: the counter is absent or behind entry {highest}: restore it, or delete that entry")
        if counter and not highest and _journal_id(counter) is None:
            raise InvalidRequestError(f'{self.op}: the key is no journal: if it should be, run "ringkv journal adopt"')
        if not counter and self._since:  # retention must not take positions that wait for a restore
            return DeleteJournalResult(False, 0)
        ending = self._step()
        ending._managed = True
        if counter:
            ending.delete(self.key)
        for positions, group in self._groups.items():
            status = self._status(positions, counter is not None)
            if counter and (not status.stored_position or status.handled < last):
                return DeleteJournalResult(False, 0, held_by=positions)
            if position := status.stored_position:
                ending.if_version(position.key, position.version).delete(position.key).delete(positions + _PROBLEMS + self._name)
                if group.id:  # the tally tells a rollback how many entries cannot be handled again
                    ending.add(positions + _ENDED, status.handled)
        if self._since and not 0 < highest == last:
            raise InvalidRequestError(f"{self.op}: the last entry is gone, so the journal's age is unknown: delete it without older_than")
        if recent := self._first_recent(last):
            if self._unreadable:
                raise self._unreadable
            return DeleteJournalResult(False, 0, active=True, future_entry=recent if self._future else 0, future_stamp=self._future)
        if not ending._then:
            return DeleteJournalResult(False, 0)
        self._delete_below(last)
        self._commit(ending, [_entry_key(self.key, last)] if 0 < highest == last else [])
        return DeleteJournalResult(True, self._deleted)

    # Groups

    def _read_counter_and_groups(self) -> Optional[Item]:
        """Returns the counter. The groups come second, so that the list has each one that was created before the last entry."""
        counter = self._client.get(self.key, timeout=self._timeout)
        self._groups, self._unchanged = self._consumers(), Txn(self._client)
        for positions, group in self._groups.items():
            self._unchanged.if_version(positions + _DEFINITION, group.version)
        return counter

    def _consumers(self) -> Dict[str, ConsumerGroup]:
        own = _text(self._client._prefix)
        known = {group.positions: group for group in _list_groups(self._client, self.op, self._timeout)}
        for positions in self._named:
            if own + positions not in known:
                raise InvalidRequestError(f'{self.op}: the group {positions!r} does not exist: check it, or run "ringkv group create"')
            if (journals := known[own + positions].journals) != own + self._folder:
                raise self._group(positions).other_folder(_bytes(journals, "folder"))
        consumers = {}
        for group in (group for group in known.values() if group.journals == own + self._folder):
            positions = group.positions.removeprefix(own)
            about = f"{self.op}: the group {positions!r}"
            if not group.positions.startswith(own) or not positions:
                raise InvalidRequestError(f"{about} consumes the journal, but lies beyond the client's prefix: use a client without it")
            if self._no_consumers:
                raise InvalidRequestError(f'{about} consumes the journal: leave out no_consumers, or run "ringkv group delete"')
            if group.state != "active":
                raise ConditionFailedError(f"{about} is {group.state}: wait until it is active, or repeat the command that was interrupted")
            consumers[positions] = group
        return consumers

    def _group(self, positions: str) -> _Group:
        return _Group(self._group_client, self._folder, positions, self._timeout)

    def _status(self, positions: str, exists: bool) -> _Status:
        """Returns the journal's status in a group. It raises if the journal exists, and is not the one that the position belongs to."""
        group = self._group(positions)
        try:
            status = group.status(self._name)
        except AccessDeniedError as e:
            if e.code == "forbidden":
                e.args = (f"{self.op}: the token may not read the positions of the group {positions!r}",)
            raise
        problem = status.problem
        if problem and problem.kind == "invalid" and problem.error and not status.unmarked:
            raise problem.error
        if exists and (status.has("changed") or status.old and group.converted([status])[0].endswith("@changed")):
            how = problem.reason if problem and problem.kind == "changed" else f"entry {status.handled} was replaced"
            raise status.changed(f'{self.op}: the journal has changed for the group {positions!r}: {how}. First run "ringkv group skip"')
        return status

    # Entries

    def _first_recent(self, end: int) -> int:
        """The number of the first entry up to end that is not known to be old; 0 if there is none, or without older_than.

        It reads all entries before it, because whoever may append can write an old time into new entries.
        """
        self._unreadable, self._future = None, None
        if self._since is None:
            return 0
        for item in self._client.list(self.key + b"/", end=_entry_key(self.key, end) + b"\0", timeout=self._timeout):
            number = _entry_number(self.key, _bytes(item.key, "key"))
            old = not number or self._is_old(Entry(Position(number, item.version), item.value), self._since)
            if not old or number == end:
                return 0 if old else number
        return 0

    def _is_old(self, entry: Entry, since: datetime) -> bool:
        """Whether an entry is older than since. It records an unreadable or future stamp."""
        try:
            stamp, date_only = self._stamp(entry, self._member)
        except InvalidRequestError as e:
            self._unreadable = e
            return False
        day = timedelta(hours=36 if date_only else 0)  # until the date has ended in all zones
        if stamp > max(since, datetime.now(timezone.utc)) + day + timedelta(minutes=1):  # clocks may differ by less
            self._future = stamp
        return stamp < since - day

    def _delete_below(self, before: int) -> None:
        """Deletes the entries below a number. It names each key, since a range may contain others."""
        old = self._client.list(self.key + b"/", end=_entry_key(self.key, before), keys_only=True, timeout=self._timeout)
        keys = (item.key for item in old if _entry_number(self.key, _bytes(item.key, "key")))
        while step := list(itertools.islice(keys, _TRIM_STEP)):
            self._commit(self._step(), step)

    def _step(self) -> Txn:
        txn = Txn(self._client)
        txn._if += self._unchanged._if
        return txn

    def _commit(self, step: Txn, entries: Sequence[Data]) -> None:
        for key in entries:
            step.delete(key)
        if not self._dry_run:
            self._steps += 1
            if self._steps % _RELIST == 0 and self._consumers() != self._groups:
                raise ConditionFailedError(f"{self.op}: the groups of the journal keep changing: try again")
            step._run(self.op, None, self._timeout)
        self._deleted += len(entries)


# ------------------------------------------------------------------------------------------------------------------------------- _sender.py
# Retries: sends a request to one node after the other. _Call judges each attempt.


_DOUBTS = 10_000  # how many writes of unknown outcome a client with a token file remembers


class _Sender:
    """Sends the requests of a client, and of the clients that with_prefix has made of it. All threads may use it."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._credentials = cluster.credentials
        self._doubts: Dict[str, str] = {}  # the token of each idempotency key whose call has ended with an unknown outcome
        self._turns: Dict[int, _Turns] = {}  # by process id, since a child has none of its parent's threads

    def send(self, request: _Request, prefix: bytes, limit: float, refusing: Optional[Set[str]]) -> _Answer:
        """Sends a request to one node after the other, until one answers it for good or limit seconds are over.

        With refusing, it is a part of a round of _many: those addresses are asked last, and only a batch is retried after a refusal.
        """
        key = request.headers.get("Idempotency-Key", "")
        call = _Call(request, prefix, time.monotonic() + limit, self._doubts.get(key))
        if refusing is not None:
            call.tried = {node for node in self._cluster.nodes if node.address in refusing}
            call.once = not request.batch
        reported = _current.get()
        if reported and re.fullmatch("[!-~]+", reported.traceparent or ""):  # it goes into a header
            request.headers = {**request.headers, "traceparent": reported.traceparent}
        earlier = reported.outcome if reported else ""
        if reported and request.write:
            reported.outcome = "unknown"  # stays so if an exception such as KeyboardInterrupt ends the request
        try:
            answer = self._complete(call)
        except OutcomeUnknownError:
            if key and self._credentials.file:
                self._doubts[key] = call.token
                for oldest in list(self._doubts)[:-_DOUBTS]:
                    self._doubts.pop(oldest, None)
            raise
        except Error:  # which holds for the earlier call too
            self._doubts.pop(key, None)
            if reported and request.write:
                reported.outcome = earlier or "aborted"
            raise
        self._doubts.pop(key, None)
        if reported and request.write:
            reported.outcome = "committed"
        return answer

    def _complete(self, call: _Call) -> _Answer:
        while True:
            answer = self._ask_in_turn(call)
            if answer:
                return answer
            call.pause(self._cluster.met, [n.address for n in self._cluster.nodes])

    def _ask_in_turn(self, call: _Call) -> Optional[_Answer]:
        """Is _ask, but a write first waits for its turn. Other requests do not wait."""
        call.check_interruption()
        spare = call.spare_time()
        if spare is None or not call.request.write:
            return self._ask(call)
        if spare < 0:
            raise call.late_error()
        pid = os.getpid()
        turns = self._turns.get(pid) or self._turns.setdefault(pid, _Turns())
        with turns.turn(spare) as granted:
            if not granted:
                raise call.late_error(f" behind other threads: a client runs {_WRITERS} writes at a time")
            return self._ask(call)

    def _ask(self, call: _Call) -> Optional[_Answer]:
        """Makes attempts until one has the result, or returns None if the next one needs a pause."""
        request = call.request
        bulk = _is_bulk.get()
        while True:
            call.check_interruption()
            node = self._cluster.choose(call.tried, bulk)
            call.tried.add(node)
            call.attempts += 1
            _attempted(call.attempts, node.address)
            newest = self._credentials.token
            token = call.token = newest if call.may_use(newest) else call.token
            own = self._cluster.headers(node, token)
            headers = {**request.headers, **own}
            if bulk:
                headers["Priority"] = "u=7"
            try:
                connection = node.connect(call.deadline, own, self._cluster.follow)
                if request.wait or not request.repeat and time.monotonic() - connection.used > 1:
                    connection.ping(_share(call.deadline, 4, _CONNECT))  # a frozen node would leave us in doubt
            except OSError as e:
                if isinstance(e, _Unnamed) and self._credentials.replaced(token, e.status) and call.may_use(self._credentials.token):
                    continue
                node.failed(e)
                if isinstance(e, _WrongCluster) and node.cluster:
                    self._cluster.drop(node)
                call.not_reached(node, e)
                if node.cluster and isinstance(e, socket.timeout):  # a firewall may hide all learned addresses
                    call.tried.difference_update(self._cluster.named)
                if not call.tried.issuperset(self._cluster.nodes) and time.monotonic() < call.deadline:
                    continue
            else:
                if request.timed:
                    if call.too_late():
                        node.keep(connection)
                        raise call.late_error()
                    headers["Ringkv-Timeout-Ms"] = str(call.node_millis())
                elif request.method == "GET" and not request.slow:
                    # Otherwise a node that cannot admit the read in time would look like one that has failed.
                    headers["Ringkv-Timeout-Ms"] = str(max(int(1000 * _share(call.deadline, 2, _SILENCE)), 0))
                try:
                    answer = (request.exchange or _exchange)(connection, node, request, headers, call.deadline)
                    self._cluster.check(node, answer, connection.headerless, call.deadline)
                except (_NotRingkv, _WrongCluster) as e:  # the connection is idle again, or in use by another thread
                    node.failed()
                    call.no_answer(node, e)
                except OSError as e:
                    connection.close()
                    node.failed(e)
                    call.no_answer(node, e)
                except BaseException:  # above all KeyboardInterrupt: the answer would be taken for that of the next request
                    connection.close()
                    raise
                else:
                    if answer.status == 421 and node.cluster:
                        node.failed()
                        self._cluster.drop(node)
                        call.not_reached(node, _WrongCluster())
                        continue
                    node.answered()
                    if bulk:
                        node.other_clients_at = time.monotonic() if answer.headers.get("ringkv-other-clients") == "true" else -math.inf
                    self._cluster.met, answer.node, answer.token = True, node.address, token
                    if self._credentials.replaced(token, answer.status) and call.may_use(self._credentials.token):
                        if request.wait:
                            raise _NewToken()
                        continue
                    if call.finished(node, answer):
                        self._cluster.learn(node)
                        return answer
            return None


# --------------------------------------------------------------------------------------------------------------------------- _exact_json.py
# Keeps the digits of the numbers that the function of update_all copies from a record into its patch.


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


# ---------------------------------------------------------------------------------------------------------------------- _update_progress.py
# The value of the progress key of update_all. The Go SDK and later releases read it, so its format never changes.


_LONGEST_KEY = 1024
_CommitPlace = Tuple[int, bytes]  # A key's partition in the finest ring, and the key without the client's prefix.


def _commit_place(own: bytes, key: bytes) -> _CommitPlace:
    """Orders the keys of a client with the prefix own by their partitions, in a cluster with any number of them."""
    return _ring_hash(own + key) >> 49, key


def _bound_after(own: bytes, key: bytes) -> bytes:
    """Returns the bound that follows a key, and no bound for none."""
    stem = key.rstrip(b"\xff")
    if stem and len(own + key) == _LONGEST_KEY:  # A bound is no longer than a key.
        return stem[:-1] + bytes([stem[-1] + 1])
    return key and key + b"\0"


def _identify_change(prefix: bytes, where: str, change: bytes) -> str:
    """Returns the hash by which a progress key knows its change. where is the JSON text of the filters."""
    return hashlib.sha256(b"%d:%s%s%s" % (len(prefix), prefix, where.encode(), change)).hexdigest()


class _UpdateProgress(NamedTuple):
    """All keys up to after are done.

    A long page is committed in the order of _commit_place. Meanwhile the keys up to until are done too, if their place is at most that of
    last. Suppose a page has the keys a to f, in the order d b f a e c. After a commit of d and b, until is f and last is b. Whoever
    continues from there walks in the order of the keys, and passes over b and d.
    """

    change: str
    after: bytes = b""
    until: bytes = b""
    last: bytes = b""
    passed: int = 0  # So many records lie up to after, changed or not.
    changed: int = 0
    complete: bool = False
    misfits: int = 0  # So many were left unchanged, up to after or until.
    misfit: bytes = b""  # It is the key of one.

    def covers(self, own: bytes, key: bytes) -> bool:
        """Reports whether a key is done although it is greater than after."""
        return key <= self.until and _commit_place(own, key) <= _commit_place(own, self.last)

    def after_part(self, until: bytes, last: bytes, changed: int) -> _UpdateProgress:
        """Returns the progress after the next part of a page's sorted changes."""
        return self._replace(until=until, last=last, changed=self.changed + changed)

    def after_page(self, after: bytes, passed: int, changed: int, ended: bool) -> _UpdateProgress:
        """Returns the progress after the last changes of a page. An empty page has an empty after. A part of a long one ends at until."""
        moved = self._replace(after=after or self.after, passed=self.passed + passed, changed=self.changed + changed)
        if not self.until:
            return moved._replace(complete=ended)
        return moved._replace(after=self.until, until=b"", last=b"") if ended or after == self.until else moved

    def with_misfits(self, count: int, key: bytes) -> _UpdateProgress:
        """Adds the misfits of a page, unless that is a part of a long one, whose misfits are known."""
        return self if self.until else self._replace(misfits=min(self.misfits + count, _MOST_MISFITS), misfit=self.misfit or key)

    def encode(self) -> bytes:
        keys = {"after_b64": self.after, "until_b64": self.until, "last_b64": self.last}
        given = {name: base64.b64encode(key).decode() for name, key in keys.items() if key}
        counts = {"passed": self.passed, "changed": self.changed, "complete": self.complete}
        members: Dict[str, object] = {"update_all": self.change, **given, **counts}
        if self.misfits:
            misfits: Dict[str, object] = {"count": self.misfits, **_json_field("key", self.misfit, "key")}
            members["misfits"] = misfits
        return json.dumps(members, separators=(",", ":")).encode()


def _decode_progress(value: bytes) -> Optional[_UpdateProgress]:
    """Returns None if the value is no progress."""
    try:
        members = json.loads(value)
        after, until, last = (base64.b64decode(members.get(name + "_b64", ""), validate=True) for name in ("after", "until", "last"))
        progress = _UpdateProgress(members["update_all"], after, until, last, members["passed"], members["changed"], members["complete"])
        if misfits := members.get("misfits"):
            progress = progress._replace(misfits=int(misfits["count"]), misfit=_from_json(misfits, "key") or b"")
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return None
    return progress if (type(progress.passed), type(progress.changed), type(progress.complete)) == (int, int, bool) else None


# ------------------------------------------------------------------------------------------------------------------------------ _updater.py
# Changes many records, each at most once. The rules are those of the Go SDK.


_MOST_UPDATED = 100  # One transaction changes at most so many records.
_LONGEST_OUTAGE = 60.0


class _UpdateClient(_TxClient, Protocol):
    _closings: _Closings


class _RecordChange(NamedTuple):
    key: bytes
    version: int
    patch: str  # It is JSON text.


class _Updater:
    """One call of Client.update_all, which documents the arguments.

    Its caller calls start. Until the change is complete, it then rests, calls read, passes the function's result for each record to add,
    and calls write. So the function never runs inside this class, and its exceptions cannot be taken for those of a request.
    """

    def __init__(
        self, client: _UpdateClient, prefix: Data, progress_key: Data, where: Sequence[Filter], on_misfits: OnMisfits, change: str,
        dry_run: bool,
    ) -> None:
        self._client = client
        self._prefix = _bytes(prefix, "prefix")
        self._key = _bytes(progress_key, "progress_key")
        self._op = _quoted("update_all", prefix)
        self._check_keys()
        self._filters = _filter_members(where, on_misfits).get("where", "[]")
        self._where = list(where)
        self._on_misfits: OnMisfits = on_misfits or "fail"
        self._dry_run = dry_run
        self._closings = client._closings.count
        self._rester = _Rester(client._cluster)

        self._at = _UpdateProgress(_identify_change(self._prefix, self._filters, _bytes(change, "change")))  # as far as this call knows
        self._first = self._at  # at the start of the call
        self._stored: Optional[bytes] = None  # The progress key had this value when this call last saw it.
        self._cursor = ""  # It continues the listing, and may lie beyond the progress, because a filtered page can be empty.
        self._count: Optional[int] = None  # So many records were left at the start.
        self._began = self._served = time.monotonic()  # _served is when the last step ended without an outage.

        self._size = _MOST_UPDATED  # The next page has this size.
        self._setbacks = 0  # So many steps in a row have failed.
        self._contended = b""  # The next step reserves this record, because it was alone in a transaction that lost.
        self._prepared = 0.0  # The last step took so many seconds before its commit, without its waits.
        self.runs = _Runs(client, 0)  # It holds the reservation of the current step. The caller must end and release it.

        self._listing: Optional[_Listing] = None  # It has read the page of the current step. It is None if that step has failed.
        self._page: List[Item] = []
        self._changes: List[_RecordChange] = []
        self._read_at = 0.0
        self._journal = b""  # This key lies above the last record that looked like an entry.
        self._is_journal = False  # It has a counter.

    def _check_keys(self) -> None:
        """Refuses arguments that would change everything, or that would change the progress itself."""
        if not self._prefix:
            raise InvalidRequestError('update_all: the prefix is empty: pass the prefix of the records, such as "orders/"')
        if not self._key:
            raise InvalidRequestError(f'{self._op}: progress_key is empty: pass a key for this change, such as "updates/add-weight"')
        if self._key.startswith(self._prefix):
            raise InvalidRequestError(f"{self._op}: {_quoted('the progress key', self._key)} lies within the prefix: pass one outside it")

    @property
    def complete(self) -> bool:
        return self._at.complete

    def status(self) -> UpdateAllStatus:
        return UpdateAllStatus(self._at.changed - self._first.changed, self._first.changed, self._first.complete)

    @property
    def misfits(self) -> _Misfits:
        """Those of the whole change, unless an earlier call has completed it."""
        misfits = _Misfits(self._op, self._client._prefix)
        if not self._first.complete:
            misfits.include(self._at.misfits, _text(self._at.misfit))
        return misfits

    def estimate(self) -> UpdateAllStatus:
        """Returns the status for on_progress."""
        passed = self._at.passed - self._first.passed
        if self.complete:
            return dataclasses.replace(self.status(), left=0, time_left=0.0)
        if self._count is None or passed <= 0:
            return self.status()
        left = max(self._count - passed, 0)
        return dataclasses.replace(self.status(), left=left, time_left=(time.monotonic() - self._began) / passed * left)

    def start(self, counts: bool, timeout: Optional[Seconds]) -> None:
        """Finds out where the change stands. With counts, it also counts the records that are left."""
        with self._client._closings.ending_retries(self._closings):
            self._load(timeout)
            self._first = self._at
            if counts and not self.complete:
                self._count_records()
        self._began = self._served = time.monotonic()

    def _count_records(self) -> None:
        members = _json_texts(_bounds(self._client._prefix, self._prefix, _bound_after(self._client._prefix, self._at.after), ""))
        members.update(_filter_members(self._where, "report"))
        with contextlib.suppress(Error):  # The change can do without an estimate.
            self._count = int(_request_total(self._client, self._op, members, _TOTAL)["groups"][0]["count"])

    def _load(self, timeout: Optional[Seconds]) -> None:
        """Reads the progress key, and goes to its position if somebody has changed it."""
        item = self._client.get(self._key, timeout=timeout)
        if (item.value if item else None) == self._stored:
            return
        subject = f"{self._op}: {_quoted('the progress key', self._key)}"
        if not item:
            remedy = "give it a filter that selects only unchanged records"
            raise InvalidRequestError(f"{subject} was deleted while the change ran. Repeating the change would begin again, so {remedy}")
        found = _decode_progress(item.value)
        if not found or found.change != self._at.change:
            remedy = "To continue a change, repeat it exactly. For a new change, pass a new progress key"
            raise InvalidRequestError(f"{subject} belongs to another change, or to other data. {remedy}")
        self._at = found
        self._cursor = ""
        self._stored = item.value

    def rest(self) -> float:
        """Returns the seconds for which the caller must rest before read."""
        pause = random.random() * min(0.002 * 2.0 ** min(self._setbacks, 10), 2.0) if self._setbacks else 0.0
        return max(self._rester.seconds(), pause)

    @contextlib.contextmanager
    def _outlasting_outages(self) -> Iterator[None]:
        """Turns an outage in the block into a setback, unless it has lasted too long or the client is closed."""
        try:
            with self._client._closings.ending_retries(self._closings):
                yield
        except (UnavailableError, OutcomeUnknownError):
            if self._client._closings.count > self._closings or time.monotonic() - self._served > _LONGEST_OUTAGE:
                raise
            self._setbacks += 1

    def read(self, timeout: Optional[Seconds]) -> List[Item]:
        """Begins a step, and returns the records for the function.

        After a setback it first reads the progress key: the last commit may have succeeded after all, or another runner may have gone on.
        """
        self._listing = None
        self._changes = []
        with self._outlasting_outages():
            if self._setbacks:
                self._load(timeout)
            if not self.complete:
                self._reserve_contended()
                listing = self._read_page(timeout)
                pending = [item for item in self._page if self._is_pending(item, listing.misfits, timeout)]
                self._listing = listing
                return [_ExactItem(i.key, i.value, i.version, i.ttl, i.content_type) for i in pending]
        return []

    def _reserve_contended(self) -> None:
        """Keeps the writers of a hot record from winning every race."""
        key, self._contended = self._contended, b""
        if key:
            self.runs = _Runs(self._client, self._client._timeout)
            self.runs.reserve_key(key, self._prepared)

    def _read_page(self, timeout: Optional[Seconds]) -> _Listing:
        """A page is longer than a transaction only if nobody is likely to write before its last commit.

        The rest of a long page is read by itself. Its misfits are known already, and the committed patches may have made further ones.
        """
        if self._rester.has_other_clients() or self._at.until:
            self._size = min(self._size, _MOST_UPDATED)
        self._read_at = time.monotonic()
        on_misfits: OnMisfits = "fail" if self._where and self._fails_at_misfits() else None
        start, end = (_bound_after(self._client._prefix, key) for key in (self._at.after, self._at.until))
        listing = _Listing(self._client, self._prefix, start, end, None, False, False, False, "", self._where, on_misfits)
        listing.continue_at(self._cursor)
        with self._rester.working():
            self._page = listing.next_page(timeout, self._size)
        return listing

    def _fails_at_misfits(self) -> bool:
        return self._on_misfits == "fail" and not self._at.until

    def _is_entry(self, key: bytes, timeout: Optional[Seconds]) -> bool:
        """Reports whether a key is the entry of a journal. Its readers would take a new version for another entry."""
        journal = key.rpartition(b"/")[0]
        if not journal or not _entry_number(journal, key):
            return False
        if journal != self._journal:  # The id of a record may have 19 digits too.
            counter = self._client.get(journal, timeout=timeout)
            self._journal = journal
            self._is_journal = bool(counter and (counter.content_type or "").startswith(_COUNTER_TYPE))
        return self._is_journal

    def _is_pending(self, item: Item, misfits: _Misfits, timeout: Optional[Seconds]) -> bool:
        """Reports whether the function must get a record. It notes or refuses a value that no patch can change."""
        if _is_protected(item) or self._is_entry(_bytes(item.key, "key"), timeout):
            return False
        if _is_json_object(item.value):
            return not self._at.covers(self._client._prefix, _bytes(item.key, "key"))
        if self._fails_at_misfits():
            remedy = 'correct or delete it, or pass on_misfits="report" to leave such values unchanged'
            error = MisfitsError(f"{self._op}: {_quoted('the value of', item.key)} is no JSON object: {remedy}")
            error.count = 1
            error.key = item.key
            raise error
        misfits.include(1, item.key)
        return False

    def add(self, item: Item, patch: object) -> None:
        """Takes the function's result for a record. It encodes that at once, because the function may reuse its dict."""
        if patch is None:
            return
        what = _quoted("the patch for", item.key)
        if not isinstance(patch, Mapping):
            raise TypeError(f'{what} is of type {type(patch).__name__}: return a dict, such as {{"status": "paid"}}, or None')
        if patch:
            self._changes.append(_RecordChange(_bytes(item.key, "key"), item.version, _utf8(_exact_text(dict(patch), what), what)))

    def write(self, timeout: Optional[Seconds]) -> bool:
        """Ends a step. Returns False after a setback."""
        self._prepared = time.monotonic() - self._read_at
        try:
            with self._outlasting_outages():
                if self._listing:
                    self._setbacks = 0 if self._write_page(self._listing, timeout) else self._setbacks + 1
                    self._served = time.monotonic()
        finally:
            self.runs.release()
        return self.complete or not self._setbacks

    def _write_page(self, listing: _Listing, timeout: Optional[Seconds]) -> bool:
        """Commits the changes of a page, and goes on to the next. If the page needs several transactions, it stops early for other clients.

        Of 64 partitions, 100 neighboring keys lie in about 50, and 100 of 1,000 that are sorted by partition in about 7.
        """
        changes = self._changes
        end = _bytes(self._page[-1].key, "key") if self._page else b""
        misfits = listing.misfits._count, _bytes(listing.misfits._key, "key")
        if len(changes) > _MOST_UPDATED:
            changes.sort(key=lambda change: _commit_place(self._client._prefix, change.key))
        while len(changes) > _MOST_UPDATED:
            part, changes = changes[:_MOST_UPDATED], changes[_MOST_UPDATED:]
            if not self._commit(part, self._at.with_misfits(*misfits).after_part(end, part[-1].key, len(part)), timeout):
                return False
            self._cursor = ""
            if self._rester.has_other_clients():
                return True
        progress = self._at.with_misfits(*misfits).after_page(end, len(self._page), len(changes), listing.ended)
        ends_long_page = self._at.until and not progress.until
        if (self._page or progress.complete) and not self._commit(changes, progress, timeout):
            return False
        self._at = progress
        self._cursor = "" if ends_long_page else listing.cursor  # That may have the bound of the long page.
        self._size = min(2 * self._size, _LARGEST_PAGE)
        return True

    def _commit(self, changes: List[_RecordChange], progress: _UpdateProgress, timeout: Optional[Seconds]) -> bool:
        """Returns False if the changes must be read again, in a shorter page."""
        if self._dry_run:
            self._at = progress
            return True
        value = progress.encode()
        request = self._transaction(changes, value)
        try:
            with self._rester.working():
                self._client._send(request, timeout)
        except (ConditionFailedError, ConflictError, InvalidRequestError) as e:
            self._shorten_page(e, changes)
            return False
        self.runs.note_ended(self.runs.reservation)
        self._at = progress
        self._stored = value
        return True

    def _transaction(self, changes: List[_RecordChange], progress: bytes) -> _Request:
        """It needs no idempotency key: of all transactions that start from the same progress, only one can commit."""
        conditions, ops = [], []
        for change in changes:
            key = _json_texts(_json_field("key", self._client._prefix + change.key, "key"))
            conditions.append(_json_object({**key, "version": str(change.version)}))
            ops.append(_json_object({"op": '"patch"', **key, "json": change.patch}))
        key = _json_field("key", self._client._prefix + self._key, "key")
        if self._stored is None:
            conditions.append(json.dumps({**key, "exists": False}))
        else:
            conditions.append(json.dumps({**key, **_json_field("value", self._stored, "value")}))
        ops.append(json.dumps({"op": "put", **key, "value": progress.decode(), "content_type": "application/json"}))
        headers = {"Content-Type": "application/json"}
        if self.runs.reservation:
            headers["Ringkv-Reservation"] = self.runs.reservation
        body = _json_object({"if": _json_array(conditions), "then": _json_array(ops)}).encode()
        return _Request(self._op, "POST", "/v1/txn", body, headers, write=True, repeat=False, timed=True)

    def _shorten_page(self, error: Error, changes: List[_RecordChange]) -> None:
        """Prepares the next step after a conflict, or after a transaction that was too large. It raises any other error."""
        if isinstance(error, ConditionFailedError) and error.failed and error.failed[0].section != "if":
            raise error
        if isinstance(error, InvalidRequestError) and (error.code != "too_large" or len(changes) <= 1):
            if error.code == "too_large" and changes:
                error.args = (f"{error} ({_quoted('the record is', changes[0].key)})",)
            raise error
        if len(changes) == 1:
            self._contended = changes[0].key
        self._size = max(min(len(self._page), _MOST_UPDATED) // 2, 1)


# ------------------------------------------------------------------------------------------------------------------------- _update_calls.py
# The method of Client that changes many records.


_UPDATE_FUNCTION = "the function of update_all"


class _UpdateCalls:
    """Client inherits this method."""

    def update_all(
        self: _UpdateClient, prefix: Data, fn: Callable[[Item], Optional[Document]], *, progress_key: Data, where: Sequence[Filter] = (),
        on_misfits: OnMisfits = None, change: str = "", dry_run: bool = False,
        on_progress: Optional[Callable[[UpdateAllStatus], object]] = None,
    ) -> UpdateAllStatus:
        """Passes each record with a prefix to fn, in the order of the keys, and applies the patch that fn returns, as patch does.

        If fn returns None, the record stays as it is. fn may get a record several times, but only one of its patches is applied. A number
        that fn copies from item.json() keeps all its digits. Arithmetic rounds as for any float, so compute with Decimal(str(number)), and
        return the result as a str or an int. An exception of fn ends the call, and is passed on.

        progress_key names the change, and stores how far it is. It must lie outside the prefix. Each transaction changes up to 100 records,
        if they are unchanged, and advances that key. So no other write is lost, and neither a crash nor a second caller changes a record
        twice. The same call continues an interrupted change, and does nothing after a complete one. It misses records that are written
        at keys that it has already passed, so update the programs that write them first. It leaves out journals, and the protected
        keys of consumer groups.

        change may describe what fn does. A progress key refuses a call with another prefix, where or change. Without where, the Go SDK can
        continue a change that Python has begun, and the other way round.

        where filters the records, as in list. A value that is no JSON object, or a misfit of where, raises a MisfitsError. With
        on_misfits="report" such records stay unchanged, and the call ends with a MisfitWarning.

        dry_run calls fn and counts its patches, but writes nothing. on_progress is called after each page. For its estimates, the call
        begins with a total.

        While a node has other clients, it rests four times as long as it commits. The requests of fn do not count as other clients. An
        outage ends it only after a minute. Closing the client ends it with an UnavailableError.
        """
        _require_plain(fn, _UPDATE_FUNCTION)
        if on_progress is not None:
            _require_plain(on_progress, "on_progress")
        updater = _Updater(self, prefix, progress_key, where, on_misfits, change, dry_run)
        with _reporting(self._hook, Call("update all", _text(_bytes(prefix, "prefix")))), _as_bulk():
            try:
                updater.start(on_progress is not None, None)
                while not updater.complete:
                    time.sleep(updater.rest())
                    for item in updater.read(None):
                        updater.add(item, _refuse_coroutine(_within(None, fn, item), _UPDATE_FUNCTION))
                    if updater.write(None) and on_progress:
                        _refuse_coroutine(_within(None, on_progress, updater.estimate()), "on_progress")
            finally:
                updater.runs.release()
        updater.misfits.warn()
        return updater.status()


# ------------------------------------------------------------------------------------------------------------------------------- _client.py
# The blocking client.


class Client(_IndexCalls, _UpdateCalls):
    """Reads and writes the keys of one cluster. Make one for the whole program: all threads may use it.

    nodes are any nodes of the cluster, as "host:port"; the client asks the next one when one does not answer, and learns
    the others by itself. Without nodes it uses RINGKV_NODES, a list with commas, or else the ones that "ringkv dev" starts on
    this machine.

    The client's cluster is that of the first of nodes that answers. The client skips an address that leads to another program or
    cluster. It follows another cluster only if none of nodes answers for its own, as after a rebuild.

    With direct, the client learns no nodes, and asks those that are named in their order. Set it behind a load balancer, or
    wherever the nodes' own addresses cannot be reached.

    A cluster with a secret needs ca, the file that "ringkv ca" writes, and a token or a token_file. Their defaults are
    RINGKV_CA, RINGKV_TOKEN and RINGKV_TOKEN_FILE. Without a ca, the authorities of the system are trusted. Both files are
    read again when the token or a node's certificate is refused, so tokens and the secret can be replaced while the program runs.
    A missing permission counts as a refusal too. With both token and token_file, the client begins with the token. White space around a
    token is ignored.

    timeout is the time limit for each call with all its retries; most methods take another one.

    Each write leaves a record for 24 hours, by which a retry is recognised. It has some hundred bytes, and all values that the request
    has read. With exactly_once=False a write leaves none, and is faster. Then a write whose answer is lost raises an
    OutcomeUnknownError, unless it has an idempotency_key.

    name tells this program from others with the same token or address, in "ringkv top", the dashboard and the log of slow requests. It
    has up to 64 visible ASCII characters, without spaces.

    hook, for tracing and metrics, takes a Call and returns a context manager. Each call that may send requests runs inside it, once,
    however many requests and retries it needs. Each page of a list or a query is a call, and so is each read of a journal. The loop
    over them, waiting for the events of a watch, and background work such as the renewal of locks, do not reach the hook.
    """

    def __init__(
        self, *nodes: str, ca: Optional[str] = None, token: Optional[str] = None, token_file: Optional[str] = None,
        timeout: Seconds = 30.0, exactly_once: bool = True, direct: bool = False, name: str = "",
        hook: Optional[Callable[[Call], ContextManager[object]]] = None,
    ) -> None:
        if not isinstance(name, str) or not re.fullmatch("[!-~]{0,64}", name):
            raise ValueError(f"name {name!r:.80}: use up to 64 visible ASCII characters, without spaces")
        if hook is not None and not callable(hook):
            raise TypeError(f"hook is of type {type(hook).__name__}: pass a function that takes a Call and returns a context manager")
        if _is_generator(hook) or inspect.iscoroutinefunction(hook):
            raise TypeError("hook returns no context manager: write it with def, not async def, and with @contextlib.contextmanager")
        self._name, self._hook = name, hook
        self._timeout, self._exactly_once = _seconds(timeout), exactly_once
        self._cluster = _Cluster(nodes, _Credentials(ca, token, token_file), direct, name)
        self._sender = _Sender(self._cluster)
        self._ephemerals: Set[Ephemeral] = set()  # that are not closed
        self._waits: Set[Lock] = set()  # that a thread waits for
        self._workers: Set[_Worker] = set()  # of the calls of consume that run
        self._creations: Set[_Creation] = set()  # These calls of create_index are running.
        self._refusing: Optional[Set[str]] = None  # only in the client of a _many: the nodes to ask last
        self._contention = _Contention()  # shared with the clients of with_prefix
        self._index_names = _IndexNames()  # shared with them too
        self._closings = _Closings()  # shared with them too
        self._prefix = b""

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exc: object) -> None:
        self.close()

    def close(self) -> None:
        """Deletes ephemeral keys, closes idle connections, and stops consume, claim, update_all and all waiting for locks and builds.

        Watches and held locks stay.
        """
        self._closings.add()
        for creation in list(self._creations):
            creation.closed.set()
        for worker in list(self._workers):
            worker.ended.set()
        for lock in list(self._waits):
            lock._end_wait()
        for key in list(self._ephemerals):
            try:
                key.close(timeout=_PARTING)
            except Error:
                pass  # the ttl ends it
        self._cluster.close()

    def with_prefix(self, prefix: Data) -> Client:
        """Returns a client that is confined to the keys and locks with this prefix, and names them without it.

        That holds for calls, listings, watches, transactions and errors. Its idempotency keys and the names of its indexes are its own
        too. It guards against mistakes; only an access token for the prefix guards against the program itself. Both clients share their
        connections, and close of either closes both.

        The prefix must not be empty, since that would confine nothing. If a prefix is optional, use this client when there is none.
        """
        if not _bytes(prefix, "prefix"):
            raise InvalidRequestError('with_prefix: the prefix is empty: pass one such as "shop/", or use this client for all its keys')
        confined = copy.copy(self)
        confined._prefix = self._prefix + _bytes(prefix, "prefix")
        return confined

    # Keys

    @_hooked("get", "key")
    def get(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> Optional[Item]:
        """Returns the key as it is now, None if it is absent. With stale, the answer may be old, but needs no majority."""
        answer = self._read("get", key, stale, {}, timeout)
        if answer.status == 404:
            return None
        ttl = answer.headers.get("ringkv-ttl-ms")
        return Item(
            _text(_bytes(key, "key")), answer.body, answer.version(), int(ttl) / 1000 if ttl else None,
            _text(answer.headers.get("content-type", "").encode("latin-1")) or None,  # the header's own bytes
            answer.headers.get("content-encoding"),
        )

    @_hooked("exists", "key")
    def exists(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> bool:
        """Returns whether the key exists. Its value is not transferred."""
        answer = self._read("exists", key, stale, {"If-None-Match": "*"}, timeout)  # the errors of a HEAD would have no text
        return answer.status != 404 and answer.version() > 0

    @_hooked("get many")
    def get_many(self, keys: Iterable[Data], *, timeout: Optional[Seconds] = None) -> List[Optional[Item]]:
        """Returns what get would for each key, in their order, with few requests. Each key is read separately, not atomically."""
        names = _key_list(keys)
        _batched("get many", len(names))
        return _all(_get_each(self, names, timeout))

    @_hooked("put many")
    def put_many(
        self, values: Mapping[Any, Data], *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> List[Written]:
        """Stores a value for each key with few requests, and returns the results in their order.

        The puts are independent: some may fail while others succeed. Then one of their errors is raised, an OutcomeUnknownError
        if there is one, and its results have the Written or the Error of each. A put whose answer is lost is not retried.
        """
        if not hasattr(values, "items"):
            raise TypeError(f"values is of type {type(values).__name__}: pass a dict from keys to values")
        pairs, txn = list(values.items()), self.txn()
        _batched("put many", len(pairs))
        for key, value in pairs:
            txn.put(key, value, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type)

        def put(kv: Client, i: int, left: float) -> Written:
            return kv.put(*pairs[i], ttl=ttl, keep_ttl=keep_ttl, content_type=content_type, timeout=left)

        results = _many(self, "put_many", txn._then, lambda _, result: Written(result["version"], False), put, timeout)
        try:
            return _all(results)
        except Error as worst:
            worst.results = results
            raise

    def _read(self, op: str, key: Data, stale: bool, headers: Dict[str, str], timeout: Optional[Seconds]) -> _Answer:
        target = _path("/v1/kv/", self._prefix, key) + ("?consistency=stale" if stale else "")
        return self._send(_Request(_quoted(op, key), "GET", target, None, headers, absent="not_found"), timeout)

    @_hooked("put", "key")
    def put(
        self, key: Data, value: Data, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, if_version: _Omissible[int] = OMITTED, if_absent: bool = False,
        if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """Stores a value. Without ttl or keep_ttl the key does not expire.

        if_version, if_absent and if_exists are conditions: if one does not hold, a ConditionFailedError is raised. Calls
        with the same idempotency_key and arguments store the value once in 24 hours.
        """
        txn = _conditional(self, key, if_version, if_absent, if_exists)
        txn.put(key, value, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type)
        return _put(txn, idempotency_key, timeout)

    @_hooked("put", "key")
    def put_json(
        self, key: Data, value: Any, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False, if_version: _Omissible[int] = OMITTED,
        if_absent: bool = False, if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """Is put for a dict, a list or any other value, which it stores as JSON. See Txn.put_json."""
        txn = _conditional(self, key, if_version, if_absent, if_exists).put_json(key, value, ttl=ttl, keep_ttl=keep_ttl)
        return _put(txn, idempotency_key, timeout)

    @_hooked("delete", "key")
    def delete(
        self, key: Data, *, if_version: _Omissible[int] = OMITTED, if_exists: bool = False,
        idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """Deletes a key. Without a condition, it succeeds even if the key is absent."""
        txn = _conditional(self, key, if_version, False, if_exists).delete(key)
        return Written(0, txn._run(_quoted("delete", key), idempotency_key, timeout).replayed)

    @_hooked("delete prefix", "prefix")
    def delete_prefix(self, prefix: Data, *, timeout: Optional[Seconds] = None) -> int:
        """Deletes the keys with a prefix, and returns how many of them are gone. timeout is for each thousand keys.

        It is not atomic: after an error, some keys are deleted and others not. A key that somebody writes meanwhile may stay. The
        prefix must not be empty, so that a variable without a value does not delete everything.

        If the prefix has a journal's counter or a key of a consumer group, it raises a ProtectedError before it deletes anything.

        While a node has other clients, it rests four times as long as it deletes.
        """
        return _delete_prefix(self, prefix, timeout)

    @_hooked("touch", "key")
    def touch(
        self, key: Data, ttl: Optional[Seconds] = None, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> bool:
        """Gives a key a new ttl, or none, and leaves its value alone. Returns False if the key is absent."""
        try:
            self.txn().touch(key, ttl)._run(_quoted("touch", key), idempotency_key, timeout)
            return True
        except ConditionFailedError:
            return False

    @_hooked("add", "key")
    def add(
        self, key: Data, by: int = 1, *, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
        ttl: Optional[Seconds] = None, field: _Omissible[str] = OMITTED, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> int:
        """Adds to the number in a key, or in a field of its JSON value, and returns the sum. Arguments as for Txn.add."""
        txn = self.txn().add(key, by, min=min, max=max, ttl=ttl, field=field)
        return txn._run(_quoted("add", key), idempotency_key, timeout)[0].number

    @_hooked("patch", "key")
    def patch(
        self, key: Data, patch: Document, *, if_version: _Omissible[int] = OMITTED, idempotency_key: Optional[str] = None,
        version_only: bool = False, timeout: Optional[Seconds] = None,
    ) -> Item:
        """Changes members of a JSON object as Txn.patch does, and returns the new document.

        The cluster keeps that copy of the document for 24 hours, to answer a retry. With version_only it keeps none, and the result has
        the new version and the value b"".

        If the key is absent, a ConditionFailedError with the version 0 is raised.
        """
        txn = _conditional(self, key, if_version, False, False).patch(key, patch)
        if not version_only:
            txn.get(key)
        return txn._run(_quoted("patch", key), idempotency_key, timeout)[-1]

    @_hooked("append", "key")
    def append(
        self, key: Data, value: Union[Data, Document], *, ttl: Optional[Seconds] = None, content_type: Optional[str] = None,
        include: Optional[Mapping[str, Data]] = None, stamp: Optional[str] = None, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Position:
        """Adds an entry to a journal, and returns its position. Arguments as for Txn.append."""
        txn = self.txn().append(key, value, ttl=ttl, content_type=content_type, include=include, stamp=stamp)
        counter = txn._run(_quoted("append", key), idempotency_key, timeout)[0]
        return Position(counter.number, counter.version)

    @_hooked("put ephemeral", "key")
    def put_ephemeral(self, key: Data, value: Data, *, ttl: Seconds = 30.0, timeout: Optional[Seconds] = None) -> Ephemeral:
        """Creates a key that lives as long as this client, for example to announce a service.

        close of the result or of the client deletes it. If the process dies, it expires after ttl, which is at least 0.1 s. With
        10 s or more, the key outlives the loss of a node. A ConditionFailedError says that the key exists, perhaps from a process
        that died less than ttl ago.
        """
        return Ephemeral(self, key, value, _seconds(ttl), self._limit(timeout))

    def list(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", limit: Optional[int] = None, keys_only: bool = False,
        reverse: bool = False, snapshot: bool = False, delimiter: Data = "", where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]:
        """Yields the keys with a prefix in byte order, from start (inclusive) to end (exclusive), at most limit.

        start and end are whole keys. A bound that lacks the prefix is refused, and so is a start above end.

        It asks for them page by page; timeout is for each. Even one page may show half of a transaction. With snapshot all keys are
        as of one point in time: it reads the whole range into memory unless one page contains them, and may delay writes to it
        by 200 ms, or by up to 2 s between distant nodes.

        delimiter folds keys, as directories do with "/": all keys that contain it after the prefix, and are equal up to it, become one
        item with folded set. It excludes snapshot and where.

        where has filters, which select by the fields of JSON values. on_misfits is as in totals, but its default is "report".
        """
        listing = _Listing(self, prefix, start, end, limit, keys_only, reverse, snapshot, delimiter, where, on_misfits)
        while not listing.ended:
            items = listing.next_page(timeout)
            listing.misfits.warn(listing.ended)
            yield from items

    @_hooked("count", "prefix")
    def count(self, prefix: Data = "", *, timeout: Optional[Seconds] = None) -> int:
        """Returns the number of keys with a prefix. The nodes count them, as in totals.

        If the nodes are too old for that, or need longer than timeout or a minute, it lists the keys. timeout is then for each page.
        """
        return _count(self, prefix, timeout)

    # Transactions

    def txn(self) -> Txn:
        """Returns an empty transaction, for conditions and operations that are known in advance."""
        return Txn(self)

    def _snapshot(self, keys: Sequence[Data], timeout: Optional[Seconds]) -> List[Optional[Item]]:
        """Reads keys as of one point in time."""
        txn = Txn(self)
        for key in keys:
            txn.get(key)
        result = txn._run("transaction", None, timeout)
        return [result.get(i) for i in range(len(keys))]

    @_hooked("txn")
    def run_transaction(self, fn: Callable[[Tx], T], *, timeout: Optional[Seconds] = None) -> T:
        """Runs a function that reads, decides and writes, as one transaction, and returns what it returns.

        Its writes are committed when it returns, if nothing that it has read has changed meanwhile. Otherwise nothing is
        written, and it runs again; so it must have no other effects. Before that, its keys are reserved, so that other
        writers wait until it has committed. A ConflictError is raised if its turn has not come until the time was over.

        If it raises, nothing is written. Its exception is passed on only if its reads were consistent; otherwise it runs again.
        If they cannot be checked, the Error of the check is raised, with the function's exception as its __cause__.

        An async def function, or one with yield, is refused with a TypeError. AsyncClient takes the former.
        """
        _require_plain(fn, "the function of a transaction")
        return _run_transaction(self, fn, self._limit(timeout))

    @_hooked("update", "key")
    def update(
        self, key: Data, fn: Callable[[Optional[Item]], Optional[Data]], *, timeout: Optional[Seconds] = None
    ) -> None:
        """Replaces a value by what fn makes of it. fn gets None if the key is absent, and returns None to delete it.

        fn runs again if somebody else has changed the key meanwhile. The key keeps its TTL, content type and content encoding.
        """
        _require_plain(fn, "the function of update")

        def change(tx: Tx) -> None:
            old = tx.get(key)
            tx._replace(key, old, _refuse_coroutine(fn(old), "the function of update"))

        self.run_transaction(change, timeout=timeout)

    # Locks and watches

    def lock(
        self, name: Data, *, ttl: Seconds = 30.0, wait: Optional[Seconds] = None, owner: Optional[str] = None
    ) -> Lock:
        """Returns a lock, not acquired yet: use it in a with statement, or call acquire. Both wait for it, at most for wait.

        It is renewed by a thread while it is held, and expires a ttl after the process exits. With 10 s or more, it
        outlives the loss of a node. owner tells others who has it; the default is the host and the process id.
        """
        return Lock(self, name, ttl, wait, owner)

    @_hooked("watch", "prefix")
    def watch(
        self,
        prefix: Data = "",
        *,
        key: _Omissible[Data] = OMITTED,
        initial: bool = False,
        cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Watch:
        """Watches the keys with a prefix, or exactly one key: iterate over the result.

        It has every change that is committed after this call has returned, or after the event with this cursor. timeout
        is only for the start.

        With initial it begins with the current state: an event "reset", the keys as changes, and "ready".
        Apply them in their order; a key may recur, even with an older version. The state comes again if its stream breaks,
        and in place of a CursorTooOldError. With a cursor that is recent enough, the first event is "ready".

        Events before "ready" have the cursor "initial", which implies initial. An empty cursor is like none.
        """
        if cursor is not None and not isinstance(cursor, str):
            raise TypeError(f"cursor is of type {type(cursor).__name__}: pass the cursor of an event or of a watch, a str")
        if key is OMITTED:
            return Watch(self, prefix, cursor, timeout, initial=initial)
        if prefix or not key:
            raise InvalidRequestError("watch: pass either a prefix, or a key that is not empty")
        return Watch(self, key, cursor, timeout, exact=True, initial=initial)

    # Journals

    @_hooked("follow", "key")
    def follow(self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None) -> Follower:
        """Follows a journal: iterate over the result. timeout is only for the start.

        It begins after the entry with this position, which may be given as text. Position.START requires entry 1. Without a position it
        begins at the first entry that is left now, or else at the next one that is appended.
        """
        return Follower(self, key, after, timeout)

    def entries(self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None) -> Iterator[Entry]:
        """Yields the entries that a journal has when the loop begins, and perhaps some later ones. after works as in follow.

        It ends however fast others append. It raises the errors of a Follower, and fails as other reads do if nodes are unavailable.
        timeout is for each request.
        """
        pages = _EntryPages(self, key, after)
        while not pages.ended:
            yield from pages.next_page(timeout)

    @_hooked("seek", "key")
    def seek(self, key: Data, stamp: str, since: Union[datetime, timedelta], *, timeout: Optional[Seconds] = None) -> Position:
        """Returns the position before the first entry whose stamp is at or after since, for follow; the journal's end if there is none.

        stamp names the member with the time, as in append. since is a datetime with a time zone, or an age. It bisects the entries
        that are left; timeout is for each read. Entries whose stamps are out of order may fall on either side.
        """
        journal = _Journal(self, "seek", key, timeout)
        earlier = journal.count_earlier(stamp, _point_in_time(since), journal.count(self.get(key, timeout=timeout)))
        return Position(earlier, 0) if earlier else Position.START

    @_hooked("trim", "key")
    def trim(
        self, key: Data, *, before: Optional[int] = None, keep: Optional[int] = None, older_than: Union[datetime, timedelta, None] = None,
        stamp: str = "", positions: Union[str, Iterable[str]] = (), no_consumers: bool = False, dry_run: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> TrimResult:
        """Deletes old entries of a journal. Exactly one argument says which are old.

        before: those below this number. keep: all but this many last ones. older_than, a datetime with a time zone or an age: those
        before the first entry whose member stamp is at or after that time. An entry without a readable stamp is never old: trim deletes
        the old ones before it, and then raises an InvalidRequestError.

        It finds the consumer groups of the journal. It keeps the last entry, and every entry from a group's position on; all entries if
        a group has no position. The token needs read for their positions. It raises a JournalChangedError if a position belongs to
        another history of the journal, and a ConditionFailedError while a group is being created, rolled back or deleted.

        positions and no_consumers are optional checks. It deletes nothing if a group in positions does not exist, or if one exists
        despite no_consumers.

        It deletes in steps, the oldest first; timeout is for each request. After an error, call it again. dry_run only counts.
        """
        journal = _Retention(self, "trim", key, older_than, stamp, positions, no_consumers, dry_run, timeout)
        numbers = _integers(before=before, keep=keep)
        if len(numbers) + (older_than is not None) != 1 or any(number < 1 for number in numbers.values()):
            raise InvalidRequestError(f"{journal.op}: pass exactly one of before, keep and older_than; a number must be at least 1")
        return journal.trim(before, keep)

    @_hooked("delete journal", "key")
    def delete_journal(
        self, key: Data, *, older_than: _Omissible[Union[datetime, timedelta]] = OMITTED, stamp: str = "",
        positions: Union[str, Iterable[str]] = (),
        no_consumers: bool = False, dry_run: bool = False, timeout: Optional[Seconds] = None,
    ) -> DeleteJournalResult:
        """Ends a journal, such as that of a delivered parcel. A later append begins at entry 1, and groups handle it.

        The arguments are those of trim. It keeps the journal if a group has not handled its last entry, or if an entry is not older than
        older_than. Otherwise it trims it. Then one transaction deletes the rest, with the groups' positions and problems, on the
        condition that nothing was appended. After an error, call it again. The token needs read and write for the positions too.

        If the journal was deleted in another way, and there is no older_than, it deletes the positions that are left. It refuses a
        number without entries that no append has made a counter, because that may be a balance.
        """
        age = _given(older_than=older_than).get("older_than")
        return _Retention(self, "delete journal", key, age, stamp, positions, no_consumers, dry_run, timeout).delete()

    def consume(
        self, *, journals: str, positions: str, handle: Callable[[Tx, GroupEntry], object], stop: Optional[threading.Event] = None,
        on_problem: Optional[Callable[[JournalProblem], object]] = None, effects: Union[Data, Iterable[Data], None] = None,
        from_first_left: bool = False, from_now: bool = False, concurrency: Optional[int] = None, takeover: Seconds = 15.0,
        timeout: Optional[Seconds] = None, max_lag: Optional[Seconds] = None,
    ) -> None:
        """Works in a consumer group: it calls handle(tx, entry) for each entry of its share of the journals, old and new ones.

        The journals are the keys directly below the folder journals, such as "ledger/". The folder positions, such as "points/at/",
        identifies the group, and has its keys. A group consumes one folder, and refuses another. The token needs read for the first, and
        read and write for the second. Run up to about 16 workers, in Python or Go. When one dies, the others take its journals within
        takeover.

        The writes of handle commit together with the group's position, on the condition of the old one. So each entry takes effect
        exactly once, in the order of its journal. handle may run more than once for an entry, as in run_transaction: give outside
        receivers a business id. Consecutive entries may share one tx, and the hook gets a call for each transaction.

        effects has the prefixes below which handle writes, such as ["points/sum/"]; a str is one prefix, and [] declares that it writes
        nothing. Any other write fails its entry. Without effects, restores and "ringkv group rollback" must be told them.

        The first worker creates the group. It begins at entry 1, with from_first_left at the oldest entry that is left, and with
        from_now after the last one. Later journals begin at entry 1. If there are journals, and positions or effects exist already, it
        raises instead, and only "ringkv group create" creates the group. Workers wait during a rollback, and raise after a delete.
        from_now is certain to handle an entry only if the group was active before the append.

        If handle raises an Exception, its journal waits, and retries with pauses that grow to a minute. If its next entry is missing, it
        stops until that is restored, or until "ringkv group skip". All other journals go on. on_problem gets the reason, one call at a
        time; the default is a warning to the logger "ringkv".

        A call of handle that has run for 30 s is reported as failing too. It goes on, and may still commit, unless it has exceeded a
        timeout that is given here. That also limits each request of a transaction. Threads handle concurrency journals at a time. The
        default is 8, and up to 64 further ones with such a call. Up to 32 of those may instead wait for a commit.

        The group reports to the cluster. Health warns if an entry has waited longer than max_lag, if no worker has reported for that
        long, or if a journal needs an operator. max_lag is at least takeover, and by default five minutes.

        Once it has reached the cluster, it outlasts outages. It returns when stop is set or the client is closed. It raises on
        KeyboardInterrupt, on an exception of on_problem, and on an Error that no retry can fix. In all cases it first waits for its
        running transactions, and leaves the group. It gives up a call of handle that has run for 30 s, or for a longer timeout.
        """
        worker = _Worker(
            self, journals, positions, handle, on_problem, effects, from_first_left, from_now, concurrency, takeover, timeout, max_lag,
        )
        _background(worker.run)(stop or worker.ended)

    @_hooked("groups")
    def groups(self, *, timeout: Optional[Seconds] = None) -> List[ConsumerGroup]:
        """Returns all consumer groups whose folders overlap the token's prefixes, even those without workers, ordered by positions."""
        return _list_groups(self, "groups", timeout)

    # Requests

    def _limit(self, timeout: Optional[Seconds]) -> float:
        return self._timeout if timeout is None else _seconds(timeout)

    def _send(self, request: _Request, timeout: Optional[Seconds]) -> _Answer:
        return self._sender.send(request, self._prefix, self._limit(timeout), self._refusing)


# ------------------------------------------------------------------------------------------------------------------------ _async_threads.py
# Runs calls of the blocking client in threads, for tasks that await them.
#
# The number of threads has no fixed limit, so no call can starve one that would end its wait. Only ordinary requests first wait for one of
# the _Turns, without a thread. Turns expire, so requests that hang do not stop the others either.
#
# The event loop avoids mutexes that these threads take for each call. Whenever it found one held, it would wait for the GIL behind all busy
# threads, and starting 2,000 calls would stall it for over a second.


_IDLE_SECONDS = 5.0  # A thread ends when it has had no job for so long.
_CANCELED = "its task was canceled"
_QUEUED_TOO_LONG = (
    "it was not sent, because it has waited behind other calls for half of its timeout. Run fewer tasks at a time, or use get_many and "
    "put_many"
)

# These jobs clean up after canceled tasks. Their threads are daemons, so the process waits briefly for them before it exits.
_cleanups: Set[concurrent.futures.Future[Any]] = set()
atexit.register(lambda: _cleanups and concurrent.futures.wait(_cleanups.copy(), _PARTING))


def _may_await() -> bool:
    """Returns False in a coroutine that Python is destroying, as after its loop was closed. A generator may await while it is closed."""
    if _running_loop() is None:
        return False
    _, error, trace = sys.exc_info()
    if not isinstance(error, GeneratorExit) or trace is None:
        return True
    while trace.tb_next:  # the last frame is the one that is being closed
        trace = trace.tb_next
    return not trace.tb_frame.f_code.co_flags & inspect.CO_COROUTINE


def _detach(cleanup: Callable[[], object]) -> None:
    """Runs a cleanup that no task can wait for. It avoids the pool, whose mutex a thread may hold while it collects garbage."""
    if sys.is_finalizing():  # Thread.start would never return
        return
    job = _Job(_Wakeups(), cleanup)
    with contextlib.suppress(RuntimeError):  # the process may have no further thread; then the ttl ends a lock or key
        threading.Thread(target=job.run, name="ringkv cleanup", daemon=True).start()
        job.delay_exit()


class _Wakeups:
    """Tells one event loop that jobs have ended. A wakeup costs several system calls, so one reports all that end before the loop runs."""

    def __init__(self) -> None:
        self._due: Deque[asyncio.Future[None]] = collections.deque()
        self._scheduled = False  # A call of _wake will see all that is due now.

    def add(self, ended: asyncio.Future[None]) -> None:
        """Completes a future of the loop. Any thread may call this."""
        if ended.get_loop().is_closed():
            return
        self._due.append(ended)
        if not self._scheduled:
            self._scheduled = True
            with contextlib.suppress(RuntimeError):  # the loop has just been closed
                ended.get_loop().call_soon_threadsafe(self._wake)

    def _wake(self) -> None:
        self._scheduled = False
        while self._due:
            ended = self._due.popleft()
            if not ended.done():
                ended.set_result(None)


class _Job(Generic[T]):
    """One call of the blocking client. It sees the context variables of its task, such as the current span."""

    def __init__(self, wakeups: _Wakeups, call: Callable[[], T], *, waits: bool = False) -> None:
        self.waits = waits  # The call may last until another one ends its wait.
        self._wakeups = wakeups
        self._call = call
        self._context = contextvars.copy_context()
        self.interruption = _Interruption()
        self.future: concurrent.futures.Future[T] = concurrent.futures.Future()

    def run(self) -> None:
        try:
            self._context.run(_interruption.set, self.interruption)
            self.future.set_result(self._context.run(self._call))
        except BaseException as e:
            self.future.set_exception(e)
        finally:
            del self._call  # that of start_wait refers to this job, and the circle would keep the result until a garbage collection

    def refuse(self, error: RuntimeError) -> None:
        """Fails the job with the error of Thread.start. Some releases of Python 3.12 start no thread once the main thread has ended."""
        reason = f"the call was not sent, because the process cannot start another thread: {error}"
        if "shutdown" not in str(error):
            reason += ". Let fewer tasks wait, or raise its limit"
        self.future.set_exception(UnavailableError(reason))

    def delay_exit(self) -> None:
        """Makes the process wait briefly for the job before it exits."""
        _cleanups.add(self.future)
        self.future.add_done_callback(_cleanups.discard)

    async def result(self) -> T:
        """Waits until the job has ended. Canceling the task does not affect the job."""
        await self._ended()
        return self.future.result()

    async def wait_briefly(self) -> None:
        """Gives the cleanup of a canceled task _PARTING seconds. It goes on after that, and after a further cancellation."""
        self.delay_exit()
        await asyncio.wait([self._ended()], timeout=_PARTING)

    def _ended(self) -> asyncio.Future[None]:
        ended, wakeups = asyncio.get_running_loop().create_future(), self._wakeups
        self.future.add_done_callback(lambda _: wakeups.add(ended))
        return ended


class _LoopMonitor:
    """Ends the waits of tasks whose event loop is closed. asyncio reports that to nobody, so a thread looks for it while any job waits."""

    def __init__(self) -> None:
        self._waits: Dict[Callable[[], object], asyncio.AbstractEventLoop] = {}  # Whoever removes a function may call it.
        self._running = threading.Lock()  # The thread holds it.

    @contextlib.contextmanager
    def guarding(self, loop: asyncio.AbstractEventLoop, abandon: Callable[[], object]) -> Iterator[None]:
        """Calls abandon in another thread if the loop is closed before the block has ended."""
        self._waits[abandon] = loop
        self._start()
        try:
            yield
        finally:
            self._abandon_if_closed(abandon, loop)
            self._waits.pop(abandon, None)

    def _abandon_if_closed(self, abandon: Callable[[], object], loop: asyncio.AbstractEventLoop) -> None:
        if loop.is_closed() and self._waits.pop(abandon, None) is not None:
            _detach(abandon)

    def _start(self) -> None:
        if self._waits and self._running.acquire(blocking=False):
            try:
                threading.Thread(target=self._run, name="ringkv loop monitor", daemon=True).start()
            except RuntimeError:  # the process may have no further thread; the next wait tries again
                self._running.release()

    def _run(self) -> None:
        while self._waits:
            time.sleep(_GLANCE)
            self._check_loops()
        self._running.release()
        self._start()  # a wait may have begun meanwhile

    def _check_loops(self) -> None:
        for abandon, loop in self._waits.copy().items():
            self._abandon_if_closed(abandon, loop)


class _Pool:
    """The threads of a client in one process.

    Thread.start blocks until the new thread runs, and the event loop must not wait for that hundreds of times. So the pool keeps a spare
    thread: when the last spare one takes a job, it first starts its successor.
    """

    def __init__(self, close_connections: Callable[[], None]) -> None:
        import queue  # not at the top, because a program that uses only Client may have a queue.py of its own

        self.turns = _Turns()
        self.monitor = _LoopMonitor()
        self._wakeups: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Wakeups] = weakref.WeakKeyDictionary()
        self._close_connections = close_connections
        self._jobs: queue.SimpleQueue[Optional[_Job[Any]]] = queue.SimpleQueue()  # None asks a spare thread to end.
        self._mutex = threading.Lock()  # It guards changes of _spare.
        self._spare = 0  # This counts the threads that will take a job, among them those that are starting.
        self._closed = False

    def wakeups(self, loop: asyncio.AbstractEventLoop) -> _Wakeups:
        return self._wakeups.get(loop) or self._wakeups.setdefault(loop, _Wakeups())

    def submit(self, job: _Job[Any]) -> None:
        self._jobs.put(job)
        if self._spare:  # _leave looks at the jobs after it has lowered this, so one of the two sees the other
            return
        with self._mutex:
            if self._spare:
                return
            self._spare = 1
        if error := self._start_thread():
            while not self._leave():
                if refused := self._take(0):
                    refused.refuse(error)

    def set_closed(self, closed: bool) -> None:
        """A closed pool still runs jobs. But it keeps no spare thread, and no connection that a job has left."""
        self._closed = closed
        if closed and self._spare:
            self._jobs.put(None)

    def _start_thread(self) -> Optional[RuntimeError]:
        """Returns the error if the process may have no further thread."""
        try:
            threading.Thread(target=self._serve, name="ringkv asyncio", daemon=True).start()
            return None
        except RuntimeError as e:
            return e

    def _serve(self) -> None:
        while self._run_next() or not self._leave():
            pass
        if self._closed:
            self._close_connections()
            if self._spare:
                self._jobs.put(None)

    def _take(self, seconds: float) -> Optional[_Job[Any]]:
        import queue

        try:
            return self._jobs.get(timeout=seconds)
        except queue.Empty:
            return None

    def _run_next(self) -> bool:
        """Waits for a job, and runs it. Returns False if this thread is not needed."""
        job = self._take(0 if self._closed else _IDLE_SECONDS)
        if not job:
            return False
        with self._mutex:
            is_last = self._spare == 1
            if not is_last:  # otherwise its successor takes its place
                self._spare -= 1
        if is_last and (error := self._start_thread()):
            self._run_as_last(job, error)
            return True
        job.run()
        with self._mutex:
            self._spare += 1
        return self._spare <= _WRITERS  # so many are enough for all turns

    def _leave(self) -> bool:
        """Stops counting a spare thread, and returns True. But the last one must stay while jobs are queued."""
        with self._mutex:
            self._spare -= 1
            if self._spare or self._jobs.empty():
                return True
            self._spare = 1
            return False

    @staticmethod
    def _run_as_last(job: _Job[Any], error: RuntimeError) -> None:
        """The last thread that the process may have refuses waits, so that it can still run the calls that end them."""
        if job.waits:
            job.refuse(error)
        else:
            job.run()


class _QueuedRequest(Generic[T]):
    """A job that first waits for a turn. Its call gets the time that is left of limit.

    If it has no turn after half of that time, it runs interrupted. It then sends nothing, and fails through the hook like any call.
    """

    def __init__(self, pool: _Pool, call: Callable[[float], T], limit: float) -> None:
        deadline = time.monotonic() + limit
        self._job = _Job(pool.wakeups(asyncio.get_running_loop()), lambda: call(deadline - time.monotonic()))
        self._pool = pool
        self._patience = limit / 2
        self._submitted = threading.Lock()  # Whoever acquires it submits the job: the thread that grants the turn, or the timer.

    def set(self) -> None:
        if self._submitted.acquire(blocking=False):
            self._pool.submit(self._job)

    def _expire(self) -> None:
        if self._submitted.acquire(blocking=False):
            self._job.interruption.set(_QUEUED_TOO_LONG)
            self._pool.submit(self._job)

    async def result(self) -> T:
        timer = None
        try:
            if self._patience > 0:
                self._pool.turns.enter(self, self._patience)
            else:  # the call reports in its own words that it has no time
                self.set()
            if not self._submitted.locked():
                timer = asyncio.get_running_loop().call_later(self._patience, self._expire)
            return await self._job.result()
        except BaseException:
            self._job.interruption.set(_CANCELED)
            raise
        finally:
            if timer:
                timer.cancel()
            # Unless the task was canceled, the job has ended, and this runs at once. So the threads do not take the mutex of the turns.
            self._job.future.add_done_callback(lambda _: self._pool.turns.leave(self))


class _Threads:
    """Runs the calls of an AsyncClient, and of those that with_prefix has made of it. Any event loop may use it."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.closings = 0  # The client was closed so many times.
        self._pools: Dict[int, _Pool] = {}  # The key is the process id, because a child has none of its parent's threads.

    def pool(self) -> _Pool:
        pid = os.getpid()
        return self._pools.get(pid) or self._pools.setdefault(pid, _Pool(self._client._cluster.close))

    def request(self, call: Callable[[float], T], timeout: Optional[Seconds]) -> Awaitable[T]:
        """Runs a call that has a time limit, and passes it the seconds that are left. Canceling the task ends its retries."""
        return _QueuedRequest(self.pool(), call, self._client._limit(timeout)).result()

    def close(self) -> None:
        """Lets each thread end when it has no job."""
        self.closings += 1
        self.pool().set_closed(True)

    def start(self, call: Callable[[], T]) -> _Job[T]:
        """Starts a call at once. This is for calls that end waits."""
        pool = self.pool()
        job = _Job(pool.wakeups(asyncio.get_running_loop()), call)
        pool.submit(job)
        return job

    def start_wait(self, call: Callable[[], T], abandon: Callable[[_Job[T]], object]) -> _Job[T]:
        """Starts a call that waits. If the event loop is closed meanwhile, abandon runs in a thread, and must end the call."""
        pool, loop = self.pool(), asyncio.get_running_loop()

        def guarded() -> T:
            with pool.monitor.guarding(loop, lambda: abandon(job)):
                return call()

        job = _Job(pool.wakeups(loop), guarded, waits=True)
        pool.submit(job)
        return job

    async def finish(self, call: Callable[[], object], *, briefly: bool = False) -> None:
        """Runs a call that releases something. It runs to its end even if the task is canceled or destroyed.

        With briefly, the task waits only as long as a canceled one does, and gets no error.
        """
        if not _may_await():
            _detach(call)
            return
        job = self.start(call)
        if briefly:
            await job.wait_briefly()
            return
        try:
            await job.result()
        except asyncio.CancelledError:
            await job.wait_briefly()
            raise

    async def wait(self, call: Callable[[], T], undo: Callable[[_Job[T]], object]) -> T:
        """Runs a call that acquires something. If the task is canceled or its loop is closed, undo ends it and releases its result."""
        job = self.start_wait(call, undo)
        try:
            return await job.result()
        except asyncio.CancelledError:
            await self.start(lambda: undo(job)).wait_briefly()
            raise


# --------------------------------------------------------------------------------------------------------------------------- _async_lock.py
# Locks and ephemeral keys for asyncio.


class _AsyncEvent:
    """A threading.Event as tasks use it."""

    def __init__(self, event: threading.Event, threads: _Threads) -> None:
        self._event = event
        self._threads = threads

    def is_set(self) -> bool:
        """Returns whether it has happened."""
        return self._event.is_set()

    async def wait(self) -> bool:
        """Waits until it has happened, and returns True."""
        abandoned = threading.Event()

        def wait() -> None:
            while not abandoned.is_set() and not self._event.wait(_GLANCE):
                pass

        try:
            await self._threads.start_wait(wait, lambda _: abandoned.set()).result()
        finally:
            abandoned.set()
        return True


async def _exit(threads: _Threads, held: ContextManager[object], kind: Optional[Type[BaseException]]) -> None:
    """Leaves the with statement of a blocking lock or key. A task that was canceled does not wait for a slow cluster."""
    leave = functools.partial(held.__exit__, kind, None, None)
    await threads.finish(leave, briefly=kind is not None and issubclass(kind, asyncio.CancelledError))


class _LockWaits:
    """The tasks of a client that wait for locks. Of those that want the same lock, only the first has a thread, and asks the cluster.

    Thousands of threads would stall the event loop, and a lock takes only 1,024 waiters.
    """

    def __init__(self, threads: _Threads) -> None:
        self._threads = threads
        self._admitted: Dict[Lock, asyncio.Future[None]] = {}  # Each future is done when its task shall call the blocking Lock.
        self._queues: Dict[asyncio.AbstractEventLoop, Dict[str, Deque[Lock]]] = {}  # While a loop is open, only it uses its queues.

    def __contains__(self, lock: Lock) -> bool:
        admitted = self._admitted.get(lock)
        return admitted is not None and not admitted.get_loop().is_closed()

    @contextlib.contextmanager
    def queued(self, lock: Lock) -> Iterator[asyncio.Future[None]]:
        """Puts a lock into its queue for the block. Yields a future that is done when it is the first, or is abandoned."""
        self._forget_closed_loops()
        loop = asyncio.get_running_loop()
        waiting = self._queues.setdefault(loop, {}).setdefault(lock._target, collections.deque())
        waiting.append(lock)
        self._admitted[lock] = loop.create_future()
        try:
            self._admit(lock if lock._closed else waiting[0])
            yield self._admitted[lock]
        finally:
            if not loop.is_closed():
                self._leave(loop, lock)

    def _leave(self, loop: asyncio.AbstractEventLoop, lock: Lock) -> None:
        queues = self._queues[loop]
        waiting = queues[lock._target]
        waiting.remove(lock)
        del self._admitted[lock]
        if waiting:
            self._admit(waiting[0])
        else:
            del queues[lock._target]
        if not queues:
            del self._queues[loop]

    def _forget_closed_loops(self) -> None:
        """Drops the queues whose tasks never run again, so that Python can free those tasks."""
        for loop in list(self._queues):
            if loop.is_closed():
                for lock in itertools.chain(*self._queues.pop(loop, {}).values()):
                    del self._admitted[lock]

    def _admit(self, lock: Lock) -> None:
        if not self._admitted[lock].done():
            self._admitted[lock].set_result(None)

    def abandon(self, lock: Lock) -> None:
        """Makes the task that waits for a lock give up. Any thread may call this."""
        lock._closed = True
        if admitted := self._admitted.get(lock):
            self._threads.pool().wakeups(admitted.get_loop()).add(admitted)

    def abandon_all(self) -> None:
        for lock in list(self._admitted):
            self.abandon(lock)


class _AsyncLockClient(Protocol):
    _blocking: Client
    _threads: _Threads
    _waits: _LockWaits


class AsyncLock:
    """The asyncio version of Lock. AsyncClient.lock makes one. Each task needs its own.

    async with kv.lock("nightly", wait=60) as lock:
        await kv.txn().if_lock(lock).put("report", "done").commit()

    Canceling the task ends its wait, and async with then releases the lock. A thread renews the lock, even while the event loop is busy.
    The lock expires if its loop is closed with unfinished tasks, or if async with is in a generator whose task is canceled or fails.

    The tasks of a client get a lock in their order. Only the first of them waits at the cluster, so other clients get turns in between.
    """

    name: Data

    def __init__(self, client: _AsyncLockClient, name: Data, ttl: Seconds, wait: Optional[Seconds], owner: Optional[str]) -> None:
        self.name = name
        self._threads = client._threads
        self._waits = client._waits
        self._wait = wait
        # Each acquisition has its own Lock. Lock.close ends one in any state, and the cleanup after a canceled wait cannot affect the next.
        self._new_lock = functools.partial(client._blocking.lock, name, ttl=ttl, wait=wait, owner=owner)
        self._blocking = self._new_lock()
        self._closed = False

    @property
    def token(self) -> int:
        """The fencing token; 0 before acquire."""
        return self._blocking.token

    @property
    def lost(self) -> _AsyncEvent:
        """Set when the lock is lost: await lost.wait(), or ask lost.is_set()."""
        return _AsyncEvent(self._blocking.lost, self._threads)

    @property
    def done(self) -> _AsyncEvent:
        """Set with lost, and by release."""
        return _AsyncEvent(self._blocking.done, self._threads)

    async def __aenter__(self) -> AsyncLock:
        if not await self._acquire(None, in_block=True):
            raise LockHeldError(f"{_quoted('lock', self.name)}: the wait was canceled")
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], *exc: object) -> None:
        await _exit(self._threads, self._give_up(), kind)

    async def acquire(self, wait: Optional[Seconds] = None) -> bool:
        """See Lock.acquire. After it has returned True, canceling the task does not release the lock, so prefer async with."""
        return await self._acquire(wait, in_block=False)

    async def release(self) -> None:
        """See Lock.release."""
        waiting = self._blocking in self._waits
        lock = self._give_up()
        await self._threads.finish(lock.close if waiting else lock.release)

    async def close(self) -> None:
        """See Lock.close."""
        self._closed = True
        await self._threads.finish(self._give_up().close)

    def check(self) -> None:
        """See Lock.check. It sends no request."""
        self._blocking.check()

    def _give_up(self) -> Lock:
        """Returns the current acquisition, for a thread to release. A new one may begin meanwhile."""
        self._waits.abandon(self._blocking)
        return self._blocking

    def _begin_acquisition(self) -> Lock:
        last = self._blocking
        if not last._closed:
            if last in self._waits:
                raise RuntimeError(f"{_quoted('lock', self.name)}: another task waits with this object; call AsyncClient.lock in each task")
            last._require_no_holder()
        self._blocking = self._new_lock()
        self._blocking._closed = self._closed
        return self._blocking

    async def _acquire(self, wait: Optional[Seconds], *, in_block: bool) -> bool:
        """Asks for the lock when the task is the first in its queue. If wait is over before that, it tries once, and says who holds it."""
        wait = self._wait if wait is None else wait
        until = time.monotonic() + (math.inf if wait is None else _seconds(wait))
        lock = self._begin_acquisition()
        lock._task_tenure = _Tenure(_quoted("lock", self.name), self, in_block=in_block)

        def acquire() -> object:
            return lock.__enter__() if in_block else lock.acquire()

        with self._waits.queued(lock) as admitted:
            if not admitted.done():
                await asyncio.wait([admitted], timeout=until - time.monotonic())
            if lock._closed:
                return False
            lock._wait = max(until - time.monotonic(), 0.0)
            try:
                acquired = await self._threads.wait(acquire, functools.partial(_release_late, lock))
            except asyncio.CancelledError:
                lock._closed = True
                raise
        if acquired and lock._closed:  # another task has ended the wait before this one has seen the grant, and may have released it
            await self._threads.finish(lock.close)
            return False
        return bool(acquired)


def _release_late(lock: Lock, acquiring: _Job[Any]) -> None:
    """Ends the wait of a task that is canceled, or whose loop is closed. Returns when a lock that was granted meanwhile is released."""
    lock._close_patiently()
    concurrent.futures.wait([acquiring.future])


class AsyncEphemeral:
    """The asyncio version of Ephemeral. AsyncClient.put_ephemeral makes one.

    async with kv.put_ephemeral("services/shop/10.0.0.7", "10.0.0.7:80", ttl=10) as key:
        await key.done.wait()  # until it is lost
    """

    key: str

    def __init__(self, blocking: Ephemeral, threads: _Threads) -> None:
        self.key = blocking.key
        self._blocking = blocking
        self._threads = threads

    @property
    def done(self) -> _AsyncEvent:
        """Set when the key is lost or closed: await done.wait(), or ask done.is_set()."""
        return _AsyncEvent(self._blocking.done, self._threads)

    async def __aenter__(self) -> AsyncEphemeral:
        self._blocking._tenure = _Tenure(self._blocking._op, self, in_block=True)
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], *exc: object) -> None:
        await _exit(self._threads, self._blocking, kind)

    def check(self) -> None:
        """See Ephemeral.check. It sends no request."""
        self._blocking.check()

    async def close(self, *, timeout: Optional[Seconds] = None) -> None:
        """See Ephemeral.close."""
        await self._threads.finish(lambda: self._blocking.close(timeout=timeout))


# -------------------------------------------------------------------------------------------------------------------------- _async_watch.py
# Watches and followers for asyncio.


_BURST = 16  # After so many results, a task lets the others run.
_AnyFeed = TypeVar("_AnyFeed", bound="_AsyncFeed[Any]")
_Polled = TypeVar("_Polled", covariant=True)


class _Feed(Protocol[_Polled]):
    """A Watch or a Follower."""

    def poll(self, timeout: Optional[Seconds] = None) -> Optional[_Polled]: ...

    def close(self) -> None: ...

    def _buffered(self) -> Optional[_Polled]: ...

    def _disconnect(self) -> None: ...


class _AsyncFeed(Generic[T]):
    """What AsyncWatch and AsyncFollower share. A thread runs only while a task waits, so a slow task queues nothing."""

    def __init__(self, feed: _Feed[T], threads: _Threads, op: str) -> None:
        self._feed = feed
        self._threads = threads
        self._op = op
        self._in_use = False  # A task is in poll.
        self._polls = itertools.count(1)
        self._job: Optional[_Job[Optional[T]]] = None  # This is the last poll that has needed a thread.
        self._state: Literal["open", "closed", "canceled"] = "open"
        self._note_progress()

    async def __aenter__(self: _AnyFeed) -> _AnyFeed:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    def __aiter__(self: _AnyFeed) -> _AnyFeed:
        return self

    async def __anext__(self) -> T:
        result = await self.poll()
        if result is None:
            raise StopAsyncIteration
        return result

    async def close(self) -> None:
        """Closes it. Any task may call this; an iteration ends then."""
        self._close("closed")

    async def poll(self, timeout: Optional[Seconds] = None) -> Optional[T]:
        """Waits for the next result, at most for timeout. Returns None if there is none, or after close.

        Canceling the wait closes the watch or follower. To wait for a limited time, pass timeout instead of using asyncio.wait_for.
        """
        if self._state == "canceled":  # returning None would end a loop as if nothing had happened
            raise RuntimeError(f"{self._op}: it is closed, because a wait for it was canceled. To limit a wait, call poll(timeout)")
        if self._state == "closed":
            return None
        if self._in_use:
            raise RuntimeError(f"{self._op}: another task waits for it; give each task its own")
        self._in_use = True
        try:
            result = await self._next(timeout)
        except asyncio.CancelledError:
            self._close("canceled")
            raise
        finally:
            self._in_use = False
        if self._state == "open":
            self._note_progress()
            return result
        return None

    async def _next(self, timeout: Optional[Seconds]) -> Optional[T]:
        """Takes a result that has arrived already without a thread. It lets other tasks run now and then, because many may have arrived."""
        if next(self._polls) % _BURST == 0:
            await asyncio.sleep(0)
        if result := self._feed._buffered():
            return result
        self._job = self._threads.start_wait(lambda: self._feed.poll(timeout), lambda _: self._close("canceled"))
        try:
            return await self._job.result()
        except Error:
            if self._state == "open":
                raise
            return None

    def _close(self, state: Literal["closed", "canceled"]) -> None:
        if self._state != "open":
            return
        self._state = state
        self._feed.close()
        if self._job:  # its thread may still use the socket
            self._job.interruption.set("it was closed")
            self._job.future.add_done_callback(lambda _: self._feed._disconnect())
        else:
            self._feed._disconnect()

    def _note_progress(self) -> None:
        """Copies the cursor or position. That of the feed may be ahead, if its thread has taken a result that no task has received."""
        raise NotImplementedError


class AsyncWatch(_AsyncFeed[Event]):
    """The asyncio version of Watch: use async for, or await poll. One task at a time may use it.

    Canceling a task that waits for an event closes the watch. A new one can continue from its cursor.
    """

    cursor: str  # Watch.cursor describes it.

    def __init__(self, blocking: Watch, threads: _Threads) -> None:
        self._blocking = blocking
        super().__init__(blocking, threads, blocking._op)

    def _note_progress(self) -> None:
        self.cursor = self._blocking.cursor


class AsyncFollower(_AsyncFeed[Entry]):
    """The asyncio version of Follower: use async for, or await poll. One task at a time may use it.

    Canceling a task that waits for an entry closes the follower. A new one can continue after its position.
    """

    position: Optional[Position]  # Follower.position describes it.

    def __init__(self, blocking: Follower, threads: _Threads) -> None:
        self._blocking = blocking
        super().__init__(blocking, threads, blocking._op)

    def _note_progress(self) -> None:
        self.position = self._blocking.position


# ---------------------------------------------------------------------------------------------------------------------------- _async_txn.py
# Transactions for asyncio. They collect their conditions and operations in a blocking transaction.


_AsyncOps = TypeVar("_AsyncOps", bound="_AsyncOperations")


class _AsyncOperations(_Operations):
    """Passes conditions and operations on. They send no request, so they are not awaited."""

    def __init__(self, blocking: _Operations, threads: _Threads) -> None:
        super().__init__(blocking._client)
        self._target = blocking
        self._threads = threads

    def if_lock(self: _AsyncOps, lock: Union[AsyncLock, Lock]) -> _AsyncOps:
        """Requires that the lock is still held. Otherwise a LockLostError is raised, here or by the commit."""
        return super().if_lock(lock._blocking if isinstance(lock, AsyncLock) else lock)

    def _add_condition(self: _AsyncOps, condition: Dict[str, Any]) -> _AsyncOps:
        self._target._add_condition(condition)
        return self

    def _append(self: _AsyncOps, op: _Op) -> _AsyncOps:
        self._target._append(op)
        return self


class AsyncTxn(_AsyncOperations):
    """The asyncio version of Txn. Only commit is awaited.

    await kv.txn().add("acct/1", -100, min=0).add("acct/2", 100).commit()
    """

    def __init__(self, blocking: Txn, threads: _Threads) -> None:
        super().__init__(blocking, threads)
        self._blocking = blocking

    def get(self, key: Data) -> AsyncTxn:
        """See Txn.get."""
        self._blocking.get(key)
        return self

    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100, keys_only: bool = False) -> AsyncTxn:
        """See Txn.list."""
        self._blocking.list(prefix, start=start, end=end, limit=limit, keys_only=keys_only)
        return self

    def otherwise(self) -> AsyncTxn:
        """See Txn.otherwise."""
        self._blocking.otherwise()
        return self

    async def commit(self, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None) -> TxnResult:
        """See Txn.commit."""
        return await self._threads.request(lambda left: self._blocking.commit(idempotency_key=idempotency_key, timeout=left), timeout)


class AsyncTx(_AsyncOperations):
    """The asyncio version of Tx. Reads are awaited, and several may run at a time. Writes and conditions are not awaited.

    async def withdraw(tx):
        balance = await tx.get("acct/1")
        tx.put("acct/1", str(balance.number - 30))
    """

    def __init__(self, blocking: Tx, threads: _Threads) -> None:
        super().__init__(blocking, threads)
        self._blocking = blocking
        self._reads: List[Coroutine[Any, Any, Any]] = []

    def get(self, key: Data) -> Coroutine[Any, Any, Optional[Item]]:
        """See Tx.get."""
        return self._read(lambda: self._blocking.get(key), [_bytes(key, "key")])

    def get_many(self, keys: Iterable[Data]) -> Coroutine[Any, Any, List[Optional[Item]]]:
        """See Tx.get_many."""
        names = _key_list(keys)
        return self._read(lambda: self._blocking.get_many(names), names)

    def check(self) -> Coroutine[Any, Any, None]:
        """See Tx.check."""
        return self._read(self._blocking.check, [])

    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100) -> Coroutine[Any, Any, List[Item]]:
        """See Tx.list."""
        return self._read(lambda: self._blocking.list(prefix, start=start, end=end, limit=limit), [_bytes(prefix, "prefix")])

    def _read(self, call: Callable[[], T], keys: Sequence[bytes]) -> Coroutine[Any, Any, T]:
        read = self._request(call, keys)
        self._reads.append(read)
        return read

    def _check_result(self, result: object) -> None:
        """Raises a TypeError if the function must not commit. A read that it has not awaited is true, so it may have decided wrongly."""
        forgotten = [read for read in self._reads if inspect.getcoroutinestate(read) == inspect.CORO_CREATED]
        for read in forgotten:
            read.close()
        if forgotten:
            raise TypeError("a read of the transaction was never awaited, so nothing is committed: write await tx.get(key)")
        _refuse_generator_over(self, result)

    async def _request(self, call: Callable[[], T], keys: Sequence[bytes] = ()) -> T:
        """Runs a call in a thread. If it reads keys that have a queue, the task first waits there, without a thread."""
        if self._blocking._runs.must_queue(keys):
            await _await_slot(self._blocking._runs, keys)
        return await self._threads.request(lambda _: call(), self._blocking._left())  # the call knows the deadline of the transaction

    async def _attempt(self, fn: Callable[[AsyncTx], Awaitable[T]]) -> T:
        """See Tx._attempt. No thread waits while fn runs."""
        tx = self._blocking
        try:
            try:
                result = await fn(self)
            finally:
                tx._finished = True
        except Exception as raised:
            await self._request(functools.partial(tx._check_reads, raised))
            raise
        self._check_result(result)
        await self._request(tx._commit)
        return result


class _SlotWaiter:
    """Wakes a task that waits for a slot. Any thread may call set."""

    def __init__(self) -> None:
        self.granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def set(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed. The queue stalls, and is abandoned.
            self.granted.get_loop().call_soon_threadsafe(self.granted.set_result, None)


async def _await_slot(runs: _Runs, keys: Sequence[bytes], *, create: bool = False) -> None:
    """Is _Runs.await_slot for a task."""
    waiter = _SlotWaiter()
    for seconds in runs.slot_waits(keys, waiter, create=create):
        await asyncio.wait([waiter.granted], timeout=seconds)


async def _call_and_await(what: str, fn: Callable[..., Union[Awaitable[T], T]], *args: object) -> T:
    """Runs a function of the program for an AsyncClient, be it plain or async def. Its calls reach the hook as calls of their own."""
    with _inside(None):
        result = fn(*args)
        if inspect.isawaitable(result):
            result = await result
    return _refuse_coroutine(cast(T, result), what, "await it inside the function")


async def _transact(client: Client, threads: _Threads, call: Call, fn: Callable[[AsyncTx], Awaitable[T]], timeout: Optional[Seconds]) -> T:
    """See Client.run_transaction. It reports call to the hook, in the task."""
    runs = _Runs(client, client._limit(timeout))
    with _reporting(client._hook, call):
        try:
            return await _run_until_committed(client, threads, runs, fn)
        finally:
            runs.end()
            if runs.reservation:  # The task was canceled, or its function has written nothing.
                await threads.finish(runs.release, briefly=True)


async def _run_until_committed(client: Client, threads: _Threads, runs: _Runs, fn: Callable[[AsyncTx], Awaitable[T]]) -> T:
    while True:
        runs.begin()
        tx = Tx(client, runs)
        try:
            return await AsyncTx(tx, threads)._attempt(fn)
        except _Stale as e:
            stale = e
        if runs.reservation:
            await threads.finish(runs.release)
        await asyncio.sleep(runs.pause_after(stale))
        await _await_slot(runs, stale.lost, create=True)
        reserve = functools.partial(runs.reserve_for_next_run, tx._keys_to_reserve(stale))
        await threads.start_wait(reserve, lambda _: runs.end()).result()


# -------------------------------------------------------------------------------------------------------------------------- _async_group.py
# Runs a worker of a consumer group for asyncio. The worker has its threads, and the program's functions run on the event loop.


class _LoopCalls:
    """Runs the functions of one call of AsyncClient.consume as tasks, while a thread of the worker waits for each."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()
        self._tasks: Set[asyncio.Task[Any]] = set()  # Only the event loop uses this and _canceled.
        self._canceled = False
        self._abandoned: concurrent.futures.Future[object] = concurrent.futures.Future()  # It is done once the loop is closed.

    def handle(
        self, handle: Callable[[AsyncTx, GroupEntry], object], threads: _Threads, timeout: Optional[Seconds], tx: Tx, entry: GroupEntry,
    ) -> object:
        """Runs handle on the event loop, and waits for it. A thread of the worker calls this for each entry."""

        async def run() -> object:
            async_tx = AsyncTx(tx, threads)
            result = await _call_and_await("handle", handle, async_tx, entry)
            async_tx._check_result(result)
            return result

        limit = math.inf if timeout is None else _seconds(timeout)
        return self._run_on_loop(run, limit)

    def report(self, on_problem: Callable[[JournalProblem], object], problem: JournalProblem) -> None:
        """Runs on_problem on the event loop, and waits for it."""
        run = functools.partial(_call_and_await, "on_problem", on_problem, problem)
        self._run_on_loop(run, math.inf)

    def _run_on_loop(self, run: Callable[[], Awaitable[object]], limit: float) -> object:
        tracked = self._track(run)
        try:
            future = asyncio.run_coroutine_threadsafe(tracked, self._loop)
        except RuntimeError:  # the loop is closed, and the worker is about to learn that
            tracked.close()
            return self._abandoned.result()
        seconds = min(limit, threading.TIMEOUT_MAX)
        done = concurrent.futures.wait([future, self._abandoned], seconds, concurrent.futures.FIRST_COMPLETED).done
        if not done:
            future.cancel()
            raise TimeoutError(f"handle was canceled, because consume has timeout={limit:g}")
        return done.pop().result()  # a CancelledError arrives as that of concurrent.futures, which is an ordinary Exception

    async def _track(self, run: Callable[[], Awaitable[object]]) -> object:
        # The task inherits the context of the worker's thread, such as the hook's span. It gets the other variables from the caller.
        inherited = contextvars.copy_context()
        for variable, value in self._context.items():
            if variable not in inherited:
                variable.set(value)
        task = cast("asyncio.Task[Any]", asyncio.current_task())
        self._tasks.add(task)
        try:
            result = None if self._canceled else await run()
        finally:
            self._tasks.discard(task)
        if self._canceled:  # even if the function has caught its cancellation
            raise asyncio.CancelledError()
        return result

    def cancel(self) -> None:
        self._canceled = True
        for task in self._tasks:
            task.cancel()

    def abandon(self) -> None:
        """Fails all present and future calls, because the loop is closed."""
        self._abandoned.set_exception(concurrent.futures.CancelledError())


async def _work(worker: _Worker, threads: _Threads, calls: _LoopCalls, stop: Union[asyncio.Event, threading.Event, None]) -> None:
    """Runs a worker until it ends. stop lets its running transactions finish, and canceling the task or closing its loop aborts them."""

    def abandon(job: _Job[None]) -> None:
        worker.ended.set()
        calls.abandon()
        job.interruption.set(_CANCELED)

    loop = asyncio.get_running_loop()
    stopping: Optional[asyncio.Future[None]] = None
    if stop and inspect.iscoroutinefunction(stop.wait):
        stopping = asyncio.ensure_future(_end_when(cast(asyncio.Event, stop), worker))
        stop = None
    worker.client._workers.add(worker)  # so that close finds it before its thread runs
    job = threads.start_wait(functools.partial(_background(worker.run), stop or worker.ended), abandon)
    try:
        await job.result()
        if stopping and stopping.done():
            stopping.result()
    except asyncio.CancelledError:
        worker.ended.set()  # first, so that it does not report the canceled calls as failing
        calls.cancel()
        job.interruption.set(_CANCELED)
        await job.wait_briefly()
        raise
    finally:
        worker.client._workers.discard(worker)
        if not loop.is_closed():  # otherwise its tasks cannot be canceled
            calls.cancel()  # the worker may have given up a call that hangs
            if stopping:
                stopping.cancel()


async def _end_when(stop: asyncio.Event, worker: _Worker) -> None:
    try:
        await stop.wait()
    finally:  # an event of another loop raises
        worker.ended.set()


# ------------------------------------------------------------------------------------------------------------------------ _async_opening.py
# Opens watches, followers and ephemeral keys for asyncio, and closes those that a canceled task has not received.


_Blocking = TypeVar("_Blocking", Watch, Follower, Ephemeral)
_Opened = TypeVar("_Opened", bound=AsyncContextManager[Any])


async def _open(threads: _Threads, call: Callable[[], _Blocking], wrap: Callable[[_Blocking, _Threads], T]) -> T:
    """Opens a blocking object in a thread."""

    def undo(job: _Job[_Blocking]) -> None:
        job.interruption.set(_CANCELED)
        opened = job.future.result()
        opened.close()
        if isinstance(opened, Watch):  # close would keep the socket for as long as a traceback refers to the job
            opened._disconnect()

    return wrap(await threads.wait(call, undo), threads)


async def _create_ephemeral(threads: _Threads, create: Callable[[], Ephemeral]) -> AsyncEphemeral:
    closings = threads.closings
    tenure = _Tenure("ephemeral key", None, in_block=False)

    def create_for_task() -> Ephemeral:
        blocking = create()
        blocking._tenure = tenure
        return blocking

    key = await _open(threads, create_for_task, AsyncEphemeral)
    if threads.closings != closings:  # the client was closed before it knew the key
        await key.close()
    return key


class _Opening(Coroutine[Any, Any, _Opened]):
    """Opens something: await it, or use it in async with, which also closes that. It is a coroutine, so it can be run as a task."""

    _opened: _Opened

    def __init__(self, opening: Coroutine[Any, Any, _Opened]) -> None:
        self._opening = opening  # Python warns if the program never awaits it.

    def __await__(self) -> Generator[Any, None, _Opened]:
        return self._opening.__await__()

    def send(self, value: Any) -> Any:
        return self._opening.send(value)

    def throw(self, *error: Any) -> Any:
        return self._opening.throw(*error)

    def close(self) -> None:
        self._opening.close()

    async def __aenter__(self) -> _Opened:
        self._opened = await self._opening
        await self._opened.__aenter__()
        return self._opened

    async def __aexit__(self, *exc: Any) -> None:
        await self._opened.__aexit__(*exc)


class _OpeningFeed(_Opening[_Opened], Generic[_Opened, T]):
    """Opens a watch or a follower: await it, or use it in async with or async for, which also close that."""

    async def __aiter__(self) -> AsyncIterator[T]:
        async with self as feed:
            async for result in cast(AsyncIterator[T], feed):
                yield result


# ------------------------------------------------------------------------------------------------------------------------- _async_client.py
# The client for asyncio.


class AsyncClient:
    """The asyncio version of Client, with the same methods and arguments. Client documents them. Make one for the whole program.

    kv = ringkv.AsyncClient()
    await kv.put("acct/1", "150")
    async for item in kv.list("acct/"):
        print(item.key, item.number)

    It runs a Client in threads of its own, and does not use asyncio's default executor. Up to 128 requests run at a time, each in a
    thread, and further ones wait. A request stops counting towards that limit after 0.5 s. One that has been queued for half of its
    timeout raises an UnavailableError. Each lock that tasks wait for has a thread too, and so has each task that waits for an event.

    Canceling a task ends its wait for a lock, and closes the watch that it waits for. It ends the retries of a write, but the write may
    still happen. To settle that, pass an idempotency_key, and make the same call again.

    Only the constructor blocks, while it reads the files of ca and token_file. It needs no event loop, and several loops may share the
    client. hook is an ordinary context manager. It may run in a thread or on the event loop, with the context variables of the task.
    """

    def __init__(
        self, *nodes: str, ca: Optional[str] = None, token: Optional[str] = None, token_file: Optional[str] = None,
        timeout: Seconds = 30.0, exactly_once: bool = True, direct: bool = False, name: str = "",
        hook: Optional[Callable[[Call], ContextManager[object]]] = None,
    ) -> None:
        self._blocking = Client(
            *nodes, ca=ca, token=token, token_file=token_file, timeout=timeout, exactly_once=exactly_once, direct=direct, name=name,
            hook=hook,
        )
        self._threads = _Threads(self._blocking)
        self._waits = _LockWaits(self._threads)

    async def __aenter__(self) -> AsyncClient:
        self._threads.pool().set_closed(False)
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    async def close(self) -> None:
        """See Client.close. Threads end too, as soon as their calls have ended. Watches and held locks remain."""
        self._waits.abandon_all()
        self._threads.close()
        await self._threads.finish(self._blocking.close)

    def with_prefix(self, prefix: Data) -> AsyncClient:
        """See Client.with_prefix. Both clients share their threads and connections, so close of either closes both."""
        confined = copy.copy(self)
        confined._blocking = self._blocking.with_prefix(prefix)
        return confined

    # Keys

    async def get(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> Optional[Item]:
        """See Client.get."""
        return await self._threads.request(lambda left: self._blocking.get(key, stale=stale, timeout=left), timeout)

    async def exists(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> bool:
        """See Client.exists."""
        return await self._threads.request(lambda left: self._blocking.exists(key, stale=stale, timeout=left), timeout)

    async def get_many(self, keys: Iterable[Data], *, timeout: Optional[Seconds] = None) -> List[Optional[Item]]:
        """See Client.get_many."""
        names = _key_list(keys)  # a generator of the program must run on the event loop
        return await self._threads.request(lambda left: self._blocking.get_many(names, timeout=left), timeout)

    async def put_many(
        self, values: Mapping[Any, Data], *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> List[Written]:
        """See Client.put_many."""
        put = functools.partial(self._blocking.put_many, values, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type)
        return await self._threads.request(lambda left: put(timeout=left), timeout)

    async def put(
        self, key: Data, value: Data, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, if_version: _Omissible[int] = OMITTED, if_absent: bool = False,
        if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """See Client.put."""
        put = functools.partial(
            self._blocking.put, key, value, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type, if_version=if_version,
            if_absent=if_absent, if_exists=if_exists, idempotency_key=idempotency_key,
        )
        return await self._threads.request(lambda left: put(timeout=left), timeout)

    async def put_json(
        self, key: Data, value: Any, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False, if_version: _Omissible[int] = OMITTED,
        if_absent: bool = False, if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """See Client.put_json."""
        put = functools.partial(
            self._blocking.put_json, key, _json_copy(value, "value"), ttl=ttl, keep_ttl=keep_ttl, if_version=if_version,
            if_absent=if_absent, if_exists=if_exists, idempotency_key=idempotency_key,
        )  # Other tasks may change the value while a thread encodes it, so the thread gets a copy.
        return await self._threads.request(lambda left: put(timeout=left), timeout)

    async def delete(
        self, key: Data, *, if_version: _Omissible[int] = OMITTED, if_exists: bool = False,
        idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """See Client.delete."""
        delete = functools.partial(self._blocking.delete, key, if_version=if_version, if_exists=if_exists, idempotency_key=idempotency_key)
        return await self._threads.request(lambda left: delete(timeout=left), timeout)

    async def delete_prefix(self, prefix: Data, *, timeout: Optional[Seconds] = None) -> int:
        """See Client.delete_prefix. Canceling the task stops it after the batch that is under way."""
        return await self._threads.request(lambda left: self._blocking.delete_prefix(prefix, timeout=left), timeout)

    async def touch(
        self, key: Data, ttl: Optional[Seconds] = None, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> bool:
        """See Client.touch."""
        touch = functools.partial(self._blocking.touch, key, ttl, idempotency_key=idempotency_key)
        return await self._threads.request(lambda left: touch(timeout=left), timeout)

    async def add(
        self, key: Data, by: int = 1, *, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
        ttl: Optional[Seconds] = None, field: _Omissible[str] = OMITTED, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> int:
        """See Client.add."""
        add = functools.partial(self._blocking.add, key, by, min=min, max=max, ttl=ttl, field=field, idempotency_key=idempotency_key)
        return await self._threads.request(lambda left: add(timeout=left), timeout)

    async def patch(
        self, key: Data, patch: Document, *, if_version: _Omissible[int] = OMITTED, idempotency_key: Optional[str] = None,
        version_only: bool = False, timeout: Optional[Seconds] = None,
    ) -> Item:
        """See Client.patch."""
        change = functools.partial(
            self._blocking.patch, key, patch, if_version=if_version, idempotency_key=idempotency_key, version_only=version_only,
        )
        return await self._threads.request(lambda left: change(timeout=left), timeout)

    async def append(
        self, key: Data, value: Union[Data, Document], *, ttl: Optional[Seconds] = None, content_type: Optional[str] = None,
        include: Optional[Mapping[str, Data]] = None, stamp: Optional[str] = None, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Position:
        """See Client.append."""
        append = functools.partial(
            self._blocking.append, key, value, ttl=ttl, content_type=content_type, include=include, stamp=stamp,
            idempotency_key=idempotency_key,
        )
        return await self._threads.request(lambda left: append(timeout=left), timeout)

    def put_ephemeral(self, key: Data, value: Data, *, ttl: Seconds = 30.0, timeout: Optional[Seconds] = None) -> _Opening[AsyncEphemeral]:
        """See Client.put_ephemeral. Use the result in async with, or await it."""
        create = functools.partial(self._blocking.put_ephemeral, key, value, ttl=ttl, timeout=timeout)
        return _Opening(_create_ephemeral(self._threads, create))

    async def list(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", limit: Optional[int] = None, keys_only: bool = False,
        reverse: bool = False, snapshot: bool = False, delimiter: Data = "", where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        timeout: Optional[Seconds] = None,
    ) -> AsyncGenerator[Item, None]:
        """See Client.list, for async for."""
        listing = _Listing(self._blocking, prefix, start, end, limit, keys_only, reverse, snapshot, delimiter, where, on_misfits)
        while not listing.ended:
            items = await self._threads.request(listing.next_page, timeout)
            listing.misfits.warn(listing.ended)
            for item in items:
                yield item

    async def count(self, prefix: Data = "", *, timeout: Optional[Seconds] = None) -> int:
        """See Client.count."""
        return await self._threads.request(lambda left: self._blocking.count(prefix, timeout=left), timeout)

    # Indexes and totals

    async def create_index(
        self, name: str, prefix: Data, fields: Sequence[str], *, optional: Sequence[str] = (), all_keys: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> IndexStatus:
        """See Client.create_index. Canceling the task ends the wait, but not the build."""
        create = functools.partial(self._blocking.create_index, name, prefix, fields, optional=optional, all_keys=all_keys)
        return await self._threads.request(lambda left: create(timeout=None if timeout is None else left), timeout)

    async def drop_index(self, name: str, *, timeout: Optional[Seconds] = None) -> None:
        """See Client.drop_index."""
        await self._threads.request(lambda left: self._blocking.drop_index(name, timeout=left), timeout)

    async def indexes(self, *, timeout: Optional[Seconds] = None) -> List[IndexStatus]:
        """See Client.indexes."""
        return await self._threads.request(lambda left: self._blocking.indexes(timeout=left), timeout)

    async def query(
        self, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED, end: _Omissible[Operand] = OMITTED,
        misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None, reverse: bool = False,
        limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> AsyncGenerator[Item, None]:
        """See Client.query, for async for."""
        query = _Query(self._blocking, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        while not query.ended:
            items = await self._threads.request(query.next_page, timeout)
            query.misfits.warn(query.ended)
            for item in items:
                yield item

    async def query_page(
        self, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED, end: _Omissible[Operand] = OMITTED,
        misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None, reverse: bool = False,
        limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Tuple[List[Item], Optional[str]]:
        """See Client.query_page."""
        query = _Query(self._blocking, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        page = await self._threads.request(query.one_page, timeout)
        query.misfits.warn()
        return page

    def claim(self, index: str, *, equal: Sequence[Operand] = (), lease: Seconds = 30.0) -> AsyncGenerator[Item, None]:
        """See Client.claim, for async for. It needs no thread while it rests. If a canceled task has just claimed, the lease expires."""
        dispatcher = _Dispatcher(self._blocking, index, equal, lease)

        async def claims() -> AsyncGenerator[Item, None]:
            while not dispatcher.ended:
                item = await self._threads.request(dispatcher.attempt, None)
                dispatcher.misfits.warn()
                if item:
                    yield item
                elif not dispatcher.ended:
                    await asyncio.sleep(dispatcher.rest)

        return claims()

    async def totals(
        self, prefix: Data = "", *, start: Bound = OMITTED, end: Bound = OMITTED, index: _Omissible[str] = OMITTED,
        equal: Sequence[Operand] = (), where: Sequence[Filter] = (), group_by: Sequence[str] = (), of: Sequence[str] = (),
        on_misfits: OnMisfits = None, timeout: Optional[Seconds] = None,
    ) -> List[TotalsGroup]:
        """See Client.totals."""
        total = _Total(self._blocking, prefix, start, end, index, equal, where, group_by, of, on_misfits)
        groups = await self._threads.request(total.groups, total.limit(timeout))
        total.misfits.warn()
        return groups

    # Transactions

    def txn(self) -> AsyncTxn:
        """See Client.txn. Await the commit of the result."""
        return AsyncTxn(self._blocking.txn(), self._threads)

    @overload
    async def run_transaction(self, fn: Callable[[AsyncTx], Awaitable[T]], *, timeout: Optional[Seconds] = None) -> T: ...

    @overload
    async def run_transaction(self, fn: Callable[[AsyncTx], T], *, timeout: Optional[Seconds] = None) -> T: ...

    async def run_transaction(self, fn: Callable[[AsyncTx], Any], *, timeout: Optional[Seconds] = None) -> Any:
        """See Client.run_transaction. fn is an async def function, or a plain one that does not read. It runs in the caller's task.

        If the task is canceled while fn runs, nothing is written. If it is canceled during the commit, the outcome is unknown.
        """
        what = "the function of a transaction"
        _require_function(fn, what)
        return await _transact(self._blocking, self._threads, Call("txn", ""), functools.partial(_call_and_await, what, fn), timeout)

    async def update(
        self, key: Data, fn: Callable[[Optional[Item]], Union[Awaitable[Optional[Data]], Data, None]], *, timeout: Optional[Seconds] = None,
    ) -> None:
        """See Client.update. fn is an async def function or a plain one."""
        what = "the function of update"
        _require_function(fn, what)

        async def change(tx: AsyncTx) -> None:
            old = await tx.get(key)
            tx._blocking._replace(key, old, await _call_and_await(what, fn, old))

        await _transact(self._blocking, self._threads, Call("update", _text(_bytes(key, "key"))), change, timeout)

    async def update_all(
        self, prefix: Data, fn: Callable[[Item], Union[Awaitable[Optional[Document]], Document, None]], *, progress_key: Data,
        where: Sequence[Filter] = (), on_misfits: OnMisfits = None, change: str = "", dry_run: bool = False,
        on_progress: Optional[Callable[[UpdateAllStatus], object]] = None,
    ) -> UpdateAllStatus:
        """See Client.update_all. fn and on_progress are async def functions or plain ones, and run in the caller's task.

        Canceling the task stops it after the transaction that is under way. The same call then continues the change.
        """
        _require_function(fn, _UPDATE_FUNCTION)
        if on_progress is not None:
            _require_function(on_progress, "on_progress")
        updater = _Updater(self._blocking, prefix, progress_key, where, on_misfits, change, dry_run)
        with _reporting(self._blocking._hook, Call("update all", _text(_bytes(prefix, "prefix")))), _as_bulk():
            try:
                await self._threads.request(functools.partial(updater.start, on_progress is not None), None)
                while not updater.complete:
                    await asyncio.sleep(updater.rest())
                    for count, item in enumerate(await self._threads.request(updater.read, None), 1):
                        updater.add(item, await _call_and_await(_UPDATE_FUNCTION, fn, item))
                        if count % _MOST_UPDATED == 0:  # A plain function would keep the event loop for a whole page.
                            await asyncio.sleep(0)
                    if await self._threads.request(updater.write, None) and on_progress:
                        await _call_and_await("on_progress", on_progress, updater.estimate())
            finally:
                updater.runs.end()
                if updater.runs.reservation:
                    await self._threads.finish(updater.runs.release, briefly=True)
        updater.misfits.warn()
        return updater.status()

    # Locks and watches

    def lock(self, name: Data, *, ttl: Seconds = 30.0, wait: Optional[Seconds] = None, owner: Optional[str] = None) -> AsyncLock:
        """See Client.lock. Use the result in async with, or await its acquire."""
        return AsyncLock(self, name, ttl, wait, owner)

    def watch(
        self, prefix: Data = "", *, key: _Omissible[Data] = OMITTED, initial: bool = False, cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> _OpeningFeed[AsyncWatch, Event]:
        """See Client.watch. The watch begins when you use the result in async with or async for, or await it."""
        watch = functools.partial(self._blocking.watch, prefix, key=key, initial=initial, cursor=cursor, timeout=timeout)
        return _OpeningFeed(_open(self._threads, watch, AsyncWatch))

    # Journals

    def follow(
        self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None,
    ) -> _OpeningFeed[AsyncFollower, Entry]:
        """See Client.follow. The follower begins when you use the result in async with or async for, or await it."""
        return _OpeningFeed(_open(self._threads, functools.partial(self._blocking.follow, key, after, timeout=timeout), AsyncFollower))

    async def entries(
        self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None,
    ) -> AsyncGenerator[Entry, None]:
        """See Client.entries, for async for."""
        pages = _EntryPages(self._blocking, key, after)
        while not pages.ended:
            for entry in await self._threads.request(pages.next_page, timeout):
                yield entry

    async def seek(self, key: Data, stamp: str, since: Union[datetime, timedelta], *, timeout: Optional[Seconds] = None) -> Position:
        """See Client.seek."""
        return await self._threads.request(lambda left: self._blocking.seek(key, stamp, since, timeout=left), timeout)

    async def trim(
        self, key: Data, *, before: Optional[int] = None, keep: Optional[int] = None, older_than: Union[datetime, timedelta, None] = None,
        stamp: str = "", positions: Union[str, Iterable[str]] = (), no_consumers: bool = False, dry_run: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> TrimResult:
        """See Client.trim. Canceling the task stops it after the step that is under way."""
        trim = functools.partial(
            self._blocking.trim, key, before=before, keep=keep, older_than=older_than, stamp=stamp, positions=positions,
            no_consumers=no_consumers, dry_run=dry_run,
        )
        return await self._threads.request(lambda left: trim(timeout=left), timeout)

    async def delete_journal(
        self, key: Data, *, older_than: _Omissible[Union[datetime, timedelta]] = OMITTED, stamp: str = "",
        positions: Union[str, Iterable[str]] = (),
        no_consumers: bool = False, dry_run: bool = False, timeout: Optional[Seconds] = None,
    ) -> DeleteJournalResult:
        """See Client.delete_journal. Canceling the task stops it after the step that is under way."""
        delete = functools.partial(
            self._blocking.delete_journal, key, older_than=older_than, stamp=stamp, positions=positions, no_consumers=no_consumers,
            dry_run=dry_run,
        )
        return await self._threads.request(lambda left: delete(timeout=left), timeout)

    async def consume(
        self, *, journals: str, positions: str, handle: Callable[[AsyncTx, GroupEntry], object],
        stop: Union[asyncio.Event, threading.Event, None] = None, on_problem: Optional[Callable[[JournalProblem], object]] = None,
        effects: Union[Data, Iterable[Data], None] = None, from_first_left: bool = False, from_now: bool = False,
        concurrency: Optional[int] = None, takeover: Seconds = 15.0, timeout: Optional[Seconds] = None, max_lag: Optional[Seconds] = None,
    ) -> None:
        """See Client.consume. handle and on_problem are async def functions or plain ones. Each call of them is a task on the event loop.

        Setting stop lets running calls of handle finish. Canceling the task cancels those calls, and they commit nothing. In both cases the
        worker leaves its group. If timeout is given, a call of handle that exceeds it is canceled too.
        """
        _require_function(handle, "handle")
        if on_problem is not None:
            _require_function(on_problem, "on_problem")
        calls = _LoopCalls()
        handle_on_loop = functools.partial(calls.handle, handle, self._threads, timeout)
        report = functools.partial(calls.report, on_problem) if on_problem else None
        worker = _Worker(
            self._blocking, journals, positions, handle_on_loop, report, effects, from_first_left, from_now, concurrency, takeover, timeout,
            max_lag,
        )
        await _work(worker, self._threads, calls, stop)

    async def groups(self, *, timeout: Optional[Seconds] = None) -> List[ConsumerGroup]:
        """See Client.groups."""
        return await self._threads.request(lambda left: self._blocking.groups(timeout=left), timeout)
