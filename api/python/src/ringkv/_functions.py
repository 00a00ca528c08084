"""Checks the functions that a program passes to the client.

Calling an async def function or a generator function does not run its body. A transaction would then commit nothing, and report success.
"""

from __future__ import annotations

import inspect
from typing import Coroutine

from ._encoding import T

_USE_ASYNC = "pass a plain function, or use AsyncClient"


def _is_generator(fn: object) -> bool:
    return inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn)


def _refuse_generator(fn: object, what: str) -> None:
    if _is_generator(fn):
        raise TypeError(f"{what} contains yield, so its body would not run: let it return its result")


def _require_plain(fn: object, what: str) -> None:
    """Raises a TypeError unless a call of fn runs its body."""
    _refuse_generator(fn, what)
    if inspect.iscoroutinefunction(fn):
        raise TypeError(f"{what} is an async def function, so its body would not run: {_USE_ASYNC}")


def _refuse_coroutine(result: T, what: str, remedy: str = _USE_ASYNC) -> T:
    """Returns the result of a function, unless it is a coroutine. A lambda or a decorator can hide an async def function."""
    if isinstance(result, Coroutine):
        result.close()  # Python would otherwise warn about it too
        raise TypeError(f"{what} has returned a coroutine, whose body has not run: {remedy}")
    return result
