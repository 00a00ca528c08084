"""Watches and followers for asyncio."""

from __future__ import annotations

import asyncio
import itertools
from typing import Any, Generic, Literal, Optional, Protocol, TypeVar

from ._async_threads import _Job, _Threads
from ._encoding import Seconds, T
from ._errors import Error
from ._follower import Follower
from ._values import Entry, Event, Position
from ._watch import Watch

_BURST = 16  # After so many results, a task lets the others run.
_AnyFeed = TypeVar("_AnyFeed", bound="_AsyncFeed[Any]")
_Polled = TypeVar("_Polled", covariant=True)


class _Feed(Protocol[_Polled]):
    """A Watch or a Follower."""

    def poll(self, timeout: Optional[Seconds] = None) -> Optional[_Polled]: ...

    def close(self) -> None: ...

    def _buffered(self) -> Optional[_Polled]: ...

    def _disconnect(self) -> None: ...


class _AsyncFeed(Generic[T]):
    """What AsyncWatch and AsyncFollower share. A thread runs only while a task waits, so a slow task queues nothing."""

    def __init__(self, feed: _Feed[T], threads: _Threads, op: str) -> None:
        self._feed = feed
        self._threads = threads
        self._op = op
        self._in_use = False  # A task is in poll.
        self._polls = itertools.count(1)
        self._job: Optional[_Job[Optional[T]]] = None  # This is the last poll that has needed a thread.
        self._state: Literal["open", "closed", "canceled"] = "open"
        self._note_progress()

    async def __aenter__(self: _AnyFeed) -> _AnyFeed:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    def __aiter__(self: _AnyFeed) -> _AnyFeed:
        return self

    async def __anext__(self) -> T:
        result = await self.poll()
        if result is None:
            raise StopAsyncIteration
        return result

    async def close(self) -> None:
        """Closes it. Any task may call this; an iteration ends then."""
        self._close("closed")

    async def poll(self, timeout: Optional[Seconds] = None) -> Optional[T]:
        """Waits for the next result, at most for timeout. Returns None if there is none, or after close.

        Canceling the wait closes the watch or follower. To wait for a limited time, pass timeout instead of using asyncio.wait_for.
        """
        if self._state == "canceled":  # returning None would end a loop as if nothing had happened
            raise RuntimeError(f"{self._op}: it is closed, because a wait for it was canceled. To limit a wait, call poll(timeout)")
        if self._state == "closed":
            return None
        if self._in_use:
            raise RuntimeError(f"{self._op}: another task waits for it; give each task its own")
        self._in_use = True
        try:
            result = await self._next(timeout)
        except asyncio.CancelledError:
            self._close("canceled")
            raise
        finally:
            self._in_use = False
        if self._state == "open":
            self._note_progress()
            return result
        return None

    async def _next(self, timeout: Optional[Seconds]) -> Optional[T]:
        """Takes a result that has arrived already without a thread. It lets other tasks run now and then, because many may have arrived."""
        if next(self._polls) % _BURST == 0:
            await asyncio.sleep(0)
        if result := self._feed._buffered():
            return result
        self._job = self._threads.start_wait(lambda: self._feed.poll(timeout), lambda _: self._close("canceled"))
        try:
            return await self._job.result()
        except Error:
            if self._state == "open":
                raise
            return None

    def _close(self, state: Literal["closed", "canceled"]) -> None:
        if self._state != "open":
            return
        self._state = state
        self._feed.close()
        if self._job:  # its thread may still use the socket
            self._job.interruption.set("it was closed")
            self._job.future.add_done_callback(lambda _: self._feed._disconnect())
        else:
            self._feed._disconnect()

    def _note_progress(self) -> None:
        """Copies the cursor or position. That of the feed may be ahead, if its thread has taken a result that no task has received."""
        raise NotImplementedError


class AsyncWatch(_AsyncFeed[Event]):
    """The asyncio version of Watch: use async for, or await poll. One task at a time may use it.

    Canceling a task that waits for an event closes the watch. A new one can continue from its cursor.
    """

    cursor: str  # Watch.cursor describes it.

    def __init__(self, blocking: Watch, threads: _Threads) -> None:
        self._blocking = blocking
        super().__init__(blocking, threads, blocking._op)

    def _note_progress(self) -> None:
        self.cursor = self._blocking.cursor


class AsyncFollower(_AsyncFeed[Entry]):
    """The asyncio version of Follower: use async for, or await poll. One task at a time may use it.

    Canceling a task that waits for an entry closes the follower. A new one can continue after its position.
    """

    position: Optional[Position]  # Follower.position describes it.

    def __init__(self, blocking: Follower, threads: _Threads) -> None:
        self._blocking = blocking
        super().__init__(blocking, threads, blocking._op)

    def _note_progress(self) -> None:
        self.position = self._blocking.position
