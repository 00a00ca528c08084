"""Runs calls of the blocking client in threads, for tasks that await them.

The number of threads has no fixed limit, so no call can starve one that would end its wait. Only ordinary requests first wait for one of
the _Turns, without a thread. Turns expire, so requests that hang do not stop the others either.

The event loop avoids mutexes that these threads take for each call. Whenever it found one held, it would wait for the GIL behind all busy
threads, and starting 2,000 calls would stall it for over a second.
"""

from __future__ import annotations

import asyncio
import atexit
import collections
import concurrent.futures
import contextlib
import contextvars
import inspect
import os
import sys
import threading
import time
import weakref
from typing import Any, Awaitable, Callable, Deque, Dict, Generic, Iterator, Optional, Set

from ._client import Client
from ._deadlines import _GLANCE, _Interruption, _PARTING, _interruption
from ._encoding import Seconds, T
from ._errors import UnavailableError
from ._tenure import _running_loop
from ._turns import _Turns, _WRITERS

_IDLE_SECONDS = 5.0  # A thread ends when it has had no job for so long.
_CANCELED = "its task was canceled"
_QUEUED_TOO_LONG = (
    "it was not sent, because it has waited behind other calls for half of its timeout. Run fewer tasks at a time, or use get_many and "
    "put_many"
)

# These jobs clean up after canceled tasks. Their threads are daemons, so the process waits briefly for them before it exits.
_cleanups: Set[concurrent.futures.Future[Any]] = set()
atexit.register(lambda: _cleanups and concurrent.futures.wait(_cleanups.copy(), _PARTING))


def _may_await() -> bool:
    """Returns False in a coroutine that Python is destroying, as after its loop was closed. A generator may await while it is closed."""
    if _running_loop() is None:
        return False
    _, error, trace = sys.exc_info()
    if not isinstance(error, GeneratorExit) or trace is None:
        return True
    while trace.tb_next:  # the last frame is the one that is being closed
        trace = trace.tb_next
    return not trace.tb_frame.f_code.co_flags & inspect.CO_COROUTINE


def _detach(cleanup: Callable[[], object]) -> None:
    """Runs a cleanup that no task can wait for. It avoids the pool, whose mutex a thread may hold while it collects garbage."""
    if sys.is_finalizing():  # Thread.start would never return
        return
    job = _Job(_Wakeups(), cleanup)
    with contextlib.suppress(RuntimeError):  # the process may have no further thread; then the ttl ends a lock or key
        threading.Thread(target=job.run, name="ringkv cleanup", daemon=True).start()
        job.delay_exit()


class _Wakeups:
    """Tells one event loop that jobs have ended. A wakeup costs several system calls, so one reports all that end before the loop runs."""

    def __init__(self) -> None:
        self._due: Deque[asyncio.Future[None]] = collections.deque()
        self._scheduled = False  # A call of _wake will see all that is due now.

    def add(self, ended: asyncio.Future[None]) -> None:
        """Completes a future of the loop. Any thread may call this."""
        if ended.get_loop().is_closed():
            return
        self._due.append(ended)
        if not self._scheduled:
            self._scheduled = True
            with contextlib.suppress(RuntimeError):  # the loop has just been closed
                ended.get_loop().call_soon_threadsafe(self._wake)

    def _wake(self) -> None:
        self._scheduled = False
        while self._due:
            ended = self._due.popleft()
            if not ended.done():
                ended.set_result(None)


class _Job(Generic[T]):
    """One call of the blocking client. It sees the context variables of its task, such as the current span."""

    def __init__(self, wakeups: _Wakeups, call: Callable[[], T], *, waits: bool = False) -> None:
        self.waits = waits  # The call may last until another one ends its wait.
        self._wakeups = wakeups
        self._call = call
        self._context = contextvars.copy_context()
        self.interruption = _Interruption()
        self.future: concurrent.futures.Future[T] = concurrent.futures.Future()

    def run(self) -> None:
        try:
            self._context.run(_interruption.set, self.interruption)
            self.future.set_result(self._context.run(self._call))
        except BaseException as e:
            self.future.set_exception(e)
        finally:
            del self._call  # that of start_wait refers to this job, and the circle would keep the result until a garbage collection

    def refuse(self, error: RuntimeError) -> None:
        """Fails the job with the error of Thread.start. Some releases of Python 3.12 start no thread once the main thread has ended."""
        reason = f"the call was not sent, because the process cannot start another thread: {error}"
        if "shutdown" not in str(error):
            reason += ". Let fewer tasks wait, or raise its limit"
        self.future.set_exception(UnavailableError(reason))

    def delay_exit(self) -> None:
        """Makes the process wait briefly for the job before it exits."""
        _cleanups.add(self.future)
        self.future.add_done_callback(_cleanups.discard)

    async def result(self) -> T:
        """Waits until the job has ended. Canceling the task does not affect the job."""
        await self._ended()
        return self.future.result()

    async def wait_briefly(self) -> None:
        """Gives the cleanup of a canceled task _PARTING seconds. It goes on after that, and after a further cancellation."""
        self.delay_exit()
        await asyncio.wait([self._ended()], timeout=_PARTING)

    def _ended(self) -> asyncio.Future[None]:
        ended, wakeups = asyncio.get_running_loop().create_future(), self._wakeups
        self.future.add_done_callback(lambda _: wakeups.add(ended))
        return ended


