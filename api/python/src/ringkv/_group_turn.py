"""One turn of a worker at one journal: it reads entries, calls handle, and commits."""

from __future__ import annotations

import contextlib
import functools
import inspect
import json
import math
import threading
import time
from typing import Callable, List, Optional, Protocol, Tuple

from ._encoding import Seconds, T
from ._errors import ConditionFailedError, Error, InvalidRequestError
from ._follower import Follower, _ROUND_ENTRIES
from ._functions import _refuse_coroutine
from ._group import _Definition, _Group, _GroupClient, _PASSING, _Status, _if_same_journal
from ._group_queue import _Due, _DueJournals, _SHARED, _SHARED_TIME, _SharedRead, _TurnResult
from ._group_start import _GroupStart
from ._hook import _within
from ._journal_errors import JournalChangedError, TrimmedError
from ._tx import Tx
from ._txn import Ops
from ._values import Entry, GroupEntry, JournalProblem, _version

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
