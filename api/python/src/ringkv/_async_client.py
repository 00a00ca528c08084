"""The client for asyncio."""

from __future__ import annotations

import asyncio
import copy
import functools
import threading
from datetime import datetime, timedelta
from typing import (
    Any, AsyncGenerator, Awaitable, Callable, ContextManager, Iterable, List, Mapping, Optional, Sequence, Tuple, Union, overload,
)

from ._async_group import _LoopCalls, _work
from ._async_lock import AsyncEphemeral, AsyncLock, _LockWaits
from ._async_opening import _Opening, _OpeningFeed, _create_ephemeral, _open
from ._async_threads import _Threads
from ._async_txn import AsyncTx, AsyncTxn, _call_and_await, _transact
from ._async_watch import AsyncFollower, AsyncWatch
from ._bulk import _as_bulk
from ._claim import _Dispatcher
from ._client import Client
from ._encoding import OMITTED, Data, Document, Seconds, T, _Omissible, _bytes, _json_copy, _key_list, _text
from ._fields import Operand
from ._filters import Filter, OnMisfits
from ._follower import _EntryPages
from ._functions import _require_function
from ._group_worker import _Worker
from ._hook import Call, _reporting
from ._listing import _Listing
from ._outcomes import Written
from ._query import _Query
from ._totals import Bound, _Total
from ._update_calls import _UPDATE_FUNCTION
from ._updater import _MOST_UPDATED, _Updater
from ._values import (
    ConsumerGroup, DeleteJournalResult, Entry, Event, GroupEntry, IndexStatus, Item, JournalProblem, Position, TotalsGroup, TrimResult,
    UpdateAllStatus,
)


