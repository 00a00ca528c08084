"""Checks the functions that a program passes to the client.

Calling an async def function or a generator function does not run its body. A transaction would then commit nothing, and report success.
"""

from __future__ import annotations

import inspect
from typing import Coroutine

from ._encoding import T
from ._hook import _is_generator

_USE_ASYNC = "pass a plain function, or use AsyncClient"


def _require_function(fn: object, what: str) -> None:
    """Raises a TypeError unless fn is a plain or an async def function."""
    if not callable(fn):
        raise TypeError(f"{what} is of type {type(fn).__name__}: pass a function")
    if _is_generator(fn):
        raise TypeError(f"{what} contains yield, so its body would not run: let it return its result")


def _require_plain(fn: object, what: str) -> None:
    """Raises a TypeError unless a call of fn runs its body."""
    _require_function(fn, what)
    if inspect.iscoroutinefunction(fn):
        raise TypeError(f"{what} is an async def function, so its body would not run: {_USE_ASYNC}")


def _refuse_coroutine(result: T, what: str, remedy: str = _USE_ASYNC) -> T:
    """Returns the result of a function, unless it is a coroutine. A lambda or a decorator can hide an async def function."""
    if isinstance(result, Coroutine):
        result.close()  # Python would otherwise warn about it too
        raise TypeError(f"{what} has returned a coroutine, whose body has not run: {remedy}")
    return result


def _refuse_generator_over(tx: object, result: object) -> None:
    """Raises a TypeError if the function of a transaction has returned a generator that holds tx, as a decorated one with yield does.

    A generator expression may hold it too, to yield what tx has read. Writes to a finished Tx fail anyway.
    """
    if not inspect.isgenerator(result) and not inspect.isasyncgen(result):
        return
    frame = getattr(result, "gi_frame", None) or getattr(result, "ag_frame", None)
    if frame and frame.f_code.co_name != "<genexpr>" and any(value is tx for value in frame.f_locals.values()):
        raise TypeError("the function of a transaction has returned a generator, whose body would run after the commit: return a list")
