"""Makes bulk work yield to the other clients of the cluster. The rules are those of the Go SDK."""

from __future__ import annotations

import contextlib
import contextvars
import threading
import time
from typing import Iterator

from ._cluster import _Cluster
from ._deadlines import _interruption

_REST_FACTOR = 4  # Bulk work rests so many times as long as its last commit took.
_LONGEST_REST = 5.0  # This limits the rest after a commit that was slow for another reason, such as an election.
_SHARED_FOR = 2 * _LONGEST_REST  # A node's report of other clients counts for so long, unless the node responds again.

_is_bulk: contextvars.ContextVar[bool] = contextvars.ContextVar("ringkv bulk", default=False)


@contextlib.contextmanager
def _as_bulk() -> Iterator[None]:
    """Marks the requests of a block as bulk work. Nodes do not take them for another client, and say whether they have any."""
    token = _is_bulk.set(True)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # Python destroys a task of a closed loop outside that task's context.
            _is_bulk.reset(token)


class _Rester:
    """Paces one piece of bulk work. While a node has other clients, the work rests after each commit. All threads may use it."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._rested = 0.0  # The rest for the last commit ends then.
        self._turn = threading.Lock()

    def has_other_clients(self) -> bool:
        return any(time.monotonic() - node.shared_at < _SHARED_FOR for node in self._cluster.nodes)

    def seconds(self) -> float:
        """Returns how long the work must rest before it prepares its next commit."""
        return max(self._rested - time.monotonic(), 0.0) if self.has_other_clients() else 0.0

    def rest(self) -> None:
        """Rests in this thread. The cancellation of its task ends the rest."""
        if interruption := _interruption.get():
            interruption.event.wait(self.seconds())
        else:
            time.sleep(self.seconds())

    @contextlib.contextmanager
    def committing(self) -> Iterator[None]:
        """Measures a commit, even one that fails."""
        began = time.monotonic()
        try:
            yield
        finally:
            now = time.monotonic()
            self._rested = now + min(_REST_FACTOR * (now - began), _LONGEST_REST)

    @contextlib.contextmanager
    def turn(self) -> Iterator[None]:
        """Rests, and then runs a block that commits. While a node has other clients, only one thread at a time does so."""
        with contextlib.ExitStack() as stack:
            if self.has_other_clients():
                stack.enter_context(self._turn)
            self.rest()
            with self.committing():
                yield
