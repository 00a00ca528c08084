"""Stores JSON records in ringkv, with indexes that find them by their fields. Copy this file unchanged."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any, Callable, Dict, Iterable, List, NamedTuple, Optional, Sequence, Union
from urllib.parse import quote_plus

import ringkv

Record = Dict[str, Any]
Field = Union[str, int, datetime]


def key(index: str, *fields: Field) -> str:
    """Returns the start of an index key. Numbers and times sort by value, but text does not."""
    return "index/" + "".join(_encode(field) + "/" for field in (index, *fields))


def tag(id: str) -> str:
    """Returns the end of a record's keys, which keeps them in one partition."""
    return "{" + quote_plus(id) + "}"


def _encode(field: Field) -> str:
    if isinstance(field, str):
        return quote_plus(field)
    if isinstance(field, datetime) and field.utcoffset() is not None:
        return field.astimezone(timezone.utc).replace(tzinfo=None).isoformat(timespec="microseconds") + "Z"
    if isinstance(field, int) and not isinstance(field, bool) and -(2**63) <= field < 2**63:
        return f"{int(field >= 0)}{field % 2**63:019}"  # a digit for the sign, then the other 63 bits
    raise TypeError(f"cannot index {field!r}: pass a str, an int of 64 bits, or a datetime with a zone")


class Page(NamedTuple):
    """The result of Table.page. It may be short, or even empty."""

    records: List[Record]
    next: str  # until it is "", continue with it as start, or in reverse as end


@dataclass(frozen=True)
class Table:
    """One kind of record. The value of an index key is the key of its record, which is prefix + tag(id)."""

    prefix: str  # a folder that contains only these records, such as "parcels/"
    indexes: Sequence[str]  # the names of its indexes
    keys: Callable[[Record], Iterable[str]]  # a record's index keys: key(…) + tag(id), or key(…) alone in a unique index

    def get(self, tx: ringkv.Tx, id: str) -> Optional[Record]:
        """Returns a record, or None if there is none."""
        item = tx.get(self.prefix + tag(id))
        return item.json() if item else None

    def save(self, tx: ringkv.Tx, id: str, record: Record) -> None:
        """Stores a record with its index keys. A duplicate raises ringkv.ConditionFailedError, and writes nothing."""
        stored = json.loads(json.dumps(record, allow_nan=False, ensure_ascii=False).encode())  # as readers will see it
        self._replace_keys(tx, id, self._keys(stored))
        tx.put_json(self.prefix + tag(id), stored)

    def delete(self, tx: ringkv.Tx, id: str) -> None:
        """Deletes a record with its index keys. It succeeds even if there is none."""
        self._replace_keys(tx, id, [])
        tx.delete(self.prefix + tag(id))

    def page(self, kv: ringkv.Client, prefix: str, *, start: str = "", end: str = "", limit: int = 50, reverse: bool = False) -> Page:
        """Returns the records of the first index keys with a prefix, from start (inclusive) to end (exclusive)."""
        if limit < 1:
            raise ValueError(f"the limit of a page is {limit}: pass 1 or more")
        listed = list(kv.list(prefix, start=start, end=end, limit=limit, reverse=reverse))
        items = kv.get_many([entry.text for entry in listed])
        # A record may have changed since the listing.
        records = [item.json() for entry, item in zip(listed, items) if item and self._owns(entry) and entry.key in self._keys_of(item)]
        if len(listed) < limit:
            return Page(records, "")
        return Page(records, listed[-1].key if reverse else listed[-1].key + "\0")

    def fill(self, kv: ringkv.Client, index: str, *, check_only: bool = False) -> None:
        """Corrects an index while clients write. It raises ringkv.ConditionFailedError at a duplicate, or with check_only at any wrong key."""
        if index not in list(self.indexes):  # an outdated program would take all keys of a new index for stale
            raise ringkv.InvalidRequestError(f"this program has no index {index!r}, only {self.indexes!r}")

        def correct(owner: str, keys: List[str]) -> None:
            kv.run_transaction(lambda tx: _update(tx, owner, keys, self._keys_of(tx.get(owner)), check_only))

        def remove_if_stale(entry: ringkv.Item) -> None:
            if self._owns(entry):
                correct(entry.text, [entry.key])

        def add_missing(item: ringkv.Item) -> None:
            correct(item.key, [k for k in self._keys_of(item) if k.startswith(key(index))])

        with ThreadPoolExecutor(16) as threads:
            # Stale keys go first, because they would count as duplicates.
            for step, items in ((remove_if_stale, kv.list(key(index))), (add_missing, kv.list(self.prefix + "{"))):
                while batch := list(itertools.islice(items, 500)):
                    list(threads.map(step, batch))

    def _replace_keys(self, tx: ringkv.Tx, id: str, keys: List[str]) -> None:
        owner = self.prefix + tag(id)
        old = self._keys_of(tx.get(owner))
        _update(tx, owner, sorted(set(old) ^ set(keys)), keys, check_only=False)

    def _owns(self, entry: ringkv.Item) -> bool:
        return entry.text.startswith(self.prefix + "{")

    def _keys_of(self, item: Optional[ringkv.Item]) -> List[str]:
        return self._keys(item.json()) if item else []

    def _keys(self, record: Record) -> List[str]:
        keys = self.keys(record)
        if isinstance(keys, str):
            raise TypeError(f"the function for the keys of {self.prefix} has returned a single key: return a list")
        return list(keys)


def _update(tx: ringkv.Tx, owner: str, keys: List[str], wanted: List[str], check_only: bool) -> None:
    """Corrects keys for the record owner: it puts those that are in wanted, and deletes the others unless another record owns them."""
    owners = {k: item.text if item else None for k, item in zip(keys, tx.get_many(keys))}
    for k, found in owners.items():
        if k in wanted and found not in (None, owner):
            raise ringkv.ConditionFailedError(f"{owner} needs the unique key {k}, which belongs to {found}")
    for k, found in owners.items():
        if (k in wanted) == (found == owner):
            continue
        if check_only:
            raise ringkv.ConditionFailedError(f"{k} is {'missing' if k in wanted else 'stale'}: fill its index")
        if k in wanted:
            tx.put(k, owner)
        else:
            tx.delete(k)
