"""The time limits that several modules share, and how a call divides its time among its attempts."""

from __future__ import annotations

import contextvars
import threading
import time
from typing import Optional

_CONNECT = 2.0  # seconds for a connection, and for an answer to a health check
_SILENCE = 3.0  # after this, a read asks the next node, and a write checks that its node is alive
_WRITE = 15.0  # a node answers a write within 10 s
_TOTAL = 63.0  # a node computes a total for up to a minute, and _reserve keeps the rest for its answer
_GLANCE = 0.2  # how often a wait for a lock, and consume, check whether they must stop
_PARTING = 2.0  # the time limit of cleanup: deleting an ephemeral key, releasing a lock, or leaving a group


def _share(deadline: float, parts: int, most: float) -> float:
    """A part of the time until the deadline, so that some remains to ask another node. With less than 0.5 s, distant ones would fail."""
    left = deadline - time.monotonic()
    return max(0.001, min(most, left, max(0.5, left / parts)))


def _reserve(limit: float) -> float:
    """The end of a call's time that is kept for the answer of a write. An answer after the deadline leaves the outcome unknown."""
    return min(limit / 5, 3.0)


class _Interruption:
    """Ends the time of a call early, from another thread. The call finishes the attempt that is under way, and begins no other."""

    def __init__(self) -> None:
        self.event = threading.Event()
        self.reason = ""

    def set(self, reason: str) -> None:
        self.reason = reason
        self.event.set()


# A thread of an AsyncClient sets this for each call that it runs.
_interruption: contextvars.ContextVar[Optional[_Interruption]] = contextvars.ContextVar("ringkv interruption", default=None)