class AsyncClient:
    """The asyncio version of Client, with the same methods and arguments. Client documents them. Make one for the whole program.

    kv = ringkv.AsyncClient()
    await kv.put("acct/1", "150")
    async for item in kv.list("acct/"):
        print(item.key, item.number)

    It runs a Client in threads of its own, and does not use asyncio's default executor. Up to 128 requests run at a time, each in a
    thread, and further ones wait. A request stops counting towards that limit after 0.5 s. One that has been queued for half of its
    timeout raises an UnavailableError. Each lock that tasks wait for has a thread too, and so has each task that waits for an event.

    Canceling a task ends its wait for a lock, and closes the watch that it waits for. It ends the retries of a write, but the write may
    still happen. To settle that, pass an idempotency_key, and make the same call again.

    Only the constructor blocks, while it reads the files of ca and token_file. It needs no event loop, and several loops may share the
    client. hook is an ordinary context manager. It may run in a thread or on the event loop, with the context variables of the task.
    """

    def __init__(
        self, *nodes: str, ca: Optional[str] = None, token: Optional[str] = None, token_file: Optional[str] = None,
        timeout: Seconds = 30.0, exactly_once: bool = True, direct: bool = False, name: str = "",
        hook: Optional[Callable[[Call], ContextManager[object]]] = None,
    ) -> None:
        self._blocking = Client(
            *nodes, ca=ca, token=token, token_file=token_file, timeout=timeout, exactly_once=exactly_once, direct=direct, name=name,
            hook=hook,
        )
        self._threads = _Threads(self._blocking)
        self._waits = _LockWaits(self._threads)

    async def __aenter__(self) -> AsyncClient:
        self._threads.pool().set_closed(False)
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.close()

    async def close(self) -> None:
        """See Client.close. Threads end too, as soon as their calls have ended. Watches and held locks remain."""
        self._waits.abandon_all()
        self._threads.close()
        await self._threads.finish(self._blocking.close)

    def with_prefix(self, prefix: Data) -> AsyncClient:
        """See Client.with_prefix. Both clients share their threads and connections, so close of either closes both."""
        confined = copy.copy(self)
        confined._blocking = self._blocking.with_prefix(prefix)
        return confined

    # Keys

    async def get(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> Optional[Item]:
        """See Client.get."""
        return await self._threads.request(lambda left: self._blocking.get(key, stale=stale, timeout=left), timeout)

    async def exists(self, key: Data, *, stale: bool = False, timeout: Optional[Seconds] = None) -> bool:
        """See Client.exists."""
        return await self._threads.request(lambda left: self._blocking.exists(key, stale=stale, timeout=left), timeout)

    async def get_many(self, keys: Iterable[Data], *, timeout: Optional[Seconds] = None) -> List[Optional[Item]]:
        """See Client.get_many."""
        names = _key_list(keys)  # a generator of the program must run on the event loop
        return await self._threads.request(lambda left: self._blocking.get_many(names, timeout=left), timeout)

    async def put_many(
        self, values: Mapping[Any, Data], *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> List[Written]:
        """See Client.put_many."""
        put = functools.partial(self._blocking.put_many, values, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type)
        return await self._threads.request(lambda left: put(timeout=left), timeout)

    async def put(
        self, key: Data, value: Data, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False,
        content_type: Optional[str] = None, if_version: _Omissible[int] = OMITTED, if_absent: bool = False,
        if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """See Client.put."""
        put = functools.partial(
            self._blocking.put, key, value, ttl=ttl, keep_ttl=keep_ttl, content_type=content_type, if_version=if_version,
            if_absent=if_absent, if_exists=if_exists, idempotency_key=idempotency_key,
        )
        return await self._threads.request(lambda left: put(timeout=left), timeout)

    async def put_json(
        self, key: Data, value: Any, *, ttl: Optional[Seconds] = None, keep_ttl: bool = False, if_version: _Omissible[int] = OMITTED,
        if_absent: bool = False, if_exists: bool = False, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """See Client.put_json."""
        put = functools.partial(
            self._blocking.put_json, key, _json_copy(value, "value"), ttl=ttl, keep_ttl=keep_ttl, if_version=if_version,
            if_absent=if_absent, if_exists=if_exists, idempotency_key=idempotency_key,
        )  # Other tasks may change the value while a thread encodes it, so the thread gets a copy.
        return await self._threads.request(lambda left: put(timeout=left), timeout)

    async def delete(
        self, key: Data, *, if_version: _Omissible[int] = OMITTED, if_exists: bool = False,
        idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Written:
        """See Client.delete."""
        delete = functools.partial(self._blocking.delete, key, if_version=if_version, if_exists=if_exists, idempotency_key=idempotency_key)
        return await self._threads.request(lambda left: delete(timeout=left), timeout)

    async def delete_prefix(self, prefix: Data, *, timeout: Optional[Seconds] = None) -> int:
        """See Client.delete_prefix. Canceling the task stops it after the batch that is under way."""
        return await self._threads.request(lambda left: self._blocking.delete_prefix(prefix, timeout=left), timeout)

    async def touch(
        self, key: Data, ttl: Optional[Seconds] = None, *, idempotency_key: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> bool:
        """See Client.touch."""
        touch = functools.partial(self._blocking.touch, key, ttl, idempotency_key=idempotency_key)
        return await self._threads.request(lambda left: touch(timeout=left), timeout)

    async def add(
        self, key: Data, by: int = 1, *, min: _Omissible[int] = OMITTED, max: _Omissible[int] = OMITTED,
        ttl: Optional[Seconds] = None, field: _Omissible[str] = OMITTED, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> int:
        """See Client.add."""
        add = functools.partial(self._blocking.add, key, by, min=min, max=max, ttl=ttl, field=field, idempotency_key=idempotency_key)
        return await self._threads.request(lambda left: add(timeout=left), timeout)

    async def patch(
        self, key: Data, patch: Document, *, if_version: _Omissible[int] = OMITTED, idempotency_key: Optional[str] = None,
        version_only: bool = False, timeout: Optional[Seconds] = None,
    ) -> Item:
        """See Client.patch."""
        change = functools.partial(
            self._blocking.patch, key, patch, if_version=if_version, idempotency_key=idempotency_key, version_only=version_only,
        )
        return await self._threads.request(lambda left: change(timeout=left), timeout)

    async def append(
        self, key: Data, value: Union[Data, Document], *, ttl: Optional[Seconds] = None, content_type: Optional[str] = None,
        include: Optional[Mapping[str, Data]] = None, stamp: Optional[str] = None, idempotency_key: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> Position:
        """See Client.append."""
        append = functools.partial(
            self._blocking.append, key, value, ttl=ttl, content_type=content_type, include=include, stamp=stamp,
            idempotency_key=idempotency_key,
        )
        return await self._threads.request(lambda left: append(timeout=left), timeout)

    def put_ephemeral(self, key: Data, value: Data, *, ttl: Seconds = 30.0, timeout: Optional[Seconds] = None) -> _Opening[AsyncEphemeral]:
        """See Client.put_ephemeral. Use the result in async with, or await it."""
        create = functools.partial(self._blocking.put_ephemeral, key, value, ttl=ttl, timeout=timeout)
        return _Opening(_create_ephemeral(self._threads, create))

    async def list(
        self, prefix: Data = "", *, start: Data = "", end: Data = "", limit: Optional[int] = None, keys_only: bool = False,
        reverse: bool = False, snapshot: bool = False, delimiter: Data = "", where: Sequence[Filter] = (), on_misfits: OnMisfits = None,
        timeout: Optional[Seconds] = None,
    ) -> AsyncGenerator[Item, None]:
        """See Client.list, for async for."""
        listing = _Listing(self._blocking, prefix, start, end, limit, keys_only, reverse, snapshot, delimiter, where, on_misfits)
        while not listing.ended:
            items = await self._threads.request(listing.next_page, timeout)
            listing.misfits.warn(listing.ended)
            for item in items:
                yield item

    async def count(self, prefix: Data = "", *, timeout: Optional[Seconds] = None) -> int:
        """See Client.count."""
        return await self._threads.request(lambda left: self._blocking.count(prefix, timeout=left), timeout)

    # Indexes and totals

    async def create_index(
        self, name: str, prefix: Data, fields: Sequence[str], *, optional: Sequence[str] = (), all_keys: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> IndexStatus:
        """See Client.create_index. Canceling the task ends the wait, but not the build."""
        create = functools.partial(self._blocking.create_index, name, prefix, fields, optional=optional, all_keys=all_keys)
        return await self._threads.request(lambda left: create(timeout=None if timeout is None else left), timeout)

    async def drop_index(self, name: str, *, timeout: Optional[Seconds] = None) -> None:
        """See Client.drop_index."""
        await self._threads.request(lambda left: self._blocking.drop_index(name, timeout=left), timeout)

    async def indexes(self, *, timeout: Optional[Seconds] = None) -> List[IndexStatus]:
        """See Client.indexes."""
        return await self._threads.request(lambda left: self._blocking.indexes(timeout=left), timeout)

    async def query(
        self, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED, end: _Omissible[Operand] = OMITTED,
        misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None, reverse: bool = False,
        limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> AsyncGenerator[Item, None]:
        """See Client.query, for async for."""
        query = _Query(self._blocking, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        while not query.ended:
            items = await self._threads.request(query.next_page, timeout)
            query.misfits.warn(query.ended)
            for item in items:
                yield item

    async def query_page(
        self, name: str, *, equal: Sequence[Operand] = (), start: _Omissible[Operand] = OMITTED, end: _Omissible[Operand] = OMITTED,
        misfits: bool = False, where: Sequence[Filter] = (), on_misfits: OnMisfits = None, reverse: bool = False,
        limit: Optional[int] = None, keys_only: bool = False, cursor: Optional[str] = None, timeout: Optional[Seconds] = None,
    ) -> Tuple[List[Item], Optional[str]]:
        """See Client.query_page."""
        query = _Query(self._blocking, name, equal, start, end, misfits, where, on_misfits, reverse, limit, keys_only, cursor)
        page = await self._threads.request(query.one_page, timeout)
        query.misfits.warn()
        return page

    def claim(self, index: str, *, equal: Sequence[Operand] = (), lease: Seconds = 30.0) -> AsyncGenerator[Item, None]:
        """See Client.claim, for async for. It needs no thread while it rests. If a canceled task has just claimed, the lease expires."""
        dispatcher = _Dispatcher(self._blocking, index, equal, lease)

        async def claims() -> AsyncGenerator[Item, None]:
            while not dispatcher.ended:
                item = await self._threads.request(dispatcher.attempt, None)
                dispatcher.misfits.warn()
                if item:
                    yield item
                elif not dispatcher.ended:
                    await asyncio.sleep(dispatcher.rest)

        return claims()

    async def totals(
        self, prefix: Data = "", *, start: Bound = OMITTED, end: Bound = OMITTED, index: _Omissible[str] = OMITTED,
        equal: Sequence[Operand] = (), where: Sequence[Filter] = (), group_by: Sequence[str] = (), of: Sequence[str] = (),
        on_misfits: OnMisfits = None, timeout: Optional[Seconds] = None,
    ) -> List[TotalsGroup]:
        """See Client.totals."""
        total = _Total(self._blocking, prefix, start, end, index, equal, where, group_by, of, on_misfits)
        groups = await self._threads.request(total.groups, total.limit(timeout))
        total.misfits.warn()
        return groups

    # Transactions

    def txn(self) -> AsyncTxn:
        """See Client.txn. Await the commit of the result."""
        return AsyncTxn(self._blocking.txn(), self._threads)

    @overload
    async def run_transaction(self, fn: Callable[[AsyncTx], Awaitable[T]], *, timeout: Optional[Seconds] = None) -> T: ...

    @overload
    async def run_transaction(self, fn: Callable[[AsyncTx], T], *, timeout: Optional[Seconds] = None) -> T: ...

    async def run_transaction(self, fn: Callable[[AsyncTx], Any], *, timeout: Optional[Seconds] = None) -> Any:
        """See Client.run_transaction. fn is an async def function, or a plain one that does not read. It runs in the caller's task.

        If the task is canceled while fn runs, nothing is written. If it is canceled during the commit, the outcome is unknown.
        """
        what = "the function of a transaction"
        _require_function(fn, what)
        return await _transact(self._blocking, self._threads, Call("txn", ""), functools.partial(_call_and_await, what, fn), timeout)

    async def update(
        self, key: Data, fn: Callable[[Optional[Item]], Union[Awaitable[Optional[Data]], Data, None]], *, timeout: Optional[Seconds] = None,
    ) -> None:
        """See Client.update. fn is an async def function or a plain one."""
        what = "the function of update"
        _require_function(fn, what)

        async def change(tx: AsyncTx) -> None:
            old = await tx.get(key)
            tx._blocking._replace(key, old, await _call_and_await(what, fn, old))

        await _transact(self._blocking, self._threads, Call("update", _text(_bytes(key, "key"))), change, timeout)

    async def update_all(
        self, prefix: Data, fn: Callable[[Item], Union[Awaitable[Optional[Document]], Document, None]], *, progress_key: Data,
        where: Sequence[Filter] = (), on_misfits: OnMisfits = None, change: str = "", dry_run: bool = False,
        on_progress: Optional[Callable[[UpdateAllStatus], object]] = None,
    ) -> UpdateAllStatus:
        """See Client.update_all. fn and on_progress are async def functions or plain ones, and run in the caller's task.

        Canceling the task stops it after the transaction that is under way. The same call then continues the change.
        """
        _require_function(fn, _UPDATE_FUNCTION)
        if on_progress is not None:
            _require_function(on_progress, "on_progress")
        updater = _Updater(self._blocking, prefix, progress_key, where, on_misfits, change, dry_run)
        with _reporting(self._blocking._hook, Call("update all", _text(_bytes(prefix, "prefix")))), _as_bulk():
            try:
                await self._threads.request(functools.partial(updater.start, on_progress is not None), None)
                while not updater.complete:
                    await asyncio.sleep(updater.rest())
                    for count, item in enumerate(await self._threads.request(updater.read, None), 1):
                        updater.add(item, await _call_and_await(_UPDATE_FUNCTION, fn, item))
                        if count % _MOST_UPDATED == 0:  # A plain function would keep the event loop for a whole page.
                            await asyncio.sleep(0)
                    if await self._threads.request(updater.write, None) and on_progress:
                        await _call_and_await("on_progress", on_progress, updater.estimate())
            finally:
                updater.runs.end()
                if updater.runs.reservation:
                    await self._threads.finish(updater.runs.release, briefly=True)
        updater.misfits.warn()
        return updater.status()

    # Locks and watches

    def lock(self, name: Data, *, ttl: Seconds = 30.0, wait: Optional[Seconds] = None, owner: Optional[str] = None) -> AsyncLock:
        """See Client.lock. Use the result in async with, or await its acquire."""
        return AsyncLock(self, name, ttl, wait, owner)

    def watch(
        self, prefix: Data = "", *, key: _Omissible[Data] = OMITTED, initial: bool = False, cursor: Optional[str] = None,
        timeout: Optional[Seconds] = None,
    ) -> _OpeningFeed[AsyncWatch, Event]:
        """See Client.watch. The watch begins when you use the result in async with or async for, or await it."""
        watch = functools.partial(self._blocking.watch, prefix, key=key, initial=initial, cursor=cursor, timeout=timeout)
        return _OpeningFeed(_open(self._threads, watch, AsyncWatch))

    # Journals

    def follow(
        self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None,
    ) -> _OpeningFeed[AsyncFollower, Entry]:
        """See Client.follow. The follower begins when you use the result in async with or async for, or await it."""
        return _OpeningFeed(_open(self._threads, functools.partial(self._blocking.follow, key, after, timeout=timeout), AsyncFollower))

    async def entries(
        self, key: Data, after: Union[Position, Data, None] = None, *, timeout: Optional[Seconds] = None,
    ) -> AsyncGenerator[Entry, None]:
        """See Client.entries, for async for."""
        pages = _EntryPages(self._blocking, key, after)
        while not pages.ended:
            for entry in await self._threads.request(pages.next_page, timeout):
                yield entry

    async def seek(self, key: Data, stamp: str, since: Union[datetime, timedelta], *, timeout: Optional[Seconds] = None) -> Position:
        """See Client.seek."""
        return await self._threads.request(lambda left: self._blocking.seek(key, stamp, since, timeout=left), timeout)

    async def trim(
        self, key: Data, *, before: Optional[int] = None, keep: Optional[int] = None, older_than: Union[datetime, timedelta, None] = None,
        stamp: str = "", positions: Union[str, Iterable[str]] = (), no_consumers: bool = False, dry_run: bool = False,
        timeout: Optional[Seconds] = None,
    ) -> TrimResult:
        """See Client.trim. Canceling the task stops it after the step that is under way."""
        trim = functools.partial(
            self._blocking.trim, key, before=before, keep=keep, older_than=older_than, stamp=stamp, positions=positions,
            no_consumers=no_consumers, dry_run=dry_run,
        )
        return await self._threads.request(lambda left: trim(timeout=left), timeout)

    async def delete_journal(
        self, key: Data, *, older_than: _Omissible[Union[datetime, timedelta]] = OMITTED, stamp: str = "",
        positions: Union[str, Iterable[str]] = (),
        no_consumers: bool = False, dry_run: bool = False, timeout: Optional[Seconds] = None,
    ) -> DeleteJournalResult:
        """See Client.delete_journal. Canceling the task stops it after the step that is under way."""
        delete = functools.partial(
            self._blocking.delete_journal, key, older_than=older_than, stamp=stamp, positions=positions, no_consumers=no_consumers,
            dry_run=dry_run,
        )
        return await self._threads.request(lambda left: delete(timeout=left), timeout)

    async def consume(
        self, *, journals: str, positions: str, handle: Callable[[AsyncTx, GroupEntry], object],
        stop: Union[asyncio.Event, threading.Event, None] = None, on_problem: Optional[Callable[[JournalProblem], object]] = None,
        effects: Union[Data, Iterable[Data], None] = None, from_first_left: bool = False, from_now: bool = False,
        concurrency: Optional[int] = None, takeover: Seconds = 15.0, timeout: Optional[Seconds] = None, max_lag: Optional[Seconds] = None,
    ) -> None:
        """See Client.consume. handle and on_problem are async def functions or plain ones. Each call of them is a task on the event loop.

        Setting stop lets running calls of handle finish. Canceling the task cancels those calls, and they commit nothing. In both cases the
        worker leaves its group. If timeout is given, a call of handle that exceeds it is canceled too.
        """
        _require_function(handle, "handle")
        if on_problem is not None:
            _require_function(on_problem, "on_problem")
        calls = _LoopCalls()
        handle_on_loop = functools.partial(calls.handle, handle, self._threads, timeout)
        report = functools.partial(calls.report, on_problem) if on_problem else None
        worker = _Worker(
            self._blocking, journals, positions, handle_on_loop, report, effects, from_first_left, from_now, concurrency, takeover, timeout,
            max_lag,
        )
        await _work(worker, self._threads, calls, stop)

    async def groups(self, *, timeout: Optional[Seconds] = None) -> List[ConsumerGroup]:
        """See Client.groups."""
        return await self._threads.request(lambda left: self._blocking.groups(timeout=left), timeout)