class _LoopMonitor:
    """Ends the waits of tasks whose event loop is closed. asyncio reports that to nobody, so a thread looks for it while any job waits."""

    def __init__(self) -> None:
        self._waits: Dict[Callable[[], object], asyncio.AbstractEventLoop] = {}  # Whoever removes a function may call it.
        self._running = threading.Lock()  # The thread holds it.

    @contextlib.contextmanager
    def guarding(self, loop: asyncio.AbstractEventLoop, abandon: Callable[[], object]) -> Iterator[None]:
        """Calls abandon in another thread if the loop is closed before the block has ended."""
        self._waits[abandon] = loop
        self._start()
        try:
            yield
        finally:
            self._abandon_if_closed(abandon, loop)
            self._waits.pop(abandon, None)

    def _abandon_if_closed(self, abandon: Callable[[], object], loop: asyncio.AbstractEventLoop) -> None:
        if loop.is_closed() and self._waits.pop(abandon, None) is not None:
            _detach(abandon)

    def _start(self) -> None:
        if self._waits and self._running.acquire(blocking=False):
            try:
                threading.Thread(target=self._run, name="ringkv loop monitor", daemon=True).start()
            except RuntimeError:  # the process may have no further thread; the next wait tries again
                self._running.release()

    def _run(self) -> None:
        while self._waits:
            time.sleep(_GLANCE)
            self._check_loops()
        self._running.release()
        self._start()  # a wait may have begun meanwhile

    def _check_loops(self) -> None:
        for abandon, loop in self._waits.copy().items():
            self._abandon_if_closed(abandon, loop)


class _Pool:
    """The threads of a client in one process.

    Thread.start blocks until the new thread runs, and the event loop must not wait for that hundreds of times. So the pool keeps a spare
    thread: when the last spare one takes a job, it first starts its successor.
    """

    def __init__(self, close_connections: Callable[[], None]) -> None:
        import queue  # not at the top, because a program that uses only Client may have a queue.py of its own

        self.turns = _Turns()
        self.monitor = _LoopMonitor()
        self._wakeups: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Wakeups] = weakref.WeakKeyDictionary()
        self._close_connections = close_connections
        self._jobs: queue.SimpleQueue[Optional[_Job[Any]]] = queue.SimpleQueue()  # None asks a spare thread to end.
        self._mutex = threading.Lock()  # It guards changes of _spare.
        self._spare = 0  # This counts the threads that will take a job, among them those that are starting.
        self._closed = False

    def wakeups(self, loop: asyncio.AbstractEventLoop) -> _Wakeups:
        return self._wakeups.get(loop) or self._wakeups.setdefault(loop, _Wakeups())

    def submit(self, job: _Job[Any]) -> None:
        self._jobs.put(job)
        if self._spare:  # _leave looks at the jobs after it has lowered this, so one of the two sees the other
            return
        with self._mutex:
            if self._spare:
                return
            self._spare = 1
        if error := self._start_thread():
            while not self._leave():
                if refused := self._take(0):
                    refused.refuse(error)

    def set_closed(self, closed: bool) -> None:
        """A closed pool still runs jobs. But it keeps no spare thread, and no connection that a job has left."""
        self._closed = closed
        if closed and self._spare:
            self._jobs.put(None)

    def _start_thread(self) -> Optional[RuntimeError]:
        """Returns the error if the process may have no further thread."""
        try:
            threading.Thread(target=self._serve, name="ringkv asyncio", daemon=True).start()
            return None
        except RuntimeError as e:
            return e

    def _serve(self) -> None:
        while self._run_next() or not self._leave():
            pass
        if self._closed:
            self._close_connections()
            if self._spare:
                self._jobs.put(None)

    def _take(self, seconds: float) -> Optional[_Job[Any]]:
        import queue

        try:
            return self._jobs.get(timeout=seconds)
        except queue.Empty:
            return None

    def _run_next(self) -> bool:
        """Waits for a job, and runs it. Returns False if this thread is not needed."""
        job = self._take(0 if self._closed else _IDLE_SECONDS)
        if not job:
            return False
        with self._mutex:
            is_last = self._spare == 1
            if not is_last:  # otherwise its successor takes its place
                self._spare -= 1
        if is_last and (error := self._start_thread()):
            self._run_as_last(job, error)
            return True
        job.run()
        with self._mutex:
            self._spare += 1
        return self._spare <= _WRITERS  # so many are enough for all turns

    def _leave(self) -> bool:
        """Stops counting a spare thread, and returns True. But the last one must stay while jobs are queued."""
        with self._mutex:
            self._spare -= 1
            if self._spare or self._jobs.empty():
                return True
            self._spare = 1
            return False

    @staticmethod
    def _run_as_last(job: _Job[Any], error: RuntimeError) -> None:
        """The last thread that the process may have refuses waits, so that it can still run the calls that end them."""
        if job.waits:
            job.refuse(error)
        else:
            job.run()


