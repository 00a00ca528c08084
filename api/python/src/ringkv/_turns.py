"""Limits how many threads work at a time."""

from __future__ import annotations

import contextlib
import heapq
import threading
import time
from typing import Dict, Iterator, List, Protocol, Tuple

_WRITERS = 128  # calls with a turn at a time: more threads starve each other of the interpreter, and miss their answers
_TURN = 0.5  # after this a write does not count among those: it waits for its node, and needs no interpreter
_TURN_CHECK = 0.05  # how often to look for such writes while others are queued


class _Waiter(Protocol):
    """Waits for a turn. A threading.Event is one."""

    def set(self) -> None:
        """Says that the turn begins. It must not block, because the mutex of the turns is held."""


class _Turns:
    """Lets _WRITERS attempts of writes run at a time. A turn expires after _TURN, so that writes which hang do not stop the others.

    The write with the least time left goes first. So it waits for at most about _TURN, however many with more time are queued. An
    AsyncClient has further _Turns of its own, which its reads need too.
    """

    def __init__(self) -> None:
        self._mutex = threading.Lock()  # guards all attributes
        self._running: Dict[_Waiter, float] = {}  # when each turn expires
        self._queue: List[Tuple[float, int, _Waiter]] = []  # a heap, by the time at which each gives up
        self._expiring = False  # a thread runs _expire

    @contextlib.contextmanager
    def turn(self, seconds: float) -> Iterator[bool]:
        """Waits at most so long, and yields whether the block has a turn."""
        granted = threading.Event()
        try:
            self.enter(granted, seconds)
            yield granted.wait(min(seconds, threading.TIMEOUT_MAX))
        finally:
            self.leave(granted)

    def enter(self, waiter: _Waiter, seconds: float) -> None:
        """Queues a waiter. After so many seconds, it is dropped without a turn."""
        with self._mutex:
            heapq.heappush(self._queue, (time.monotonic() + seconds, id(waiter), waiter))
            self._grant()
            if self._queue and not self._expiring:
                with contextlib.suppress(RuntimeError):  # the process may have no further thread; the next waiter tries again
                    threading.Thread(target=self._expire, name="ringkv turns", daemon=True).start()
                    self._expiring = True

    def leave(self, waiter: _Waiter) -> None:
        """Ends the turn of a waiter, if it has one."""
        with self._mutex:
            self._running.pop(waiter, None)
            self._grant()

    def _grant(self) -> None:
        """Hands out the turns that are free. The caller holds the mutex."""
        now = time.monotonic()
        while self._queue and len(self._running) < _WRITERS:
            until, _, granted = heapq.heappop(self._queue)
            if until >= now:  # otherwise its thread has given up
                self._running[granted] = now + _TURN
                granted.set()

    def _expire(self) -> None:
        """Ends expired turns while writes are queued. If it wakes late, it ends none: the interpreter is busy, and delays the writes."""
        while True:
            late = time.monotonic() + 2 * _TURN_CHECK
            time.sleep(_TURN_CHECK)
            with self._mutex:
                now = time.monotonic()
                if now < late:
                    self._running = {turn: end for turn, end in self._running.items() if end > now}
                    self._grant()
                if not self._queue:
                    self._expiring = False
                    return
