"""The keys that a consumer group stores, and the status of a journal in a group."""

from __future__ import annotations

import contextlib
import os
from typing import Iterable, List, Optional, Protocol, Tuple

from ._batches import _BatchClient
from ._encoding import Data, Seconds, _bytes, _entry_number, _full, _has_tag, _quoted, _text
from ._errors import ConditionFailedError, ConflictError, CursorTooOldError, InvalidRequestError, OutcomeUnknownError, UnavailableError
from ._journal import _Journal
from ._journal_errors import JournalChangedError
from ._txn import Txn
from ._values import Item, JournalProblem, Position

_FOLDER = "group/journals"  # the key below the positions of a group that has the path to its journals
_PROBLEMS, _LIVE = "problems/", "live/"  # folders below the positions of a group, as in the Go SDK
_WORKERS, _RESUMED = _LIVE + "workers/", _LIVE + "resumed/"

# A later request may succeed after these errors.
_PASSING = (UnavailableError, OutcomeUnknownError, ConflictError, CursorTooOldError)


def _folder(what: str, prefix: Data) -> str:
    folder = _text(_bytes(prefix, what))
    if not folder.endswith("/"):
        raise InvalidRequestError(f'{what} is {prefix!r:.80}: it must name a folder, and end with "/"')
    return folder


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
        status = _Status(self, name, *self.client.get_many(self.keys(name), timeout=self._timeout))
        if status.unstored:  # separate reads may show that after an append, or after a delete of the journal
            status = _Status(self, name, *self.client._snapshot(self.keys(name), self._timeout))
        return status

    def _path(self) -> bytes:
        """The path from the positions to the journals, such as "../../ledger/". It takes their full names, so all clients agree."""
        origin, target = (self.client._prefix + _bytes(folder, "folder") for folder in (self.positions, self.journals))
        shared = origin.rfind(b"/", 0, len(os.path.commonprefix([origin, target]))) + 1
        return b"../" * origin[shared:].count(b"/") + target[shared:]

    def check_folder(self) -> bool:
        """Returns whether the group has stored its folder of journals, and raises if that is another one."""
        stored = self.client.get(self.positions + _FOLDER, timeout=self._timeout)
        if stored is None or stored.value == self._path():
            return stored is not None
        prefix = _text(self.client._prefix)
        folder, path = prefix + self.positions, _text(stored.value)
        while path.startswith("../") and folder:
            folder, path = folder[: folder.rfind("/", 0, -1) + 1], path[3:]
        raise InvalidRequestError(
            f"the group {self.positions!r} consumes the journals in {(folder + path).removeprefix(prefix)!r}, not those in {self.journals!r}: "
            "correct the folder, or give it positions of its own. "
            f"If the stored folder is wrong, or the journals have moved, stop the workers and delete the key {self.positions + _FOLDER!r}"
        )

    def claim_folder(self) -> None:
        """Stores the folder. It first checks that the journals do not lie deeper, so that this mistake leaves nothing to delete."""
        stray = None
        for item in self.client.list(self.journals, start=self.journals + "\0", delimiter="/"):
            name = item.key[len(self.journals) :]
            if item.folded:
                stray = stray or self.examine_folder(name)[0]
            elif _has_tag(_full(self.client._prefix, item.key)):
                break
        else:
            if stray and stray.error:
                raise stray.error
        try:
            self.client.txn().if_absent(self.positions + _FOLDER).put(self.positions + _FOLDER, self._path()).commit()
        except ConditionFailedError:
            self.check_folder()

    def examine_folder(self, folder: str) -> Tuple[Optional[JournalProblem], bool]:
        """Returns the problem of a folder directly below the journals, and whether it contains entries.

        It has none if it is that of a journal, or is gone: a listing may have missed the counter of a first append, or precede a delete.
        """
        counter = self.client.get(self.journals + folder[:-1]) if folder != "/" else None
        if counter and _Status(self, folder[:-1], counter, None, None).is_journal():
            return None, False
        problem = None
        for item in self.client.list(self.journals + folder, keys_only=True):
            problem = problem or self.no_journal(folder)
            if self.is_entry(item.key):
                return problem, True
        return problem, False

    def is_entry(self, key: str) -> bool:
        """Whether a key has the form of an entry of any journal."""
        raw = _full(self.client._prefix, key)
        journal = raw.rpartition(b"/")[0]
        return _entry_number(journal, raw) > 0 and _has_tag(journal)

    def no_journal(self, folder: str) -> JournalProblem:
        error = InvalidRequestError(
            f"{_quoted('the folder', self.journals + folder)} contains keys that belong to no journal directly below "
            f"{self.journals!r:.80}. If journals lie one folder deeper, name that folder as their prefix. "
            "The name of a journal must not contain a slash. If a counter was deleted, restore it"
        )
        return JournalProblem(folder, "invalid", str(error), error)


class _Status:
    """A journal's counter, and what a group has stored about it, as they were read or written."""

    def __init__(self, group: _Group, name: str, counter: Optional[Item], position: Optional[Item], problem: Optional[Item]) -> None:
        self.counter, self.stored_position, self.stored_problem = counter, position, problem  # the problem may be of an earlier position
        self.last = self.handled = 0  # the numbers of the counter and of the position
        self.position: Optional[Position] = None
        self.problem: Optional[JournalProblem] = None
        self.restarted = False  # the counter has been seen below the position
        self.folder_stored = False  # _FOLDER has existed after these were read
        self.unstored = False  # problem is such a counter, or an absent one, and no worker has stored that yet
        try:
            self.last = _Journal(group.client, "consume", group.journals + name, None).count(counter)
            if position:
                self._decode(name, group.positions + name, position)
        except InvalidRequestError as e:
            self.problem = JournalProblem(name, "invalid", str(e), e)
            return
        self.note_counter(name, self.last, counter is not None)

    def note_counter(self, name: str, counter: int, exists: bool) -> None:
        """Stops the journal if a counter is below the position. An absent one may still be restored with all its entries."""
        known = self.problem
        if counter < self.handled and (not known or known.kind == "failing" or known.stopped and exists and not self.restarted):
            how = f"the counter is at {counter}, below the position {self.position}: a restore or a writer has reset it"
            error = JournalChangedError(how)
            error.position = self.position or Position.START
            self.problem = JournalProblem(name, "changed", how, error)
            self.restarted = exists
            self.unstored = True

    def _decode(self, name: str, key: str, position: Item) -> None:
        try:
            self.position = Position.parse(position.value)
        except InvalidRequestError as e:
            raise InvalidRequestError(f"{_quoted('the key', key)} has an invalid {e}") from None
        self.handled = self.position.number
        with contextlib.suppress(ValueError, LookupError, TypeError):
            if self.stored_problem and (stored := self.stored_problem.json())["position"] == position.text:
                self.problem, self.restarted = JournalProblem(name, stored["kind"], stored["reason"]), bool(stored.get("restarted"))

    def is_journal(self) -> bool:
        """Whether the name is that of a journal, or was one when the group stored its position."""
        return not self.problem or self.problem.kind != "invalid" or self.stored_position is not None
