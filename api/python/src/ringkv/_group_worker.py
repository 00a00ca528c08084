"""A worker of a consumer group: its membership, its reports, and how it finds journals with new entries."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import logging
import math
import random
import re
import threading
import time
import urllib.parse
import uuid
from typing import Any, Callable, Dict, Iterable, Iterator, List, Optional, Protocol, Set, Tuple, Union

from ._deadlines import _GLANCE, _Interruption, _PARTING, _SILENCE, _interruption
from ._encoding import Data, Seconds, _HOLDER, _bytes, _entry_number, _full, _has_tag, _integers, _path, _quoted, _seconds, _ttl
from ._errors import Error, InvalidRequestError, UnavailableError
from ._follower import _POLL
from ._functions import _refuse_coroutine, _require_plain
from ._group import _CREATOR, _GROUPS, _Group, _LIVE, _PASSING, _RESUMED, _Row, _WORKERS, _folder, _journal_id
from ._group_queue import _CURRENT, _DueJournals, _MOST_SHARING, _PHASES, _SCANNING, _ScanRequest, _TurnResult
from ._group_start import _GroupStart, _StartClient
from ._group_turn import _JournalTurn, _STALL, _TurnClient
from ._hook import _background, _within
from ._journal import _POSITION_TYPE
from ._partitions import _ring_hash
from ._request import _Request
from ._tx import Tx
from ._values import Event, GroupEntry, JournalProblem
from ._watch import Watch, _INITIAL

_SCAN = 600.0  # the longest time for which a worker of a consumer group relies on its watch
_MOST_FOUND, _SORTING = 16_000, 0.5  # a scan sorts up to so many journals at a time, which it has found within so many seconds
_SPARE = 64  # turns with a slow call or in a commit that do not count towards the default concurrency
_REPORT = 3.0  # the longest time between two reports of a group, and between two reads of its definition
_MAX_LAG = 300.0  # the default, unless a takeover may take longer


def _score(worker: str, name: str) -> bytes:
    """Is highest for the worker that owns a journal (rendezvous hashing). The Go SDK computes the same."""
    return hashlib.sha256(_bytes(f"{worker}/{name}", "name")).digest()


class _Pacer:
    """Makes a write due at each interval, and when the view or the phase changes. So a deploy raises no warning."""

    def __init__(self, interval: float) -> None:
        self._interval, self._last, self._said = interval, -math.inf, ""

    def due(self, says: str) -> bool:
        if says == self._said and time.monotonic() < self._last + self._interval - _GLANCE:
            return False
        self._last, self._said = time.monotonic(), says
        return True


class _WorkerClient(_TurnClient, _StartClient, Protocol):
    _name: str
    _workers: Set[_Worker]  # Closing the client ends these workers.


class _Worker:
    """One call of Client.consume. Its correctness rests on counters and positions alone.

    Watches, members and the queue only decide when it looks at which journal. It always counts itself as a member, even if its key has
    expired: two workers at one journal cost only time.
    """

    def __init__(
        self, client: _WorkerClient, journals: str, positions: str, handle: Callable[[Tx, GroupEntry], object],
        on_problem: Optional[Callable[[JournalProblem], object]], effects: Union[Data, Iterable[Data], None], from_first_left: bool,
        from_now: bool, concurrency: Optional[int], takeover: Seconds, timeout: Optional[Seconds], max_lag: Optional[Seconds],
    ) -> None:
        self.journals, self.positions = _folder("journals", journals), _folder("positions", positions)
        self.op = _quoted("consume", journals)
        if self.journals.startswith(self.positions) or self.positions.startswith(self.journals):
            raise InvalidRequestError(
                f'{self.op}: it overlaps the positions {positions!r:.80}: keep them in separate folders, such as "ledger/" and "points/at/"'
            )
        self._on_problem = on_problem or self._log
        _require_plain(handle, f"{self.op}: handle")
        _require_plain(self._on_problem, f"{self.op}: on_problem")
        if _integers(concurrency=concurrency).get("concurrency", 1) < 1 or not 1 <= _seconds(takeover) <= 86400:
            raise InvalidRequestError(f"{self.op}: concurrency must be at least 1, and takeover from 1 s to a day")
        if max_lag is not None and not _seconds(takeover) <= _seconds(max_lag) <= 87600 * 3600:
            raise InvalidRequestError(f"{self.op}: max_lag must be from takeover, which is {_seconds(takeover):g} s, to ten years")
        self.due = _DueJournals(8, _SPARE) if concurrency is None else _DueJournals(concurrency, 0)
        self._ttl = _seconds(takeover) * 2 / 3  # a third is left for the expiry and the scans
        self.client, self.handle = client, handle
        self.timeout = None if timeout is None else _seconds(timeout)
        self.group = _Group(client, self.journals, self.positions)
        self.start = _GroupStart(client, self.group, effects, from_first_left, from_now)
        self.admitted = threading.Event()  # turns and scans may begin, because the definition admits the worker
        self.ended = threading.Event()
        self._id = uuid.uuid4().hex
        self._max_lag = max(_MAX_LAG, _seconds(takeover)) if max_lag is None else _seconds(max_lag)
        self._interruption: Optional[_Interruption] = None  # All its threads obey that of the thread which calls run.
        self._refused = False  # the cluster has refused a report
        self._scan_due = threading.Event()
        self._scanned = 0  # the version of the last definition that has admitted the worker
        self._waits_since = math.inf  # for the group to be active again. It counts as lag, so health warns of an interrupted rollback
        self._scan_advanced = 0.0  # when the scan that runs has begun, has found a name, or was reported as failing
        self._watches: Dict[str, Watch] = {}  # by prefix, those that run
        self._turns: Dict[threading.Thread, Optional[_JournalTurn]] = {}  # the threads for turns, each with its last one
        self._errors: List[BaseException] = []  # that have ended threads
        self._reporting = threading.Lock()  # guards _reported, and orders the calls of _on_problem
        self._reported: Set[Tuple[str, str]] = set()  # names and kinds, since the last scan began

        # A change of the members and its request for a scan are one step, so no figures claim to cover journals that were not scanned.
        self._state = threading.RLock()  # guards what follows
        self._others: Optional[Dict[str, Dict[str, Any]]] = None  # their figures; None until they are known; it is replaced, never changed
        self._view = ""  # names the members; workers agree on it if they divide the journals alike
        self._requested, self._during = _ScanRequest(), _ScanRequest()  # of the next scan, and of the one that runs
        self._expires = math.inf  # when the worker's key expires, unless it is renewed

    def run(self, stop: threading.Event) -> None:
        """Joins the group, starts the threads, and stays a member until it must stop."""
        self._interruption = _interruption.get()
        ttl = self._ttl
        interval = min(ttl / 3, _REPORT)
        key = _path("/v1/kv/", self.client._prefix, self.positions + _WORKERS + self._id)

        def announce(timeout: Optional[float] = None) -> None:
            figures = json.dumps({"name": self.client._name, **self._figures()}).encode()
            headers = {"Content-Type": "application/json" + _HOLDER + self._id}  # so it never waits for admission
            request = _Request(self.op, "PUT", f"{key}?ttl={_ttl(ttl)}", figures, headers, write=True)  # a second copy is harmless
            self.client._send(request, timeout)
            self._note_renewal()

        self.client._workers.add(self)
        joined = False
        try:
            joined = self._define(stop)
            if joined and self._outlast(announce, stop):
                self._start_threads(interval)
                self._stay_member(lambda: announce(max(ttl, _SILENCE)), _Pacer(interval), stop)
        finally:
            self._end()
            _interruption.set(None)  # a worker whose task was canceled still leaves its group
            with contextlib.suppress(Error):  # then the key expires
                if joined:
                    self.client._send(_Request(self.op, "DELETE", key, write=True), _PARTING)
        if self._errors:
            raise self._errors[0]

    def _define(self, stop: threading.Event) -> bool:
        """Creates or adopts the group if necessary. Its first request is retried only after a 429, so a wrong address fails."""
        while True:
            try:
                self.group.definition()
                return self._outlast(self.start.define, stop, scans=True)
            except UnavailableError as e:
                if e.code != "too_many_requests":
                    raise
                if self._pause_after(e, stop):
                    return False

    def _outlast(self, step: Callable[[], None], stop: threading.Event, scans: bool = False) -> bool:
        """Runs step again after each error that may pass. Returns False if the worker must stop first."""
        if scans:
            self._scan_advanced = time.monotonic()
        while True:
            try:
                step()
                return True
            except _PASSING as e:
                if (self._pause_scan if scans else self._pause_after)(e, stop):
                    return False

    def _pause_after(self, error: Exception, stop: threading.Event) -> bool:
        """Returns whether the worker must stop."""
        if stop.wait(1.0) or self.ended.is_set():
            return True
        logging.getLogger("ringkv").warning("%s: it tries again after this error: %s", self.op, error)
        return False

    def _start_threads(self, interval: float) -> None:
        self._send_report(self._figures())  # the first entry may kill the program. This report lowers no figure
        self._repeat(functools.partial(self._report_for_group, _Pacer(interval)))
        for loop in (self._watch_group, self._watch_journals, self._scan_when_due, self._recheck_stopped, self._time_calls):
            self._repeat(loop)
        self._repeat(self._follow_definition)
        self.add_turn_threads()

    def add_turn_threads(self) -> None:
        """Starts a thread for each turn that may run now."""
        with self._state:
            while len(self._turns) < self.due.most_turns() and not self.ended.is_set():
                self._turns.setdefault(self._repeat(self._take_turn))

    def _repeat(self, loop: Callable[[], None]) -> threading.Thread:
        """Runs loop in a thread, again and again."""

        def repeat() -> None:
            while not self.ended.is_set():
                self._outlast(loop, self.ended)

        return self.spawn(repeat)

    def spawn(self, task: Callable[[], None]) -> threading.Thread:
        """Runs task in a thread. Its exception ends the worker."""

        def guarded() -> None:
            try:
                _interruption.set(self._interruption)
                task()
            except BaseException as e:
                self._errors.append(e)
                self.ended.set()

        thread = threading.Thread(target=_background(guarded), name="ringkv consume", daemon=True)
        thread.start()
        return thread

    def _end(self) -> None:
        """Stops all threads. It waits only for those that run handle, unless that hangs: the others change nothing."""
        self.ended.set()
        self.client._workers.discard(self)
        self.due.close()
        self._scan_due.set()
        for watch in list(self._watches.values()):
            watch.close()
        with self._state:
            threads = list(self._turns)
        for thread in threads:
            while thread.is_alive() and not ((turn := self._turns[thread]) and turn.give_up(max(_STALL, self.timeout or 0.0))):
                thread.join(_GLANCE)

    # The definition

    def _follow_definition(self) -> None:
        """Finishes the group's creation, and then follows its state. The watch runs meanwhile, so new entries need no scan.

        A new version requests a scan, because a rollback may have moved any position back.
        """
        reported = self._scan_advanced = time.monotonic()
        while not self.ended.is_set():
            definition = self.start.activate(self._rows, self._ttl, self.ended)
            self._waits_since = math.inf if self.start.admits(definition) else min(self._waits_since, time.monotonic())
            if self.start.admits(definition):
                if definition.version != self._scanned:
                    self.request_scan(True)
                self._scanned, reported = definition.version, time.monotonic()
                self.admitted.set()
            elif time.monotonic() >= reported + _STALL:
                reported = time.monotonic()
                reason = f"the group is {definition.members['state']}, so its workers wait. If a command was interrupted, repeat it"
                self.report(JournalProblem("", "failing", reason))
            self.ended.wait(_REPORT if self.start.admits(definition) else 1.0)

    def _await_admission(self) -> bool:
        """Returns False if the worker ends first."""
        while not self.admitted.wait(_GLANCE) and not self.ended.is_set():
            pass
        return not self.ended.is_set()

    # Members

    def _stay_member(self, announce: Callable[[], None], pacer: _Pacer, stop: threading.Event) -> None:
        """Renews this worker's key, unless a watch has no stream. The others would leave journals to one that notices no append."""
        while not stop.wait(_GLANCE) and not self.ended.is_set():
            if self._is_watching() and pacer.due("".join(self._phase())):
                with contextlib.suppress(*_PASSING):
                    announce()

    def _note_renewal(self) -> None:
        """A worker whose key had expired takes its journals over anew: its watch shows the entries of the outage as if they were new."""
        with self._state:
            if time.monotonic() >= self._expires:
                self.request_scan(True)
                self.due.track_anew()
            self._expires = time.monotonic() + self._ttl

    def _is_watching(self) -> bool:
        return sum(watch._stream is not None for watch in list(self._watches.values())) == 2

    @contextlib.contextmanager
    def _watch(self, prefix: str, initial: bool) -> Iterator[Iterator[Event]]:
        """Yields the events of a watch, which ends with the worker. It logs that the watch has no stream."""
        watch = self.client.watch(prefix, initial=initial)
        if not initial:
            self.request_scan(True)  # for the changes before the watch began
        self._watches[prefix] = watch

        def events() -> Iterator[Event]:
            while not self.ended.is_set():
                if event := watch.poll(_STALL):
                    yield event
                elif watch._stream is None and not self.ended.is_set():
                    logging.getLogger("ringkv").warning("%s: it cannot watch %r, and leaves its journals to the others", self.op, prefix)

        try:
            yield events()
        finally:
            del self._watches[prefix]
            watch._disconnect()  # close would keep the socket for as long as a traceback refers to the watch

    def owns(self, name: str) -> bool:
        """Whether the journal, or its folder, is this worker's. Before the other workers are known, none is."""
        others, name = self._others, name.removesuffix("/")
        return others is not None and all(_score(other, name) < _score(self._id, name) for other in others)

    def _watch_group(self) -> None:
        """Follows the workers of the group, and wakes the journals that an operator resumes."""
        workers: Dict[str, Dict[str, Any]] = {}
        with self._watch(self.positions + _LIVE, True) as events:
            for event in events:
                if event.key == self.positions + _CREATOR:
                    continue
                folder, _, name = event.key[len(self.positions) :].rpartition("/")
                left = folder + "/" == _WORKERS and event.kind != "put"
                if event.kind == "reset":
                    workers.clear()
                elif left:
                    workers.pop(name, None)
                elif folder + "/" == _WORKERS:
                    workers[name] = self._decode_figures(event.value)
                elif folder + "/" == _RESUMED and event.kind == "put":
                    self.due.resume(name)
                    self.wake(name, 0)
                if event.cursor != _INITIAL:
                    self._set_members(workers, event.kind == "ready", left and name != self._id)

    def _set_members(self, workers: Dict[str, Dict[str, Any]], anew: bool, left: bool) -> None:
        """If the workers are a new state, or if another one has left, this one may have gained journals."""
        view = hashlib.sha256(b"/".join(sorted(_bytes(name, "name") for name in {self._id, *workers}))).hexdigest()[:16]
        with self._state:
            changed = view != self._view
            self._view = view
            if anew or left:
                self.request_scan(True)
            self._others = {name: figures for name, figures in workers.items() if name != self._id}
        if changed:
            self.due.retain(self.owns)

    # Health

    @staticmethod
    def _decode_figures(value: Optional[bytes]) -> Dict[str, Any]:
        """The figures in the key of a worker; none if its value cannot be read."""
        try:
            figures = json.loads(value or b"")
            counts = {name: int(figures[name]) for name in ("lag_ms", "max_lag_ms", "failing", "stopped")}
            return {**counts, "view": figures["view"], "phase": _PHASES[_PHASES.index(figures.get("phase", _CURRENT))]}
        except (ValueError, LookupError, TypeError):
            return {}

    def _phase(self) -> Tuple[str, str]:
        """The worker's view and phase. Unlike _figures, it does not walk the queue."""
        with self._state:
            absent = not self._view or self.journals not in self._watches or time.monotonic() >= self._expires
            scanning = absent or self._requested.takeover or self._during.takeover
            return self._view, _SCANNING if scanning else self.due.phase()

    def _figures(self) -> Dict[str, Any]:
        """The report for this worker's own journals."""
        with self._state:
            view, phase = self._phase()
            oldest, failing, stopped = self.due.figures()
            lag = max(time.monotonic() - min(oldest, self._requested.since, self._during.since, self._waits_since), 0.0)
        counts = {"lag_ms": int(1000 * lag), "max_lag_ms": int(1000 * self._max_lag), "workers": 1, "failing": failing, "stopped": stopped}
        return {**counts, "view": view, "phase": phase}

    def _group_phase(self, view: str, phase: str) -> str:
        """A worker with another view may have journals that its figures leave out, or may have died."""
        others: List[str] = [other["phase"] if other["view"] == view else _SCANNING for other in (self._others or {}).values() if other]
        return max([phase, *others], key=_PHASES.index)

    def _report_for_group(self, pacer: _Pacer) -> None:
        """Reports if that is due, and if this worker has the lowest id among those that report."""
        self.ended.wait(_GLANCE)
        view, phase = self._phase()
        reports = not any(other.get("max_lag_ms") and name < self._id for name, other in (self._others or {}).items())
        if not reports or not self._is_watching() or not pacer.due(view + self._group_phase(view, phase)):
            return
        with self._state:
            report = self._figures()
            report["phase"] = self._group_phase(report["view"], report["phase"])
            for other in (self._others or {}).values():
                report["lag_ms"] = max(report["lag_ms"], other.get("lag_ms", 0))
                report["workers"] += 1
                report["failing"] += other.get("failing", 0)
                report["stopped"] += other.get("stopped", 0)
        self._send_report(report)

    def _send_report(self, figures: Dict[str, Any]) -> None:
        """A failure ends no worker: health notices that the reports are missing."""
        body = json.dumps({name: value for name, value in figures.items() if name != "view" and value != _CURRENT}).encode()
        query = urllib.parse.urlencode({"positions": _full(self.client._prefix, self.positions)})
        try:
            self.client._send(_Request(self.op, "PUT", f"{_GROUPS}?{query}", body, write=True), _REPORT)
        except Error as e:
            if not isinstance(e, _PASSING) and not self._refused:
                self._refused = True
                logging.getLogger("ringkv").warning("the cluster takes no report of group %r, so health does not monitor it: %s", self.positions, e)

    # Finding journals

    def _watch_journals(self) -> None:
        """Wakes the journals that change."""
        woken = "", 0  # the name and the version of the last counter that has changed
        with self._watch(self.journals, False) as events:
            for event in events:
                name, below, _ = event.key[len(self.journals) :].partition("/")
                if not name and not below or below and (name, event.version) == woken and self.group.is_entry(event.key):
                    continue  # its counter has woken the journal
                if not below:
                    woken = name, event.version
                if self.owns(name):
                    self._wake_for(name, bool(below), event)

    def _wake_for(self, name: str, below: bool, event: Event) -> None:
        journal = _bytes(self.journals + name, "key")
        if not below:
            is_number = event.value and re.fullmatch(rb"[0-9]{1,19}", event.value)
            self.wake(name, int(event.value or 0) if is_number else 0)  # the turn reports a counter that is gone or no number
        elif event.kind != "put":  # a trim matters only to a journal that is due anyway
            return
        elif name and (number := _entry_number(journal, _bytes(event.key, "key"))) and _has_tag(self.client._prefix + journal):
            self.wake(name, number)
        else:
            self.report(self.group.no_journal(name + "/", event.key), once=True)
            if self.group.is_entry(event.key):
                self.wake(name + "/", 0)

    def wake(self, name: str, number: int) -> None:
        if not self.due.add(name, number):
            self.request_scan(False)

    def _recheck_stopped(self) -> None:
        """Notices repairs that no watch shows, such as that of a damaged position."""
        self.ended.wait(_POLL)
        stopped = list(self.due.stopped)
        for name in random.sample(stopped, min(len(stopped), _MOST_SHARING)):
            self.due.add(name, 0)

    def request_scan(self, takeover: bool) -> None:
        with self._state:
            takeover = takeover or self._requested.takeover
            self._requested = _ScanRequest(min(self._requested.since, time.monotonic()), takeover)
            self._scan_due.set()

    def _scan_when_due(self) -> None:
        """Scans on request, and periodically. A periodic scan takes at most a fiftieth of the time."""
        interval = _SCAN
        while not self.ended.is_set():
            self._scan_due.wait(interval)
            self._await_admission()
            with self._state:
                self._scan_due.clear()
                if self.ended.is_set() or self._others is None:  # the first state of the group requests another scan
                    continue
                self._during, self._requested = self._requested, _ScanRequest()
            began = time.monotonic()
            self._outlast(self._scan, self.ended, scans=True)
            interval = max(_SCAN, 50 * (time.monotonic() - began))
            with self._state:
                self._during = _ScanRequest()

    def _scan(self) -> None:
        """Makes each journal of this worker due whose position is not at its last entry, and each folder without a journal."""
        with self._reporting:
            self._reported.clear()
        found: List[Tuple[str, int]] = []
        adding, done = threading.Lock(), threading.Event()

        def add_sorted() -> None:
            """Adds journals in the order of their partitions. The turns that run at one time then share their reads and log writes."""
            with adding:
                some = found[:]
                del found[: len(some)]
                some.sort(key=lambda journal: _ring_hash(_full(self.client._prefix, self.journals + journal[0])))
                for name, number in some:
                    self.due.add(name, number, self._during)

        def add_meanwhile() -> None:
            while not done.wait(_SORTING):
                add_sorted()

        self.spawn(add_meanwhile)
        try:
            for journal in self._unsettled():
                found.append(journal)
                if len(found) >= _MOST_FOUND:
                    add_sorted()
        finally:
            done.set()
            add_sorted()

    def _unsettled(self) -> Iterator[Tuple[str, int]]:
        """Yields what a scan makes due, each with the number of its last entry."""
        journals: List[str] = []  # the earlier ones whose folders may still follow: "{7}-old" sorts between "{7}" and "{7}/"
        for name, counter, position, problem in self._rows():
            if self.ended.is_set():
                return
            journals = [earlier for earlier in journals if name.startswith(earlier)]
            if name.endswith("/"):
                due = counter is not None and name[:-1] not in journals
            elif counter or self.group.may_be_journal(name):
                journals.append(name)
                end = counter and counter.value + b"@" + (_journal_id(counter) or "0").encode()
                due = problem is not None or not position or (position.value, position.content_type) != (end, _POSITION_TYPE)
            else:  # another key of the group
                continue
            if due and self.owns(name):
                yield name, int(counter.value) if counter and re.fullmatch(rb"[0-9]{1,19}", counter.value) else 0

    def _rows(self) -> Iterator[_Row]:
        def advanced() -> None:
            self._scan_advanced = time.monotonic()

        return self.group.rows(lambda error: self._pause_scan(error, self.ended), advanced)

    def _pause_scan(self, error: Exception, stop: threading.Event) -> bool:
        """Is _pause_after, but also reports the error if the scan has not advanced for _STALL."""
        if time.monotonic() >= self._scan_advanced + _STALL:
            self._scan_advanced = time.monotonic()
            self.report(JournalProblem("", "failing", f"the scan for journals keeps failing: {error}", error))
        return self._pause_after(error, stop)

    # Turns

    def _take_turn(self) -> None:
        taken = self.due.take() if self._await_admission() else None
        if taken is None:
            return
        journal, read = taken
        result: _TurnResult = "failed"
        turn = self._turns[threading.current_thread()] = _JournalTurn(self, journal)
        try:
            result = turn.run(read) if self.owns(journal.name) else "done"  # a new owner finds it by a scan
        finally:
            self.due.finish(journal, result)

    def _time_calls(self) -> None:
        self.ended.wait(_STALL / 30)
        for turn in list(self._turns.values()):
            if turn:
                turn.notice_slow_call()

    def report(self, problem: JournalProblem, once: bool = False) -> None:
        """Calls on_problem. once is for a problem that every append to its journal would otherwise repeat."""
        with self._reporting:
            if not self.ended.is_set() and not (once and (problem.name, problem.kind) in self._reported):
                self._reported.add((problem.name, problem.kind))
                _refuse_coroutine(_within(None, self._on_problem, problem), f"{self.op}: on_problem")

    def _log(self, problem: JournalProblem) -> None:
        logging.getLogger("ringkv").warning(
            "group %r does not advance in %r (%s): %s%s", self.positions, self.journals + problem.name, problem.kind, problem.reason,
            '. To continue, run "ringkv group skip"' if problem.stopped else "",
            exc_info=problem.error if problem.kind == "failing" else None,
        )
