"""Opens watches, followers and ephemeral keys for asyncio, and closes those that a canceled task has not received."""

from __future__ import annotations

from typing import Any, AsyncContextManager, AsyncIterator, Callable, Coroutine, Generator, Generic, TypeVar, cast

from ._async_lock import AsyncEphemeral
from ._async_threads import _CANCELED, _Job, _Threads
from ._encoding import T
from ._ephemeral import Ephemeral
from ._follower import Follower
from ._watch import Watch

_Blocking = TypeVar("_Blocking", Watch, Follower, Ephemeral)
_Opened = TypeVar("_Opened", bound=AsyncContextManager[Any])


async def _open(threads: _Threads, call: Callable[[], _Blocking], wrap: Callable[[_Blocking, _Threads], T]) -> T:
    """Opens a blocking object in a thread."""

    def undo(job: _Job[_Blocking]) -> None:
        job.interruption.set(_CANCELED)
        job.future.result().close()

    return wrap(await threads.wait(call, undo), threads)


async def _create_ephemeral(threads: _Threads, create: Callable[[], Ephemeral]) -> AsyncEphemeral:
    closings = threads.closings
    key = await _open(threads, create, AsyncEphemeral)
    if threads.closings != closings:  # the client was closed before it knew the key
        await key.close()
    return key


class _Opening(Generic[_Opened]):
    """Opens something: await it, or use it in async with, which also closes that."""

    _opened: _Opened

    def __init__(self, opening: Coroutine[Any, Any, _Opened]) -> None:
        self._opening = opening  # Python warns if the program never awaits it.

    def __await__(self) -> Generator[Any, None, _Opened]:
        return self._opening.__await__()

    async def __aenter__(self) -> _Opened:
        self._opened = await self._opening
        return self._opened

    async def __aexit__(self, *exc: Any) -> None:
        await self._opened.__aexit__(*exc)


class _OpeningFeed(_Opening[_Opened], Generic[_Opened, T]):
    """Opens a watch or a follower: await it, or use it in async with or async for, which also close that."""

    async def __aiter__(self) -> AsyncIterator[T]:
        async with self as feed:
            async for result in cast(AsyncIterator[T], feed):
                yield result
