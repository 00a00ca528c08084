"""Creates a consumer group, adopts one of 0.9.0, and keeps a worker's effects in the definition."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import itertools
import json
import threading
import uuid
from typing import Any, Callable, Deque, Dict, Iterable, Iterator, List, Optional, Protocol, Sequence, Union

from ._encoding import Data, Seconds, _bytes, _entry_key, _entry_number, _full, _quoted, _text, _utf8
from ._ephemeral import Ephemeral
from ._errors import AccessDeniedError, ConditionFailedError, Error, InvalidRequestError
from ._group import _CREATOR, _DEFINITION, _Definition, _ENDED, _Group, _GroupClient, _Row, _Status, _upgrade_pending
from ._group_queue import _MAX_DUE
from ._journal import _GROUP_TYPE, _Journal
from ._partitions import _ring_hash
from ._txn import _Op, _Range
from ._values import _version
from ._watch import Watch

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
