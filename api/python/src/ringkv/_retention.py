"""Trims and deletes journals, and keeps the entries that consumer groups still need."""

from __future__ import annotations

import itertools
from datetime import datetime, timedelta, timezone
from typing import Dict, Iterable, Optional, Sequence, Union

from ._encoding import Data, Seconds, _bytes, _entry_key, _entry_number, _text
from ._errors import AccessDeniedError, ConditionFailedError, Error, InvalidRequestError
from ._group import _DEFINITION, _ENDED, _Group, _GroupClient, _PROBLEMS, _Status, _folder, _if_same_journal, _journal_id, _list_groups
from ._journal import _Journal, _point_in_time
from ._journal_errors import JournalChangedError
from ._txn import Txn
from ._values import ConsumerGroup, DeleteJournalResult, Entry, Item, Position, TrimResult, _version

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
