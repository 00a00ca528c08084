"""Makes bulk work yield to the other clients of the cluster. The rules are those of the Go SDK."""

from __future__ import annotations

import contextlib
import contextvars
import time
from typing import Iterator

from ._cluster import _Cluster
from ._deadlines import _interruption

_REST_FACTOR = 4  # Bulk work rests so many times as long as its last commit took.
_LONGEST_REST = 5.0  # This limits the rest after a commit that was slow for another reason, such as an election.
_OTHER_CLIENTS_FOR = 2 * _LONGEST_REST  # A node's report of other clients counts for so long, unless the node responds again.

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
    """Paces one piece of bulk work. While a node has other clients, the work rests after each commit."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._rested = 0.0  # The rest for the last commit ends then.

    def has_other_clients(self) -> bool:
        return any(time.monotonic() - node.other_clients_at < _OTHER_CLIENTS_FOR for node in self._cluster.nodes)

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
    def working(self) -> Iterator[None]:
        """Measures a commit or a read, even one that fails. The longest of them decides the next rest."""
        began = time.monotonic()
        try:
            yield
        finally:
            now = time.monotonic()
            self._rested = max(self._rested, now + min(_REST_FACTOR * (now - began), _LONGEST_REST))
