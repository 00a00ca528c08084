"""Locks and ephemeral keys for asyncio."""

from __future__ import annotations

import asyncio
import functools
import threading
from typing import TYPE_CHECKING, Callable, ContextManager, Optional, Type

from ._async_threads import _Job, _Threads
from ._deadlines import _GLANCE, _PARTING
from ._encoding import Data, Seconds, T, _quoted
from ._ephemeral import Ephemeral
from ._lock import Lock

if TYPE_CHECKING:
    from ._async_client import AsyncClient


class _AsyncEvent:
    """A threading.Event as tasks use it."""

    def __init__(self, event: threading.Event, threads: _Threads) -> None:
        self._event = event
        self._threads = threads

    def is_set(self) -> bool:
        """Returns whether it has happened."""
        return self._event.is_set()

    async def wait(self) -> bool:
        """Waits until it has happened, and returns True."""
        abandoned = threading.Event()

        def wait() -> None:
            while not abandoned.is_set() and not self._event.wait(_GLANCE):
                pass

        try:
            await self._threads.start(wait, waits=True).result()
        finally:
            abandoned.set()
        return True


async def _exit(threads: _Threads, held: ContextManager[object], kind: Optional[Type[BaseException]]) -> None:
    """Leaves the with statement of a blocking lock or key. A task that was canceled does not wait for a slow cluster."""
    leave = functools.partial(held.__exit__, kind, None, None)
    if kind and issubclass(kind, asyncio.CancelledError):
        await threads.start(leave).wait_briefly()
    else:
        await threads.finish(leave)


class AsyncLock:
    """Is Lock for asyncio. AsyncClient.lock makes one. Each task needs its own.

    async with kv.lock("nightly", wait=60) as lock:
        await kv.txn().if_lock(lock).put("report", "done").commit()

    Canceling the task ends its wait, and async with then releases the lock. A thread renews the lock, even while the event loop is busy.
    """

    name: Data

    def __init__(self, client: AsyncClient, name: Data, ttl: Seconds, wait: Optional[Seconds], owner: Optional[str]) -> None:
        self.name = name
        self._threads = client._threads
        self._waits = client._waits
        # Each acquisition has its own Lock. Lock.close ends one in any state, and the cleanup after a canceled wait cannot affect the next.
        self._new_lock = functools.partial(client._blocking.lock, name, ttl=ttl, wait=wait, owner=owner)
        self._blocking = self._new_lock()
        self._closed = False

    @property
    def token(self) -> int:
        """The fencing token; 0 before acquire."""
        return self._blocking.token

    @property
    def lost(self) -> _AsyncEvent:
        """Set when the lock is lost: await lost.wait(), or ask lost.is_set()."""
        return _AsyncEvent(self._blocking.lost, self._threads)

    @property
    def done(self) -> _AsyncEvent:
        """Set with lost, and by release."""
        return _AsyncEvent(self._blocking.done, self._threads)

    async def __aenter__(self) -> AsyncLock:
        await self._acquire(Lock.__enter__)
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], *exc: object) -> None:
        await _exit(self._threads, self._give_up(), kind)

    async def acquire(self, wait: Optional[Seconds] = None) -> bool:
        """Is Lock.acquire. After it has returned True, only release or close releases the lock, so prefer async with."""
        return await self._acquire(lambda lock: lock.acquire(wait))

    async def release(self) -> None:
        """Is Lock.release."""
        waiting = self._blocking in self._waits
        lock = self._give_up()
        await self._threads.finish(lock.close if waiting else lock.release)

    async def close(self) -> None:
        """Is Lock.close."""
        self._closed = True
        await self._threads.finish(self._give_up().close)

    def check(self) -> None:
        """Is Lock.check. It sends no request."""
        self._blocking.check()

    def _give_up(self) -> Lock:
        """Returns the current acquisition, for a thread to release. A new one may begin meanwhile."""
        self._blocking._closed = True
        return self._blocking

    async def _acquire(self, acquire: Callable[[Lock], T]) -> T:
        last = self._blocking
        if last in self._waits and not last._closed:
            raise RuntimeError(f"{_quoted('lock', self.name)}: another task waits with this object; call AsyncClient.lock in each task")
        if last.token and not last.done.is_set() and not last._closed:
            raise RuntimeError(f"{_quoted('lock', self.name)}: this object holds it already")
        self._blocking = lock = self._new_lock()
        lock._closed = self._closed

        def undo(job: _Job[T]) -> None:
            lock._parting = max(_PARTING, min(lock._ttl, lock._client._timeout))  # no task waits that long, so it may outlast a failover
            lock.close()
            job.future.exception()  # waits until it has released a lock that was granted meanwhile

        self._waits.add(lock)
        try:
            return await self._threads.wait(lambda: acquire(lock), undo)
        except asyncio.CancelledError:
            lock._closed = True
            raise
        finally:
            self._waits.discard(lock)


class AsyncEphemeral:
    """Is Ephemeral for asyncio. AsyncClient.put_ephemeral makes one.

    async with kv.put_ephemeral("services/shop/10.0.0.7", "10.0.0.7:80", ttl=10) as key:
        await key.done.wait()  # until it is lost
    """

    key: str

    def __init__(self, blocking: Ephemeral, threads: _Threads) -> None:
        self.key = blocking.key
        self._blocking = blocking
        self._threads = threads

    @property
    def done(self) -> _AsyncEvent:
        """Set when the key is lost or closed: await done.wait(), or ask done.is_set()."""
        return _AsyncEvent(self._blocking.done, self._threads)

    async def __aenter__(self) -> AsyncEphemeral:
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], *exc: object) -> None:
        await _exit(self._threads, self._blocking, kind)

    def check(self) -> None:
        """Is Ephemeral.check. It sends no request."""
        self._blocking.check()

    async def close(self, *, timeout: Optional[Seconds] = None) -> None:
        """Is Ephemeral.close."""
        await self._threads.finish(lambda: self._blocking.close(timeout=timeout))
