"""What the transactions of one client share about the keys on which they conflict. The rules are those of the Go SDK."""

from __future__ import annotations

import os
import threading
import time
from typing import Dict, Iterable, List, Optional

from ._turns import _Waiter

_STALLED = 2.0  # A queue in which nobody has got a slot for so many seconds is abandoned, because its running function may hang.
_LIMIT_GROWTH = 1 / 8  # This is added to the limit of a queue for each writer that has finished without a conflict.
_HOT_CALLS = 32  # So many calls reserve a key at once, after a call that used only this key has lost. Their first runs would lose too.
_HOT_KEYS = 1024  # A client that knows so many hot keys forgets them all.


class _WaitQueue:
    """Orders the writers of keys that are written together. They run one at a time, or several while they do not conflict."""

    def __init__(self) -> None:
        self.keys: List[bytes] = []
        self.waiting: Dict[_Waiter, float] = {}  # They are in the order of arrival. The value is the time after which a commit is late.
        self.running = 0  # So many writers hold a slot.
        self.limit = 1.0  # It limits running. It is halved after a conflict, and grows after a success.
        self.last_slot = time.monotonic()
        self.last_run = 0.0  # The last holder of a slot took so many seconds before its commit.


class _Place:
    """The place of one writer in a queue. It waits for a slot, or holds one."""

    def __init__(self, queue: _WaitQueue, waiter: _Waiter) -> None:
        self.queue = queue
        self.waiter = waiter
        self.clean = True  # The writer has had no conflict while it held the slot.

    def has_slot(self) -> bool:
        return self.waiter not in self.queue.waiting


class _Contention:
    """The queues and the hot keys of a client, by full names. Threads and the tasks of any event loop may use it."""

    def __init__(self) -> None:
        self.queues: Dict[bytes, _WaitQueue] = {}  # A queue exists while a writer waits or runs in it, unless it is abandoned.
        self.hot: Dict[bytes, int] = {}  # The value is the number of calls that will still reserve the key at once.
        self._mutex = threading.RLock()  # It guards all changes. The garbage collector may end a task's call while a thread holds it.
        self._pid = os.getpid()

    def _locked(self) -> threading.RLock:
        if self._pid != os.getpid():  # A child has none of its parent's threads, which may have held slots or the mutex.
            self.queues = {}
            self._mutex = threading.RLock()
            self._pid = os.getpid()
        return self._mutex

    def enter(self, keys: Iterable[bytes], waiter: _Waiter, late: float, *, create: bool) -> Optional[_Place]:
        """Joins the queue of the first key that has one. With create, keys without a queue get that one, or a new one."""
        with self._locked():
            queue = next((self.queues[key] for key in keys if key in self.queues), None)
            if create:
                queue = queue or _WaitQueue()
                added = [key for key in dict.fromkeys(keys) if key not in self.queues]
                queue.keys += added
                self.queues.update(dict.fromkeys(added, queue))
            if not queue:
                return None
            queue.waiting[waiter] = late
            self._grant(queue)
            return _Place(queue, waiter)

    def patience(self, place: _Place) -> float:
        """Returns how much longer a writer should wait for its slot. If its queue has stalled, that is 0, and no later writer joins it."""
        with self._locked():
            left = place.queue.last_slot + _STALLED - time.monotonic()
            if left <= 0:
                self._remove(place.queue)
            return max(left, 0.0)

    def shrink(self, place: _Place) -> None:
        """Notes that the holder of a slot has had a conflict."""
        with self._locked():
            place.clean = False
            place.queue.limit = max(1.0, place.queue.limit / 2)

    def leave(self, place: _Place, run: float) -> None:
        """Gives up a slot, or the wait for one. The writer took run seconds before its commit."""
        with self._locked():
            queue = place.queue
            if not place.has_slot():
                del queue.waiting[place.waiter]
                return
            queue.running -= 1
            queue.last_run = run
            if place.clean:
                queue.limit += _LIMIT_GROWTH
            self._grant(queue)

    def _grant(self, queue: _WaitQueue) -> None:
        """Gives free slots to the writers that have waited longest.

        Writers that would be late after a run come last. Otherwise, in a queue that is longer than the timeouts, each would get its slot
        with too little time to use it.
        """
        while queue.running < int(queue.limit) and (waiting := queue.waiting.copy()):  # The garbage collector may end a waiting call.
            queue.last_slot = time.monotonic()
            commit = queue.last_slot + queue.last_run
            waiter = next((other for other, late in waiting.items() if commit <= late), next(iter(waiting)))
            if queue.waiting.pop(waiter, None) is not None:
                queue.running += 1
                waiter.set()
        if not queue.running:
            self._remove(queue)

    def _remove(self, queue: _WaitQueue) -> None:
        for key in queue.keys:
            self.queues.pop(key, None)
        queue.keys = []

    def mark_hot(self, key: bytes) -> None:
        with self._locked():
            if len(self.hot) >= _HOT_KEYS:
                self.hot.clear()
            self.hot[key] = _HOT_CALLS

    def forget_hot(self, key: bytes) -> None:
        with self._locked():
            self.hot.pop(key, None)

    def take_hot(self, key: bytes) -> bool:
        """Reports whether a call should reserve key before its first run, and counts that call."""
        with self._locked():
            left = self.hot.pop(key, 0)
            if left > 1:
                self.hot[key] = left - 1
            return left > 0
