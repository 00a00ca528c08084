"""Runs a worker of a consumer group for asyncio. The worker has its threads, and the program's functions run on the event loop."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import threading
from typing import Any, Callable, Set, Union, cast

from ._async_threads import _CANCELED, _Threads
from ._functions import _call_and_await
from ._group_worker import _Worker
from ._hook import _background


class _LoopCalls:
    """Runs the functions of one call of AsyncClient.consume as tasks, while a thread of the worker waits for each."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()
        self._tasks: Set[asyncio.Task[Any]] = set()  # Only the event loop uses this and _canceled.
        self._canceled = False

    def call(self, what: str, fn: Callable[..., object], *args: object) -> None:
        """Runs fn on the event loop, and waits for it. A CancelledError arrives as the Exception of concurrent.futures."""
        asyncio.run_coroutine_threadsafe(self._run(what, fn, *args), self._loop).result()

    async def _run(self, what: str, fn: Callable[..., object], *args: object) -> None:
        if self._canceled:
            raise asyncio.CancelledError()
        for variable, value in self._context.items():  # the task has the variables of the thread, such as the hook's span, and gets these
            if variable not in contextvars.copy_context():
                variable.set(value)
        task = cast("asyncio.Task[Any]", asyncio.current_task())
        self._tasks.add(task)
        try:
            await _call_and_await(what, fn, *args)
        finally:
            self._tasks.discard(task)

    def cancel(self) -> None:
        self._canceled = True
        for task in self._tasks:
            task.cancel()


async def _work(worker: _Worker, threads: _Threads, calls: _LoopCalls, stop: Union[asyncio.Event, threading.Event, None]) -> None:
    """Runs a worker until it ends. stop lets its running transactions finish, and canceling the task aborts them."""
    stopping = asyncio.ensure_future(_end_when(stop, worker)) if stop and not isinstance(stop, threading.Event) else None
    worker.client._workers.add(worker)  # so that close finds it before its thread runs
    run = functools.partial(_background(worker.run), stop if isinstance(stop, threading.Event) else worker.ended)
    job = threads.start(run, waits=True)
    try:
        await job.result()
    except asyncio.CancelledError:
        worker.ended.set()  # first, so that it does not report the canceled calls as failing
        calls.cancel()
        job.interruption.set(_CANCELED)
        await job.wait_briefly()
        raise
    finally:
        calls.cancel()  # the worker may have given up a call that hangs
        if stopping:
            stopping.cancel()


async def _end_when(stop: asyncio.Event, worker: _Worker) -> None:
    await stop.wait()
    worker.ended.set()
