"""Decides whether a lock or an ephemeral key still has an owner. DESIGN.md has the reasons for its rules."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import inspect
import logging
import sys
import threading
import time
import weakref
from types import FrameType
from typing import Any, Iterator, Optional, Set

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_COLLECTOR_REST = 50  # After a garbage collection, the next one waits for so many times its duration.


def _running_loop() -> Optional[asyncio.AbstractEventLoop]:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _stack(frame: Optional[FrameType]) -> Iterator[FrameType]:
    """Yields a frame, and then those of the calls that have led to it."""
    while frame:
        yield frame
        frame = frame.f_back


def _is_entering(frame: Optional[FrameType]) -> bool:
    return frame is not None and frame.f_code.co_name in ("__enter__", "__aenter__")


def _calling_generator() -> Optional[FrameType]:
    """Returns the frame of the program's function that is calling the client, if that function is a generator.

    It looks through context managers, including generators that contextlib has turned into one, to the function with the with statement.
    """
    skipped = (__name__.partition("._")[0], "contextlib")
    for frame in _stack(sys._getframe()):
        is_generator = frame.f_code.co_flags & _GENERATOR
        module = str(frame.f_globals.get("__name__")).partition("._")[0]
        if module not in skipped and not _is_entering(frame.f_back if is_generator else frame):
            return frame if is_generator else None
    return None


def _is_running_in(innermost: FrameType, frame_id: int) -> bool:
    """Whether the thread with this innermost frame is running the generator that has the other frame."""
    return any(id(frame) == frame_id for frame in _stack(innermost))


def _is_awaiting_in(task: asyncio.Task[Any], frame_id: int) -> bool:
    """Whether a task is suspended inside the asynchronous generator that has this frame."""
    awaited: Any = task.get_coro()
    while awaited is not None:
        if inspect.iscoroutine(awaited):
            awaited = awaited.cr_await
        elif not inspect.isasyncgen(awaited):  # the result of __anext__ has no attribute for its generator
            awaited = next(filter(inspect.isasyncgen, gc.get_referents(awaited)), None)
        elif id(awaited.ag_frame) == frame_id:
            return True
        else:
            awaited = awaited.ag_await
    return False


class _Collector:
    """Runs Python's garbage collector on request. An idle process may never run it by itself."""

    def __init__(self) -> None:
        self._thread: Optional[threading.Thread] = None
        self._rests_until = 0.0

    def request(self) -> None:
        """Returns at once, because the finalizers of the program may block, and must not delay a renewal."""
        if self._thread and self._thread.is_alive():
            return
        self._thread = thread = threading.Thread(target=self._collect, name="ringkv collector", daemon=True)
        with contextlib.suppress(RuntimeError):  # the process may have no further thread
            thread.start()

    def _collect(self) -> None:
        time.sleep(max(0.0, self._rests_until - time.monotonic()))
        began = time.thread_time()
        gc.collect()
        self._rests_until = time.monotonic() + _COLLECTOR_REST * (time.thread_time() - began)


_collector = _Collector()


class _ThreadMark:
    """Only the local storage of one thread refers to it, so it is freed when that thread ends. That holds for gevent's greenlets too."""


_thread_marks = threading.local()


class _TaskFate:
    """What has become of a task. It keeps neither the task nor its loop alive, because they may refer to the lock."""

    def __init__(self, task: asyncio.Task[Any]) -> None:
        self.finished = False
        self.failed = False  # It was canceled, or has raised an exception.
        self._task = weakref.ref(task)
        self._loop = weakref.ref(task.get_loop())
        task.add_done_callback(self._note)

    def _note(self, task: asyncio.Task[Any]) -> None:
        self.finished = True
        self.failed = task.cancelled() or bool(task.get_stack(limit=1))  # task.exception() would keep asyncio from logging it

    def is_running(self) -> bool:
        task = self._task()
        return task is not None and not task.done()

    def is_loop_closed(self) -> bool:
        loop = self._loop()
        return loop is None or loop.is_closed()

    def unfinished_tasks(self) -> Set[asyncio.Task[Any]]:
        """Returns those of its loop."""
        loop = self._loop()
        return asyncio.all_tasks(loop) if loop else set()

    def has_loop_left_tasks(self) -> bool:
        """Whether its closed loop has unfinished tasks. This task may have been only a helper of one of them."""
        was_collected = self._task() is None and not self.finished
        return was_collected or bool(self.unfinished_tasks())


# A task gets one callback, however many locks it takes.
_task_fates: weakref.WeakKeyDictionary[asyncio.Task[Any], _TaskFate] = weakref.WeakKeyDictionary()


def _current_fate() -> Optional[_TaskFate]:
    task = asyncio.current_task() if _running_loop() else None
    if task is None:
        return None
    return _task_fates.get(task) or _task_fates.setdefault(task, _TaskFate(task))


class _Tenure:
    """The claim of a program on one lock or ephemeral key. The thread or task that acquires it calls the constructor.

    handle is the object through which the program would release it. None stands for the client, whose close deletes its ephemeral keys.
    in_block says that a with statement acquires it.
    """

    def __init__(self, what: str, handle: Optional[object], *, in_block: bool) -> None:
        self._what = what
        self._handle = None if handle is None else weakref.ref(handle)
        self._thread = weakref.ref(vars(_thread_marks).setdefault("mark", _ThreadMark()))
        self._task = _current_fate()
        generator = _calling_generator()
        self._in_generator = generator is not None
        # These two describe the generator whose with statement holds the lock. A reference to its frame could keep it alive.
        self._block_id = id(generator) if generator and in_block else 0
        self._needs_loop = bool(generator and in_block and generator.f_code.co_flags & inspect.CO_ASYNC_GENERATOR)
        self._renewals_unattended = 0  # This counts the renewals since the thread or task has ended.

    def note_use(self) -> None:
        """Passes the claim of a generator on to the task that is running that generator now."""
        if self._block_id and _is_running_in(sys._getframe(), self._block_id):
            self._task = _current_fate()

    def why_ended(self) -> str:
        """Returns why the owner is gone, or "" if the renewals must go on. The thread that renews calls this before each renewal."""
        task = self._task
        if task and task.is_loop_closed() and (self._needs_loop or task.has_loop_left_tasks()):
            return "the event loop of its owner was closed"
        if task and task.failed and self._block_id:
            if not self._is_generator_in_use(task):
                return "the task that ran its generator was canceled or has failed"
            self._block_id = 0  # another task or a thread has taken the generator over
        if self._handle and self._handle() is None and not self._is_attended():
            why = "the thread or task that acquired it has ended, and the program no longer refers to it"
            logging.getLogger("ringkv").warning("%s: it will expire, because %s", self._what, why)
            return why
        return ""

    def note_renewal(self) -> None:
        """Asks for a garbage collection if the owner may be garbage: for a generator always, and otherwise at doubling intervals."""
        if self._in_generator:
            _collector.request()
        elif self._handle and not (self._is_attended() and self._thread()):
            self._renewals_unattended += 1
            if bin(self._renewals_unattended).count("1") == 1:
                _collector.request()

    def _is_generator_in_use(self, task: _TaskFate) -> bool:
        """Whether a thread is running the generator, or a task of the same loop is suspended inside it."""
        if any(_is_running_in(frame, self._block_id) for frame in sys._current_frames().values()):
            return True
        return any(_is_awaiting_in(other, self._block_id) for other in task.unfinished_tasks())

    def _is_attended(self) -> bool:
        """Whether the task that acquired it is still running, or the thread if it was no task."""
        task = self._task
        return task.is_running() if task else self._thread() is not None