class _QueuedRequest(Generic[T]):
    """A job that first waits for a turn. Its call gets the time that is left of limit.

    If it has no turn after half of that time, it runs interrupted. It then sends nothing, and fails through the hook like any call.
    """

    def __init__(self, pool: _Pool, call: Callable[[float], T], limit: float) -> None:
        deadline = time.monotonic() + limit
        self._job = _Job(pool.wakeups(asyncio.get_running_loop()), lambda: call(deadline - time.monotonic()))
        self._pool = pool
        self._patience = limit / 2
        self._submitted = threading.Lock()  # Whoever acquires it submits the job: the thread that grants the turn, or the timer.

    def set(self) -> None:
        if self._submitted.acquire(blocking=False):
            self._pool.submit(self._job)

    def _expire(self) -> None:
        if self._submitted.acquire(blocking=False):
            self._job.interruption.set(_QUEUED_TOO_LONG)
            self._pool.submit(self._job)

    async def result(self) -> T:
        timer = None
        try:
            if self._patience > 0:
                self._pool.turns.enter(self, self._patience)
            else:  # the call reports in its own words that it has no time
                self.set()
            if not self._submitted.locked():
                timer = asyncio.get_running_loop().call_later(self._patience, self._expire)
            return await self._job.result()
        except BaseException:
            self._job.interruption.set(_CANCELED)
            raise
        finally:
            if timer:
                timer.cancel()
            # Unless the task was canceled, the job has ended, and this runs at once. So the threads do not take the mutex of the turns.
            self._job.future.add_done_callback(lambda _: self._pool.turns.leave(self))


class _Threads:
    """Runs the calls of an AsyncClient, and of those that with_prefix has made of it. Any event loop may use it."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.closings = 0  # The client was closed so many times.
        self._pools: Dict[int, _Pool] = {}  # The key is the process id, because a child has none of its parent's threads.

    def pool(self) -> _Pool:
        pid = os.getpid()
        return self._pools.get(pid) or self._pools.setdefault(pid, _Pool(self._client._cluster.close))

    def request(self, call: Callable[[float], T], timeout: Optional[Seconds]) -> Awaitable[T]:
        """Runs a call that has a time limit, and passes it the seconds that are left. Canceling the task ends its retries."""
        return _QueuedRequest(self.pool(), call, self._client._limit(timeout)).result()

    def close(self) -> None:
        """Lets each thread end when it has no job."""
        self.closings += 1
        self.pool().set_closed(True)

    def start(self, call: Callable[[], T]) -> _Job[T]:
        """Starts a call at once. This is for calls that end waits."""
        pool = self.pool()
        job = _Job(pool.wakeups(asyncio.get_running_loop()), call)
        pool.submit(job)
        return job

    def start_wait(self, call: Callable[[], T], abandon: Callable[[_Job[T]], object]) -> _Job[T]:
        """Starts a call that waits. If the event loop is closed meanwhile, abandon runs in a thread, and must end the call."""
        pool, loop = self.pool(), asyncio.get_running_loop()

        def guarded() -> T:
            with pool.monitor.guarding(loop, lambda: abandon(job)):
                return call()

        job = _Job(pool.wakeups(loop), guarded, waits=True)
        pool.submit(job)
        return job

    async def finish(self, call: Callable[[], object], *, briefly: bool = False) -> None:
        """Runs a call that releases something. It runs to its end even if the task is canceled or destroyed.

        With briefly, the task waits only as long as a canceled one does, and gets no error.
        """
        if not _may_await():
            _detach(call)
            return
        job = self.start(call)
        if briefly:
            await job.wait_briefly()
            return
        try:
            await job.result()
        except asyncio.CancelledError:
            await job.wait_briefly()
            raise

    async def wait(self, call: Callable[[], T], undo: Callable[[_Job[T]], object]) -> T:
        """Runs a call that acquires something. If the task is canceled or its loop is closed, undo ends it and releases its result."""
        job = self.start_wait(call, undo)
        try:
            return await job.result()
        except asyncio.CancelledError:
            await self.start(lambda: undo(job)).wait_briefly()
            raise
