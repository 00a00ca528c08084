"""Runs a worker of a consumer group for asyncio. The worker has its threads, and the program's functions run on the event loop."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextvars
import functools
import inspect
import math
import threading
from typing import Any, Awaitable, Callable, Optional, Set, Union, cast

from ._async_threads import _CANCELED, _Job, _Threads
from ._async_txn import AsyncTx, _call_and_await
from ._encoding import Seconds, _seconds
from ._group_worker import _Worker
from ._hook import _background
from ._tx import Tx
from ._values import GroupEntry, JournalProblem


class _LoopCalls:
    """Runs the functions of one call of AsyncClient.consume as tasks, while a thread of the worker waits for each."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()
        self._tasks: Set[asyncio.Task[Any]] = set()  # Only the event loop uses this and _canceled.
        self._canceled = False
        self._abandoned: concurrent.futures.Future[object] = concurrent.futures.Future()  # It is done once the loop is closed.

    def handle(
        self, handle: Callable[[AsyncTx, GroupEntry], object], threads: _Threads, timeout: Optional[Seconds], tx: Tx, entry: GroupEntry,
    ) -> object:
        """Runs handle on the event loop, and waits for it. A thread of the worker calls this for each entry."""

        async def run() -> object:
            async_tx = AsyncTx(tx, threads)
            result = await _call_and_await("handle", handle, async_tx, entry)
            async_tx._check_result(result)
            return result

        limit = math.inf if timeout is None else _seconds(timeout)
        return self._run_on_loop(run, limit)

    def report(self, on_problem: Callable[[JournalProblem], object], problem: JournalProblem) -> None:
        """Runs on_problem on the event loop, and waits for it."""
        run = functools.partial(_call_and_await, "on_problem", on_problem, problem)
        self._run_on_loop(run, math.inf)

    def _run_on_loop(self, run: Callable[[], Awaitable[object]], limit: float) -> object:
        tracked = self._track(run)
        try:
            future = asyncio.run_coroutine_threadsafe(tracked, self._loop)
        except RuntimeError:  # the loop is closed, and the worker is about to learn that
            tracked.close()
            return self._abandoned.result()
        seconds = min(limit, threading.TIMEOUT_MAX)
        done = concurrent.futures.wait([future, self._abandoned], seconds, concurrent.futures.FIRST_COMPLETED).done
        if not done:
            future.cancel()
            raise TimeoutError(f"handle was canceled, because consume has timeout={limit:g}")
        return done.pop().result()  # a CancelledError arrives as that of concurrent.futures, which is an ordinary Exception

    async def _track(self, run: Callable[[], Awaitable[object]]) -> object:
        # The task inherits the context of the worker's thread, such as the hook's span. It gets the other variables from the caller.
        inherited = contextvars.copy_context()
        for variable, value in self._context.items():
            if variable not in inherited:
                variable.set(value)
        task = cast("asyncio.Task[Any]", asyncio.current_task())
        self._tasks.add(task)
        try:
            result = None if self._canceled else await run()
        finally:
            self._tasks.discard(task)
        if self._canceled:  # even if the function has caught its cancellation
            raise asyncio.CancelledError()
        return result

    def cancel(self) -> None:
        self._canceled = True
        for task in self._tasks:
            task.cancel()

    def abandon(self) -> None:
        """Fails all present and future calls, because the loop is closed."""
        self._abandoned.set_exception(concurrent.futures.CancelledError())


async def _work(worker: _Worker, threads: _Threads, calls: _LoopCalls, stop: Union[asyncio.Event, threading.Event, None]) -> None:
    """Runs a worker until it ends. stop lets its running transactions finish, and canceling the task or closing its loop aborts them."""

    def abandon(job: _Job[None]) -> None:
        worker.ended.set()
        calls.abandon()
        job.interruption.set(_CANCELED)

    loop = asyncio.get_running_loop()
    stopping: Optional[asyncio.Future[None]] = None
    if stop and inspect.iscoroutinefunction(stop.wait):
        stopping = asyncio.ensure_future(_end_when(cast(asyncio.Event, stop), worker))
        stop = None
    worker.client._workers.add(worker)  # so that close finds it before its thread runs
    job = threads.start_wait(functools.partial(_background(worker.run), stop or worker.ended), abandon)
    try:
        await job.result()
        if stopping and stopping.done():
            stopping.result()
    except asyncio.CancelledError:
        worker.ended.set()  # first, so that it does not report the canceled calls as failing
        calls.cancel()
        job.interruption.set(_CANCELED)
        await job.wait_briefly()
        raise
    finally:
        worker.client._workers.discard(worker)
        if not loop.is_closed():  # otherwise its tasks cannot be canceled
            calls.cancel()  # the worker may have given up a call that hangs
            if stopping:
                stopping.cancel()


async def _end_when(stop: asyncio.Event, worker: _Worker) -> None:
    try:
        await stop.wait()
    finally:  # an event of another loop raises
        worker.ended.set()
