"""Creates a consumer group, adopts one of 0.9.0, and keeps a worker's effects in the definition."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import itertools
import json
import threading
import uuid
from typing import Any, Callable, Deque, Dict, Iterable, Iterator, List, Optional, Sequence, Union

from ._encoding import Data, _bytes, _full, _quoted, _text, _utf8
from ._errors import AccessDeniedError, ConditionFailedError, InvalidRequestError
from ._group import _DEFINITION, _Definition, _ENDED, _Group, _Row, _Status, _WORKERS, _upgrade_pending
from ._journal import _GROUP_TYPE, _Journal
from ._partitions import _ring_hash
from ._txn import _Op, _Range
from ._values import _version

_PLACED = 250  # journals in one transaction. Each takes up to four of its 1,024 conditions and operations
_SORTED = 32_000  # journals that are sorted by partition at a time. Two such sets are in memory
_PLACERS = 8  # transactions that run at a time


class _GroupStart:
    """What a worker asks of its group, and the steps that bring the definition there. Any worker may repeat or continue each step."""

    def __init__(self, group: _Group, effects: Union[Data, Iterable[Data], None], from_first_left: bool, from_now: bool) -> None:
        self._group, self._client, self._key = group, group.client, group.positions + _DEFINITION
        self._op = _quoted("consume", group.journals)
        if from_first_left and from_now:
            raise InvalidRequestError(f"{self._op}: from_first_left and from_now exclude each other")
        self._from = "now" if from_now else "oldest" if from_first_left else "first"
        self._effects: Optional[List[str]] = None  # as paths
        if effects is not None:
            prefixes = [effects] if isinstance(effects, (str, bytes)) else effects
            self._effects = list(dict.fromkeys(self._effect_path(_text(_bytes(prefix, "a prefix in effects"))) for prefix in prefixes))
        self._id = ""  # of the group, once it has been found

    def _effect_path(self, prefix: str) -> str:
        if not prefix:
            raise InvalidRequestError(f'{self._op}: a prefix in effects is empty: pass one such as "sum/", or [] if handle writes nothing')
        if prefix.startswith(self._group.positions):
            raise InvalidRequestError(f"{self._op}: the effects {prefix!r:.80} lie below the positions: keep them in separate folders")
        return _utf8(self._group.path_to(prefix), "the path from the positions to the effects")

    def settle(self, rows: Callable[[], Iterator[_Row]], stopped: Callable[[], bool]) -> Optional[_Definition]:
        """Returns the definition once a worker has nothing more to do for it; None if it has stopped first."""
        while not stopped():
            definition = self._group.definition()
            if self._id and not self.is_own(definition):
                raise InvalidRequestError(f"{self._op}: the group {self._group.positions!r} was deleted")
            self._id = definition.members["id"] if definition else ""
            with contextlib.suppress(ConditionFailedError):  # another worker or an operator has changed the definition
                if not definition or not self._id:
                    self._begin(definition)
                elif definition.members["state"] == "starting":
                    self._finish(definition, rows(), stopped)
                elif definition.active and not self.admits(definition):
                    self._write(definition.version, {**definition.members, "effects": self._all_effects(definition)})
                else:
                    return definition
        return None

    def is_own(self, definition: Optional[_Definition]) -> bool:
        return definition is not None and definition.members["id"] == self._id

    def admits(self, definition: Optional[_Definition]) -> bool:
        """Whether the worker may handle entries: a rollback must know all its effects."""
        if not definition or not definition.active or not self.is_own(definition):
            return False
        return self._effects is None or self._all_effects(definition) == definition.members.get("effects")

    def _all_effects(self, definition: _Definition) -> List[str]:
        known = definition.members.get("effects") or []
        return known + [path for path in self._effects or () if path not in known]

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

    # The first step

    def _begin(self, old: Optional[_Definition]) -> None:
        """Writes the definition of a new group, or replaces that of 0.9.0."""
        group = self._group
        path = _utf8(group.path_to(group.journals), "the path from the positions to the journals")
        if not old and (refusal := self._refusal()):
            if group.definition():  # another worker has created the group meanwhile, and has written those keys
                return
            raise refusal
        members: Dict[str, Any] = {"id": uuid.uuid4().hex, "journals": path, "state": "starting", "from": "first" if old else self._from}
        if self._effects is not None:
            members["effects"] = self._effects
        self._write(old.version if old else 0, members)
        if old:  # Workers of 0.9.0 scan when a member leaves. They then find a definition that is not theirs, and exit.
            member = group.positions + _WORKERS + uuid.uuid4().hex
            self._client.txn().put(member, "", ttl=1).commit()
            self._client.txn().delete(member).commit()

    def _refusal(self) -> Optional[InvalidRequestError]:
        """Says why a worker must not create the group: its journals lie deeper, or it would repeat the effects of an earlier group."""
        group, stray = self._group, None
        for item in self._client.list(group.journals, start=group.journals + "\0", delimiter="/", keys_only=True):
            name = item.key[len(group.journals) :]
            if group.may_be_journal(name):
                used = next(filter(self._has_keys, [group.positions, *self._effect_prefixes()]), None)
                return None if used is None else InvalidRequestError(
                    f'the group {group.positions!r} does not exist, but {used!r} has keys: check positions, or run "ringkv group create"'
                )
            if item.folded and not stray:
                stray = group.examine_folder(name)[0]
        return InvalidRequestError(stray.reason) if stray else None

    def _effect_prefixes(self) -> List[str]:
        return [_text(self._group.follow(path).removeprefix(self._client._prefix)) for path in self._effects or ()]

    def _has_keys(self, prefix: str) -> bool:
        """Whether there are positions, or effects with this prefix."""
        positions = self._group.positions
        if prefix == positions:
            found = self._client.list(prefix, start=prefix + "\0", delimiter="/", keys_only=True)
            return any(self._group.may_be_journal(item.key[len(prefix) :]) for item in found)
        with contextlib.suppress(AccessDeniedError):  # a handler that only writes needs no permission to read
            return any(not item.key.startswith(positions) for item in self._client.list(prefix, keys_only=True))
        return False

    def _write(self, version: int, members: Dict[str, Any]) -> None:
        txn = self._client.txn().if_version(self._key, version).put(self._key, json.dumps(members), content_type=_GROUP_TYPE)
        if members["state"] == "starting":  # an add to an absent key would leave it unprotected
            ended = self._group.positions + _ENDED
            tally = self._client.get(ended)
            txn.if_version(ended, _version(tally)).put(ended, tally.value if tally else "0", content_type=_GROUP_TYPE)
        txn._managed = True
        try:
            txn._run(self._op, None, None)
        except InvalidRequestError as e:
            if e._where == "/managed":
                raise _upgrade_pending(self._op) from None
            raise

    # The positions

    def _finish(self, definition: _Definition, rows: Iterator[_Row], stopped: Callable[[], bool]) -> None:
        """Writes a position in every journal, and makes the group active. Threads write one set of journals while it lists the next."""
        batches: Deque[List[_Status]] = collections.deque()
        errors: List[BaseException] = []
        threads: List[threading.Thread] = []

        def place() -> None:
            try:
                while not errors and not stopped():
                    try:
                        batch = batches.popleft()
                    except IndexError:
                        return
                    self._place(definition, batch)
            except BaseException as e:
                errors.append(e)

        running = itertools.takewhile(lambda _: not errors and not stopped(), rows)
        unplaced = filter(self._is_unplaced, (_Status(self._group, *row) for row in running if self._group.may_be_journal(row[0])))
        while True:
            statuses = list(itertools.islice(unplaced, _SORTED))
            while threads:
                threads.pop().join()
            if not statuses:
                break
            statuses.sort(key=lambda status: _ring_hash(_full(self._client._prefix, self._group.positions + status.name)))
            batches.extend(statuses[i : i + _PLACED] for i in range(0, len(statuses), _PLACED))
            for _ in range(min(len(batches), _PLACERS)):
                threads.append(threading.Thread(target=contextvars.copy_context().run, args=(place,), name="ringkv consume", daemon=True))
                threads[-1].start()
        if errors:
            raise errors[0]
        if not stopped():
            members = {name: value for name, value in definition.members.items() if name != "from"}
            self._write(definition.version, {**members, "state": "active"})

    def _is_unplaced(self, status: _Status) -> bool:
        """Whether a journal may need a position, or has one of 0.9.0. Turns report the others that are invalid."""
        if len(_full(self._client._prefix, self._group.keys(status.name)[2])) > 1024:
            return False
        if status.problem and status.problem.kind == "invalid":
            return status.unmarked
        if status.stored_position:
            return status.old is not None and bool(status.counter or status.handled)
        return status.counter is not None

    def _place(self, definition: _Definition, statuses: List[_Status]) -> None:
        """Writes the positions of some journals in one transaction. If one has changed since it was listed, it reads all again."""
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
                if any(failure.key == self._key for failure in e.failed):
                    raise
            found = iter(self._client.get_many(key for status in statuses for key in group.keys(status.name)))
            statuses = [_Status(group, status.name, *itertools.islice(found, 3)) for status in statuses]

    def _beginnings(self, definition: _Definition, statuses: Sequence[_Status]) -> List[str]:
        """The first position in each journal; "" for an unmarked number without entries, which may be a balance."""
        begin = definition.members.get("from", "first")
        probed = [status for status in statuses if status.unmarked or begin == "oldest"]
        versions = self._group.entry_versions([(status.name, 1) for status in probed])
        oldest = {status.name: 1 if version else self._oldest(status) for status, version in zip(probed, versions)}
        positions = []
        for status in statuses:
            first = oldest.get(status.name, 1)
            number = {"now": status.last, "oldest": first - 1 if first else status.last}.get(begin, 0)
            positions.append("" if status.unmarked and not first else f"{number}@{status.id}")
        return positions

    def _oldest(self, status: _Status) -> int:
        """The number of the first entry that is left; 0 if there is none."""
        entry = _Journal(self._client, "consume", self._group.journals + status.name, None).first(1, status.last)
        return entry.number if entry else 0
