"""The keys that a consumer group stores, and the status of a journal in a group."""

from __future__ import annotations

import base64
import contextlib
import heapq
import itertools
import os
import re
from dataclasses import dataclass
from typing import Any, Callable, Dict, Iterable, Iterator, List, Optional, Protocol, Sequence, Tuple

from ._batches import _BatchClient
from ._encoding import Data, Seconds, _MAX_INT, _bytes, _entry_key, _entry_number, _from_json, _full, _has_tag, _quoted, _text
from ._errors import ConflictError, CursorTooOldError, InvalidRequestError, OutcomeUnknownError, UnavailableError
from ._journal import _COUNTER_TYPE, _GROUP_TYPE, _Journal, _POSITION_TYPE
from ._journal_errors import JournalChangedError
from ._protocols import _Requester
from ._request import _Request
from ._txn import Ops, Txn
from ._values import ConsumerGroup, Item, JournalProblem, Position, _version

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
