"""What the parts of the client need from Client, which imports them all.

A part that needs more extends one of these protocols in its own module. Client inherits from none: the type checker compares them.
"""

from __future__ import annotations

from typing import Callable, ContextManager, Iterator, List, Optional, Protocol, Sequence

from ._answer import _Answer
from ._cluster import _Cluster
from ._encoding import Data, Seconds
from ._hook import Call
from ._request import _Request
from ._values import Item


class _Requester(Protocol):
    """Sends requests for the keys with one prefix."""

    _prefix: bytes  # Nodes know each key and lock with this prefix, and the program names them without it.
    _timeout: float  # This is the time limit of a call that is given none, in seconds.
    _exactly_once: bool
    _cluster: _Cluster
    _hook: Optional[Callable[[Call], ContextManager[object]]]

    def _limit(self, timeout: Optional[Seconds]) -> float:
        """Returns the seconds that a call with this timeout may take."""

    def _send(self, request: _Request, timeout: Optional[Seconds]) -> _Answer:
        """Sends a request with all its retries. It raises an Error unless the answer is a result."""


class _Reader(_Requester, Protocol):
    """Reads keys too. Client documents the methods."""

    def get(self, key: Data, *, timeout: Optional[Seconds] = None) -> Optional[Item]: ...

    def list(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", limit: Optional[int] = None, keys_only: bool = False,
        reverse: bool = False, delimiter: Data = "", timeout: Optional[Seconds] = None,
    ) -> Iterator[Item]: ...

    def _snapshot(self, keys: Sequence[Data], timeout: Optional[Seconds]) -> List[Optional[Item]]: ...
