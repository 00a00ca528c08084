"""The results that the client returns."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from typing import Any, ClassVar, Mapping, Optional, Sequence, Tuple

from ._encoding import Data, _MAX_INT, _bytes
from ._errors import InvalidRequestError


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
