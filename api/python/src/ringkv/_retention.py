"""Trims and deletes journals, and keeps the entries that consumer groups still need."""

from __future__ import annotations

import contextlib
import itertools
from datetime import datetime, timedelta, timezone
from typing import Iterable, List, Optional, Sequence, Union

from ._encoding import Data, Seconds, _bytes, _entry_key, _entry_number, _text
from ._errors import ConditionFailedError, Error, InvalidRequestError
from ._group import _Group, _GroupClient, _Status, _folder
from ._journal import _Journal, _point_in_time
from ._journal_errors import JournalChangedError
from ._txn import Txn
from ._values import DeleteJournalResult, Entry, Item, Position, TrimResult, _version

_TRIM_STEP = 256  # entries that one transaction of trim deletes


class _Retention(_Journal):
    """One call of Client.trim or Client.delete_journal."""

    def __init__(
        self, client: _GroupClient, op: str, key: Data, older_than: Union[datetime, timedelta, None], stamp: str,
        positions: Union[str, Iterable[str]], no_consumers: bool, dry_run: bool, timeout: Optional[Seconds],
    ) -> None:
        super().__init__(client, op, key, timeout)
        folder, slash, self._name = _text(self.key).rpartition("/")
        named = [positions] if isinstance(positions, (str, bytes)) else positions
        self._groups = [_Group(client, folder + slash, _folder("positions", group), timeout) for group in named]
        if (older_than is None) == bool(stamp):
            raise InvalidRequestError(f"{self.op}: older_than and stamp need each other: stamp names the member with an entry's time")
        if bool(no_consumers) == bool(self._groups):
            raise InvalidRequestError(f"{self.op}: pass either the positions of all groups that consume it, or no_consumers=True")
        self._since, self._member, self._dry_run = None if older_than is None else _point_in_time(older_than), stamp, dry_run
        self._unchanged = Txn(client)  # has the conditions of each step: the journal is still the one that was seen
        self._deleted = 0  # entries
        self._unreadable: Optional[Error] = None  # about the stamp of the first entry that is not old
        self._future: Optional[datetime] = None  # that stamp, if it lies in the future

    def trim(self, before: Optional[int], keep: Optional[int]) -> TrimResult:
        """Positions need no condition, because workers only advance them."""
        for group in self._groups:
            group.check_folder()
        while True:
            counter = self._client.get(self.key, timeout=self._timeout)
            last = self.count(counter)
            if counter is None or counter.text != str(last):  # nodes take "007" for no number, so no step could commit
                raise InvalidRequestError(f"{self.op}: the journal does not exist: pass the key of its counter, such as ledger/{{7}}")
            self._unchanged = Txn(self._client).if_number(self.key, min=last)
            needed, held_by = max(last, 1), None  # the first entry that a group needs
            for group in self._groups:
                if (first := max(self._status(group).handled, 1)) < needed:
                    needed, held_by = first, group.positions
            wanted = last - keep + 1 if keep else min(before or self._first_recent(needed) or last, last)
            first = max(min(wanted, needed), 1)
            with contextlib.suppress(ConditionFailedError):  # another trim may have deleted the entry at an earlier position
                self._delete_below(first)
                if self._unreadable:
                    raise self._unreadable
                return TrimResult(self._deleted, first, held_by if needed < wanted else None, self._future)

    def delete(self) -> DeleteJournalResult:
        """Its steps require the versions of the counter and of the positions, so it never plans again."""
        for group in self._groups:
            group.check_folder()
        counter = self._client.get(self.key, timeout=self._timeout)
        self._unchanged.if_version(self.key, _version(counter))
        try:
            return self._delete_if_ended(counter, self.count(counter))
        except (ConditionFailedError, InvalidRequestError, JournalChangedError) as e:
            now = self._client.get(self.key, timeout=self._timeout)  # an append or another delete explains any refusal
            if _version(now) == _version(counter) and not isinstance(e, ConditionFailedError):
                raise
            return DeleteJournalResult(False, self._deleted, active=now is not None)

    def _delete_if_ended(self, counter: Optional[Item], last: int) -> DeleteJournalResult:
        others: List[Data] = [self.key] if counter else []
        had_entry = False  # from_first_left and "journal resume" give a balance a position too, but none with a version
        for group in self._groups:
            status = self._status(group) if counter else self._valid_status(group)
            if counter and (not status.position or status.handled < last):
                return DeleteJournalResult(False, 0, held_by=group.positions)
            if status.position and (counter or not self._since):  # retention must not take positions that wait for a restore
                self._unchanged.if_version(group.positions + self._name, _version(status.stored_position))
                others += group.keys(self._name)[1:]
                had_entry = had_entry or bool(status.handled and status.position.version)
        keys = self._client.list(self.key + b"/", end=self.key + b"/:", keys_only=True, reverse=True, timeout=self._timeout)
        highest = next(filter(None, (_entry_number(self.key, _bytes(item.key, "key")) for item in keys)), 0)
        if highest > last:
            raise InvalidRequestError(f"{self.op}: the counter is absent or behind entry {highest}: set it to that number first")
        if counter and not highest and not had_entry:
            raise InvalidRequestError(f"{self.op}: the key has no entries, so it may be a balance: if it is a counter, delete it as an ordinary key")
        if counter and self._since and not 0 < highest == last:
            raise InvalidRequestError(f"{self.op}: the last entry is gone, so the age of the journal is unknown: delete it without older_than")
        if counter and (recent := self._first_recent(last)):
            if self._unreadable:
                raise self._unreadable
            return DeleteJournalResult(False, 0, active=True, future_entry=recent if self._future else 0, future_stamp=self._future)
        if others:
            self._delete_below(last)
            self._delete_step([_entry_key(self.key, last)] if 0 < highest == last else [], others)
        return DeleteJournalResult(bool(others), self._deleted)

    def _valid_status(self, group: _Group) -> _Status:
        status = group.status(self._name)
        if status.problem and status.problem.kind == "invalid" and status.problem.error:
            raise status.problem.error
        return status

    def _status(self, group: _Group) -> _Status:
        """Returns the journal's status in a group. It checks the entry at the position, and requires its version from now on."""
        status = self._valid_status(group)
        position, how = status.position or Position.START, ""
        if status.problem and status.problem.kind == "changed":
            how = status.problem.reason
        elif position.number:
            key = _entry_key(self.key, position.number)
            entry = self._client.get(key, timeout=self._timeout)
            how = f"the entry has the version {entry.version}" if entry and position.version not in (0, entry.version) else ""
            self._unchanged.if_version(key, _version(entry))
        if how:
            error = JournalChangedError(
                f"{self.op}: the journal no longer has the position {position} of group {group.positions!r}: {how}. "
                'First run "ringkv journal resume"'
            )
            error.position = position
            raise error
        return status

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
                self._unchanged.if_version(item.key, item.version)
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
            self._delete_step(step, [])

    def _delete_step(self, entries: Sequence[Data], others: Sequence[Data]) -> None:
        txn = Txn(self._client)
        txn._if = self._unchanged._if
        for key in (*entries, *others):
            txn.delete(key)
        if not self._dry_run:
            txn._run(self.op, None, self._timeout)
        self._deleted += len(entries)
