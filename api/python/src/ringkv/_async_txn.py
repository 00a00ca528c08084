"""Transactions for asyncio. They collect their conditions and operations in a blocking transaction."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
from typing import Any, Awaitable, Callable, Coroutine, Dict, Iterable, List, Optional, Sequence, TypeVar, Union, cast

from ._async_lock import AsyncLock
from ._async_threads import _Threads
from ._client import Client
from ._encoding import Data, Seconds, T, _bytes, _key_list
from ._functions import _refuse_coroutine, _refuse_generator_over
from ._hook import Call, _inside, _reporting
from ._lock import Lock
from ._runs import _Runs, _Stale
from ._tx import Tx
from ._txn import Txn, _Op, _Operations
from ._values import Item, TxnResult

_AsyncOps = TypeVar("_AsyncOps", bound="_AsyncOperations")


class _AsyncOperations(_Operations):
    """Passes conditions and operations on. They send no request, so they are not awaited."""

    def __init__(self, blocking: _Operations, threads: _Threads) -> None:
        super().__init__(blocking._client)
        self._target = blocking
        self._threads = threads

    def if_lock(self: _AsyncOps, lock: Union[AsyncLock, Lock]) -> _AsyncOps:
        """Requires that the lock is still held. Otherwise a LockLostError is raised, here or by the commit."""
        return super().if_lock(lock._blocking if isinstance(lock, AsyncLock) else lock)

    def _add_condition(self: _AsyncOps, condition: Dict[str, Any]) -> _AsyncOps:
        self._target._add_condition(condition)
        return self

    def _append(self: _AsyncOps, op: _Op) -> _AsyncOps:
        self._target._append(op)
        return self


class AsyncTxn(_AsyncOperations):
    """The asyncio version of Txn. Only commit is awaited.

    await kv.txn().add("acct/1", -100, min=0).add("acct/2", 100).commit()
    """

    def __init__(self, blocking: Txn, threads: _Threads) -> None:
        super().__init__(blocking, threads)
        self._blocking = blocking

    def get(self, key: Data) -> AsyncTxn:
        """See Txn.get."""
        self._blocking.get(key)
        return self

    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100, keys_only: bool = False) -> AsyncTxn:
        """See Txn.list."""
        self._blocking.list(prefix, start=start, end=end, limit=limit, keys_only=keys_only)
        return self

    def otherwise(self) -> AsyncTxn:
        """See Txn.otherwise."""
        self._blocking.otherwise()
        return self

    async def commit(self, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None) -> TxnResult:
        """See Txn.commit."""
        return await self._threads.request(lambda left: self._blocking.commit(idempotency_key=idempotency_key, timeout=left), timeout)


class AsyncTx(_AsyncOperations):
    """The asyncio version of Tx. Reads are awaited, and several may run at a time. Writes and conditions are not awaited.

    async def withdraw(tx):
        balance = await tx.get("acct/1")
        tx.put("acct/1", str(balance.number - 30))
    """

    def __init__(self, blocking: Tx, threads: _Threads) -> None:
        super().__init__(blocking, threads)
        self._blocking = blocking
        self._reads: List[Coroutine[Any, Any, Any]] = []

    def get(self, key: Data) -> Coroutine[Any, Any, Optional[Item]]:
        """See Tx.get."""
        return self._read(lambda: self._blocking.get(key), [_bytes(key, "key")])

    def get_many(self, keys: Iterable[Data]) -> Coroutine[Any, Any, List[Optional[Item]]]:
        """See Tx.get_many."""
        names = _key_list(keys)
        return self._read(lambda: self._blocking.get_many(names), names)

    def check(self) -> Coroutine[Any, Any, None]:
        """See Tx.check."""
        return self._read(self._blocking.check, [])

    def list(self, prefix: Data, *, start: Data = "", end: Data = "", limit: int = 100) -> Coroutine[Any, Any, List[Item]]:
        """See Tx.list."""
        return self._read(lambda: self._blocking.list(prefix, start=start, end=end, limit=limit), [_bytes(prefix, "prefix")])

    def _read(self, call: Callable[[], T], keys: Sequence[bytes]) -> Coroutine[Any, Any, T]:
        read = self._request(call, keys)
        self._reads.append(read)
        return read

    def _check_result(self, result: object) -> None:
        """Raises a TypeError if the function must not commit. A read that it has not awaited is true, so it may have decided wrongly."""
        forgotten = [read for read in self._reads if inspect.getcoroutinestate(read) == inspect.CORO_CREATED]
        for read in forgotten:
            read.close()
        if forgotten:
            raise TypeError("a read of the transaction was never awaited, so nothing is committed: write await tx.get(key)")
        _refuse_generator_over(self, result)

    async def _request(self, call: Callable[[], T], keys: Sequence[bytes] = ()) -> T:
        """Runs a call in a thread. If it reads keys that have a queue, the task first waits there, without a thread."""
        if self._blocking._runs.must_queue(keys):
            await _await_slot(self._blocking._runs, keys)
        return await self._threads.request(lambda _: call(), self._blocking._left())  # the call knows the deadline of the transaction

    async def _attempt(self, fn: Callable[[AsyncTx], Awaitable[T]]) -> T:
        """See Tx._attempt. No thread waits while fn runs."""
        tx = self._blocking
        try:
            try:
                result = await fn(self)
            finally:
                tx._finished = True
        except Exception as raised:
            await self._request(functools.partial(tx._check_reads, raised))
            raise
        self._check_result(result)
        await self._request(tx._commit)
        return result


class _SlotWaiter:
    """Wakes a task that waits for a slot. Any thread may call set."""

    def __init__(self) -> None:
        self.granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def set(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed. The queue stalls, and is abandoned.
            self.granted.get_loop().call_soon_threadsafe(self.granted.set_result, None)


async def _await_slot(runs: _Runs, keys: Sequence[bytes], *, create: bool = False) -> None:
    """Is _Runs.await_slot for a task."""
    waiter = _SlotWaiter()
    for seconds in runs.slot_waits(keys, waiter, create=create):
        await asyncio.wait([waiter.granted], timeout=seconds)


async def _call_and_await(what: str, fn: Callable[..., Union[Awaitable[T], T]], *args: object) -> T:
    """Runs a function of the program for an AsyncClient, be it plain or async def. Its calls reach the hook as calls of their own."""
    with _inside(None):
        result = fn(*args)
        if inspect.isawaitable(result):
            result = await result
    return _refuse_coroutine(cast(T, result), what, "await it inside the function")


async def _transact(client: Client, threads: _Threads, call: Call, fn: Callable[[AsyncTx], Awaitable[T]], timeout: Optional[Seconds]) -> T:
    """See Client.run_transaction. It reports call to the hook, in the task."""
    runs = _Runs(client, client._limit(timeout))
    with _reporting(client._hook, call):
        try:
            return await _run_until_committed(client, threads, runs, fn)
        finally:
            runs.end()
            if runs.reservation:  # The task was canceled, or its function has written nothing.
                await threads.finish(runs.release, briefly=True)


async def _run_until_committed(client: Client, threads: _Threads, runs: _Runs, fn: Callable[[AsyncTx], Awaitable[T]]) -> T:
    while True:
        runs.begin()
        tx = Tx(client, runs)
        try:
            return await AsyncTx(tx, threads)._attempt(fn)
        except _Stale as e:
            stale = e
        if runs.reservation:
            await threads.finish(runs.release)
        await asyncio.sleep(runs.pause_after(stale))
        await _await_slot(runs, stale.lost, create=True)
        reserve = functools.partial(runs.reserve_for_next_run, tx._keys_to_reserve(stale))
        await threads.start_wait(reserve, lambda _: runs.end()).result()
