"""Decides when the function of a transaction runs again after a conflict. The rules are those of the Go SDK."""

from __future__ import annotations

import contextlib
import itertools
import json
import random
import threading
import time
from typing import Dict, Iterable, Iterator, List, NamedTuple, Optional, Protocol, Sequence

from ._contention import _Contention, _Place
from ._deadlines import _interruption, _reserve
from ._encoding import _OCTETS, _bytes, _from_json, _go_duration, _json_field, _short, _text
from ._errors import ConflictError, Error
from ._hook import _attempted
from ._protocols import _Reader
from ._request import _Request
from ._turns import _Waiter
from ._values import Item

_RESERVATION_TTLS = 1.0, 4.0  # A reservation lasts at least and at most so many seconds.
_RESERVATION_WAIT = 10.0  # A leader lets a request wait for so many seconds.
_RESERVATION_KEYS = 1024
_LONGEST_PAUSE = 30.0
_SHARED_RUNS = 32  # A call keeps its slot during a pause of up to so many runs, so the other callers of its client pause too.


class _TxClient(_Reader, Protocol):
    _contention: _Contention


class _ReservedKey(NamedTuple):
    kind: str  # It is "key" or "prefix".
    name: bytes  # It lacks the prefix of the client.


class _Stale(Exception):
    """Something has changed that a transaction has read."""

    def __init__(self, reason: str, lost: Sequence[bytes] = ()) -> None:
        super().__init__(reason)
        self.lost = lost  # These keys have changed. It is empty if they are not known.


