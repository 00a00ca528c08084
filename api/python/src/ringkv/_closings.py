"""Tells long calls that their client was closed. A closed client still works, so only the calls that began earlier end."""

from __future__ import annotations

import contextlib
from typing import Iterator, Set

from ._deadlines import _Interruption, _interruption


class _Closings:
    """Counts the calls of close, for a client and those that with_prefix has made of it. All threads may use it."""

    def __init__(self) -> None:
        self.count = 0
        self._running: Set[_Interruption] = set()

    def add(self) -> None:
        self.count += 1
        for interruption in list(self._running):
            interruption.set("the client was closed")

    @contextlib.contextmanager
    def ending_retries(self, count: int) -> Iterator[None]:
        """Ends the retries of the block's requests once the client has been closed more than count times."""
        interruption = _interruption.get() or _Interruption()
        outer = _interruption.set(interruption)
        self._running.add(interruption)
        try:
            if self.count > count:
                interruption.set("the client was closed")
            yield
        finally:
            self._running.discard(interruption)
            _interruption.reset(outer)
