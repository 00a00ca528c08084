"""The queue of the journals that a worker of a consumer group must look at."""

from __future__ import annotations

import collections
import contextlib
import heapq
import itertools
import math
import random
import threading
import time
from dataclasses import dataclass
from typing import Callable, Counter, Deque, Dict, Iterable, List, Literal, Optional, Set, Tuple

from ._batches import _get_each
from ._encoding import _all, _bytes, _entry_key
from ._errors import Error
from ._follower import _ROUND_ENTRIES
from ._group import _DEFINITION, _Definition, _Group, _Status
from ._values import Entry, Item, Position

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