class _Runs:
    """One call of run_transaction. Its caller must call end.

    A run that follows a conflict first waits for the other callers of its client, and then for a reservation of its keys. Both waits are in
    the order of arrival, so no call starves. A call pauses only if it loses again: the nodes may give no reservations, or the
    function may use other keys in each run.
    """

    def __init__(self, client: _TxClient, limit: float) -> None:
        self._client = client
        self._contention = client._contention
        self._started = time.monotonic()  # This is the start of the current run, moved forward by its waits.
        self.limit = limit
        self.deadline = self._started + limit
        self.reserve = _reserve(limit)
        self._late = self.deadline - self.reserve  # A later commit may be cut short, which leaves its outcome unknown.
        self._computed = 0.0  # The last run took so many seconds before its commit.
        self._count = 0
        self._pause_limit = 0.0
        self._waited = False  # The current run has waited for a slot or a reservation, successfully or not.
        self._place: Optional[_Place] = None
        self._asked: List[_ReservedKey] = []  # The current run has asked to reserve these.
        self._hot_key: Optional[bytes] = None  # The current run has asked for this key only because it is hot.
        self._hot_mutex = threading.Lock()  # It guards _hot_key, because the tasks of an AsyncTx may read at the same time.
        self.items: Dict[bytes, Optional[Item]] = {}  # These came with the reservation, and may be outdated. None is an absent key.
        self._ended = False
        self.reservation = ""  # This is the id of the reservation that the run holds.

    def begin(self) -> None:
        self._count += 1
        _attempted(self._count)

    def must_queue(self, keys: Sequence[bytes]) -> bool:
        """Reports whether a read of these keys must first wait for a slot. A run waits at most once."""
        queues = self._contention.queues
        return bool(queues) and not self._place and not self._waited and any(self._client._prefix + key in queues for key in keys)

    def slot_waits(self, keys: Sequence[bytes], waiter: _Waiter, *, create: bool = False) -> Iterator[float]:
        """Joins the queue of keys. Until the call has a slot or gives up, it yields the seconds for which the caller must await waiter."""
        if self._place or not keys:
            return
        began = time.monotonic()
        self._waited = True
        self._place = place = self._contention.enter([self._client._prefix + key for key in keys], waiter, self._late, create=create)
        while place and not place.has_slot():
            seconds = min(self._contention.patience(place), self._late - time.monotonic())
            if seconds <= 0:
                self._leave_queue()
                break
            yield seconds
        self._started += time.monotonic() - began

    def await_slot(self, keys: Sequence[bytes], *, create: bool = False) -> None:
        """Is slot_waits for a thread."""
        granted = threading.Event()
        for seconds in self.slot_waits(keys, granted, create=create):
            granted.wait(seconds)

    def before_use(self, keys: Iterable[Optional[bytes]]) -> None:
        """Gives up the reservation of a hot key if the run goes on to another key.

        A transaction may have locked the other key, and wait for the hot one.
        """
        if not self._asked:
            return
        with self._hot_mutex:
            if self._hot_key is not None and any(key != self._hot_key for key in keys):
                self._contention.forget_hot(self._client._prefix + self._hot_key)
                self.release()
                self._hot_key = None
                self._asked = []

    def before_read(self, keys: Sequence[bytes]) -> None:
        self.before_use(keys)
        if self.must_queue(keys):
            self.await_slot(keys)

    def before_get(self, key: bytes) -> None:
        """Is before_read for a key that is read alone. It reserves a hot key."""
        self.before_read([key])
        if not self._contention.hot:
            return
        with self._hot_mutex:
            if not self._asked and self._contention.take_hot(self._client._prefix + key):
                self._ask([_ReservedKey("key", key)])
                self._hot_key = key

    def before_commit(self) -> bool:
        """Reports False if other writers have made the call too late for writes.

        The holder of a reservation commits in any case. In a queue that is longer than the timeouts, every turn comes at the last moment.
        """
        now = time.monotonic()
        self._computed = now - self._started
        return bool(self.reservation) or self._count <= 1 and not self._waited or now <= self._late

    def note_ended(self, reservation: str) -> None:
        """Notes that a node has judged a request. If that has named the reservation, the node has ended it."""
        if reservation:
            self.reservation = ""

    def pause_after(self, stale: _Stale) -> float:
        """Returns the pause after a run that has lost. It raises a ConflictError if there is no time for another run.

        Runs that lose load the nodes, and enough of them bring the commits to a halt. So the pause is measured in runs, which take longer
        then, and it grows fourfold each time.
        """
        now = time.monotonic()
        if now + self._computed > self._late:
            reason = str(stale).removeprefix("transaction: ")
            raise ConflictError(f"transaction: {reason}, again and again until the time was over") from None
        pause = 0.0
        if self._place:
            self._contention.shrink(self._place)
        if self._count > 1:
            run = max(now - self._started, 0.001)
            self._pause_limit = min(4 * max(self._pause_limit, run), _LONGEST_PAUSE)
            pause = min(random.random() * self._pause_limit, 0.75 * (self._late - now))
            if pause > _SHARED_RUNS * run:
                self._leave_queue()
        self._started = now + pause
        self._waited = False
        return pause

    def reserve_for_next_run(self, wanted: Sequence[_ReservedKey]) -> None:
        keys = list(itertools.islice(dict.fromkeys([*wanted, *self._asked]), _RESERVATION_KEYS))
        if keys:
            self._ask(keys)
        # A function with several keys reads one after the other, in any order. If calls reserved their first key, they would wait for each
        # other. And a first run gets the shortest reservation, which a slow function would outlast.
        if self.reservation and len(keys) == 1 and keys[0].kind == "key" and 2 * self._computed <= _RESERVATION_TTLS[0]:
            self._contention.mark_hot(self._client._prefix + keys[0].name)

    def reserve_key(self, key: bytes, computed: float) -> None:
        """Reserves one key for a caller that has no function, and needs computed seconds before its commit."""
        self._computed = computed
        self._ask([_ReservedKey("key", key)])

    def _ask(self, keys: List[_ReservedKey]) -> None:
        """Asks for a reservation that outlasts the function. If none can, the other writers would wait in vain."""
        began = time.monotonic()
        self._asked = keys
        self._hot_key = None
        self.items = {}
        self._waited = True
        least, most = _RESERVATION_TTLS
        wait = min(self._late - self._computed - began, _RESERVATION_WAIT)
        if wait >= 0.001 and self._computed < most:
            with contextlib.suppress(Error):  # The run can do without. If the cause lasts, its reads report it.
                self._request(keys, min(max(2 * self._computed, least), most), wait)
        self._started += time.monotonic() - began
        if self._ended:  # The task was canceled while this thread waited.
            self.release()

    def _request(self, keys: List[_ReservedKey], ttl: float, wait: float) -> None:
        names = [_json_field(key.kind, self._client._prefix + key.name, key.kind) for key in keys]
        body = json.dumps({"keys": names, "ttl": _go_duration(ttl)}).encode()
        request = _Request("transaction", "POST", f"/v1/reservations?timeout={_go_duration(wait)}", body, slow=True)
        answer = self._client._send(request, max(self.deadline - time.monotonic(), 0.0)).json()
        self.reservation = answer.get("id", "")
        for fields in answer.get("items", []):
            key = _short(self._client._prefix, fields)
            ttl = fields["ttl_ms"] / 1000 if "ttl_ms" in fields else None
            content_type = _text(_from_json(fields, "content_type") or b"") or _OCTETS
            item = Item(key, _from_json(fields, "value") or b"", fields["version"], ttl, content_type)
            self.items[_bytes(key, "key")] = item if item.version else None

    def release(self) -> None:
        """Ends the reservation, unless the commit has done that. It sends a request only if there is one."""
        reservation, self.reservation = self.reservation, ""
        if not reservation:
            return
        outer = _interruption.set(None)  # The other writers must not wait for a task that was canceled.
        try:
            with contextlib.suppress(Error):  # It expires anyway.
                self._client._send(_Request("transaction", "DELETE", f"/v1/reservations/{reservation}"), _RESERVATION_TTLS[0])
        finally:
            _interruption.reset(outer)

    def _leave_queue(self) -> None:
        place, self._place = self._place, None
        if place:
            self._contention.leave(place, self._computed)

    def end(self) -> None:
        """Leaves the queue. It does not block."""
        self._ended = True
        self._leave_queue()
