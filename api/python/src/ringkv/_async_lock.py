"""Locks and ephemeral keys for asyncio."""

from __future__ import annotations

import asyncio
import collections
import concurrent.futures
import contextlib
import functools
import itertools
import math
import threading
import time
from typing import Any, ContextManager, Deque, Dict, Iterator, Optional, Protocol, Type

from ._async_threads import _Job, _Threads
from ._client import Client
from ._deadlines import _GLANCE
from ._encoding import Data, Seconds, _quoted, _seconds
from ._ephemeral import Ephemeral
from ._errors import LockHeldError
from ._lock import Lock
from ._tenure import _Tenure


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
            await self._threads.start_wait(wait, lambda _: abandoned.set()).result()
        finally:
            abandoned.set()
        return True


async def _exit(threads: _Threads, held: ContextManager[object], kind: Optional[Type[BaseException]]) -> None:
    """Leaves the with statement of a blocking lock or key. A task that was canceled does not wait for a slow cluster."""
    leave = functools.partial(held.__exit__, kind, None, None)
    await threads.finish(leave, briefly=kind is not None and issubclass(kind, asyncio.CancelledError))


class _LockWaits:
    """The tasks of a client that wait for locks. Of those that want the same lock, only the first has a thread, and asks the cluster.

    Thousands of threads would stall the event loop, and a lock takes only 1,024 waiters.
    """

    def __init__(self, threads: _Threads) -> None:
        self._threads = threads
        self._admitted: Dict[Lock, asyncio.Future[None]] = {}  # Each future is done when its task shall call the blocking Lock.
        self._queues: Dict[asyncio.AbstractEventLoop, Dict[str, Deque[Lock]]] = {}  # While a loop is open, only it uses its queues.

    def __contains__(self, lock: Lock) -> bool:
        admitted = self._admitted.get(lock)
        return admitted is not None and not admitted.get_loop().is_closed()

    @contextlib.contextmanager
    def queued(self, lock: Lock) -> Iterator[asyncio.Future[None]]:
        """Puts a lock into its queue for the block. Yields a future that is done when it is the first, or is abandoned."""
        self._forget_closed_loops()
        loop = asyncio.get_running_loop()
        waiting = self._queues.setdefault(loop, {}).setdefault(lock._target, collections.deque())
        waiting.append(lock)
        self._admitted[lock] = loop.create_future()
        try:
            self._admit(lock if lock._closed else waiting[0])
            yield self._admitted[lock]
        finally:
            if not loop.is_closed():
                self._leave(loop, lock)

    def _leave(self, loop: asyncio.AbstractEventLoop, lock: Lock) -> None:
        queues = self._queues[loop]
        waiting = queues[lock._target]
        waiting.remove(lock)
        del self._admitted[lock]
        if waiting:
            self._admit(waiting[0])
        else:
            del queues[lock._target]
        if not queues:
            del self._queues[loop]

    def _forget_closed_loops(self) -> None:
        """Drops the queues whose tasks never run again, so that Python can free those tasks."""
        for loop in list(self._queues):
            if loop.is_closed():
                for lock in itertools.chain(*self._queues.pop(loop, {}).values()):
                    del self._admitted[lock]

    def _admit(self, lock: Lock) -> None:
        if not self._admitted[lock].done():
            self._admitted[lock].set_result(None)

    def abandon(self, lock: Lock) -> None:
        """Makes the task that waits for a lock give up. Any thread may call this."""
        lock._closed = True
        if admitted := self._admitted.get(lock):
            self._threads.pool().wakeups(admitted.get_loop()).add(admitted)

    def abandon_all(self) -> None:
        for lock in list(self._admitted):
            self.abandon(lock)


class _AsyncLockClient(Protocol):
    _blocking: Client
    _threads: _Threads
    _waits: _LockWaits


