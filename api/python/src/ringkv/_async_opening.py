"""Opens watches, followers and ephemeral keys for asyncio, and closes those that a canceled task has not received."""

from __future__ import annotations

from typing import Any, AsyncContextManager, AsyncIterator, Callable, Coroutine, Generator, Generic, TypeVar, cast

from ._async_lock import AsyncEphemeral
from ._async_threads import _CANCELED, _Job, _Threads
from ._encoding import T
from ._ephemeral import Ephemeral
from ._follower import Follower
from ._tenure import _Tenure
from ._watch import Watch

_Blocking = TypeVar("_Blocking", Watch, Follower, Ephemeral)
_Opened = TypeVar("_Opened", bound=AsyncContextManager[Any])


async def _open(threads: _Threads, call: Callable[[], _Blocking], wrap: Callable[[_Blocking, _Threads], T]) -> T:
    """Opens a blocking object in a thread."""

    def undo(job: _Job[_Blocking]) -> None:
        job.interruption.set(_CANCELED)
        opened = job.future.result()
        opened.close()
        if isinstance(opened, Watch):  # close would keep the socket for as long as a traceback refers to the job
            opened._disconnect()

    return wrap(await threads.wait(call, undo), threads)


async def _create_ephemeral(threads: _Threads, create: Callable[[], Ephemeral]) -> AsyncEphemeral:
    closings = threads.closings
    tenure = _Tenure("ephemeral key", None, in_block=False)

    def create_for_task() -> Ephemeral:
        blocking = create()
        blocking._tenure = tenure
        return blocking

    key = await _open(threads, create_for_task, AsyncEphemeral)
    if threads.closings != closings:  # the client was closed before it knew the key
        await key.close()
    return key


class _Opening(Coroutine[Any, Any, _Opened]):
    """Opens something: await it, or use it in async with, which also closes that. It is a coroutine, so it can be run as a task."""

    _opened: _Opened

    def __init__(self, opening: Coroutine[Any, Any, _Opened]) -> None:
        self._opening = opening  # Python warns if the program never awaits it.

    def __await__(self) -> Generator[Any, None, _Opened]:
        return self._opening.__await__()

    def send(self, value: Any) -> Any:
        return self._opening.send(value)

    def throw(self, *error: Any) -> Any:
        return self._opening.throw(*error)

    def close(self) -> None:
        self._opening.close()

    async def __aenter__(self) -> _Opened:
        self._opened = await self._opening
        await self._opened.__aenter__()
        return self._opened

    async def __aexit__(self, *exc: Any) -> None:
        await self._opened.__aexit__(*exc)


class _OpeningFeed(_Opening[_Opened], Generic[_Opened, T]):
    """Opens a watch or a follower: await it, or use it in async with or async for, which also close that."""

    async def __aiter__(self) -> AsyncIterator[T]:
        async with self as feed:
            async for result in cast(AsyncIterator[T], feed):
                yield result