class AsyncLock:
    """The asyncio version of Lock. AsyncClient.lock makes one. Each task needs its own.

    async with kv.lock("nightly", wait=60) as lock:
        await kv.txn().if_lock(lock).put("report", "done").commit()

    Canceling the task ends its wait, and async with then releases the lock. A thread renews the lock, even while the event loop is busy.
    The lock expires if its loop is closed with unfinished tasks, or if async with is in a generator whose task is canceled or fails.

    The tasks of a client get a lock in their order. Only the first of them waits at the cluster, so other clients get turns in between.
    """

    name: Data

    def __init__(self, client: _AsyncLockClient, name: Data, ttl: Seconds, wait: Optional[Seconds], owner: Optional[str]) -> None:
        self.name = name
        self._threads = client._threads
        self._waits = client._waits
        self._wait = wait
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
        if not await self._acquire(None, in_block=True):
            raise LockHeldError(f"{_quoted('lock', self.name)}: the wait was canceled")
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], *exc: object) -> None:
        await _exit(self._threads, self._give_up(), kind)

    async def acquire(self, wait: Optional[Seconds] = None) -> bool:
        """See Lock.acquire. After it has returned True, canceling the task does not release the lock, so prefer async with."""
        return await self._acquire(wait, in_block=False)

    async def release(self) -> None:
        """See Lock.release."""
        waiting = self._blocking in self._waits
        lock = self._give_up()
        await self._threads.finish(lock.close if waiting else lock.release)

    async def close(self) -> None:
        """See Lock.close."""
        self._closed = True
        await self._threads.finish(self._give_up().close)

    def check(self) -> None:
        """See Lock.check. It sends no request."""
        self._blocking.check()

    def _give_up(self) -> Lock:
        """Returns the current acquisition, for a thread to release. A new one may begin meanwhile."""
        self._waits.abandon(self._blocking)
        return self._blocking

    def _begin_acquisition(self) -> Lock:
        last = self._blocking
        if not last._closed:
            if last in self._waits:
                raise RuntimeError(f"{_quoted('lock', self.name)}: another task waits with this object; call AsyncClient.lock in each task")
            last._require_no_holder()
        self._blocking = self._new_lock()
        self._blocking._closed = self._closed
        return self._blocking

    async def _acquire(self, wait: Optional[Seconds], *, in_block: bool) -> bool:
        """Asks for the lock when the task is the first in its queue. If wait is over before that, it tries once, and says who holds it."""
        wait = self._wait if wait is None else wait
        until = time.monotonic() + (math.inf if wait is None else _seconds(wait))
        lock = self._begin_acquisition()
        lock._task_tenure = _Tenure(_quoted("lock", self.name), self, in_block=in_block)

        def acquire() -> object:
            return lock.__enter__() if in_block else lock.acquire()

        with self._waits.queued(lock) as admitted:
            if not admitted.done():
                await asyncio.wait([admitted], timeout=until - time.monotonic())
            if lock._closed:
                return False
            lock._wait = max(until - time.monotonic(), 0.0)
            try:
                acquired = await self._threads.wait(acquire, functools.partial(_release_late, lock))
            except asyncio.CancelledError:
                lock._closed = True
                raise
        if acquired and lock._closed:  # another task has ended the wait before this one has seen the grant, and may have released it
            await self._threads.finish(lock.close)
            return False
        return bool(acquired)


def _release_late(lock: Lock, acquiring: _Job[Any]) -> None:
    """Ends the wait of a task that is canceled, or whose loop is closed. Returns when a lock that was granted meanwhile is released."""
    lock._close_patiently()
    concurrent.futures.wait([acquiring.future])


class AsyncEphemeral:
    """The asyncio version of Ephemeral. AsyncClient.put_ephemeral makes one.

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
        self._blocking._tenure = _Tenure(self._blocking._op, self, in_block=True)
        return self

    async def __aexit__(self, kind: Optional[Type[BaseException]], *exc: object) -> None:
        await _exit(self._threads, self._blocking, kind)

    def check(self) -> None:
        """See Ephemeral.check. It sends no request."""
        self._blocking.check()

    async def close(self, *, timeout: Optional[Seconds] = None) -> None:
        """See Ephemeral.close."""
        await self._threads.finish(lambda: self._blocking.close(timeout=timeout))
