"""Reports each call to the hook of its client, for tracing and metrics."""

from __future__ import annotations

import contextlib
import contextvars
import functools
import inspect
from dataclasses import dataclass
from typing import Any, Callable, ContextManager, Iterator, Optional, TypeVar, cast

from ._encoding import T, _text
from ._errors import Error, OutcomeUnknownError

Method = TypeVar("Method", bound=Callable[..., Any])


@dataclass
class Call:
    """One call of a method, as the hook of a Client sees it. The fields from attempts on are set when the call has ended."""

    op: str  # such as "get", "put", "transact", "txn" or "lock"; it contains no data of the program
    key: str  # the key, lock or prefix that the call names; "" if it names none, or several
    traceparent: str = ""  # for the hook to set: a W3C traceparent, which is sent with the requests of the call
    attempts: int = 0  # the most attempts for one request, or runs of a transaction's function: 1 if nothing was retried
    node: str = ""  # host:port of the last node tried
    outcome: str = ""  # "committed", "aborted" or "unknown" if a write was tried; "" otherwise
    error: Optional[BaseException] = None  # what the method raises; its text may contain keys
    batch_size: int = 0  # the number of keys of a get_many or put_many


# The call that the current thread is in. Methods that it uses do not reach the hook again.
_current: contextvars.ContextVar[Optional[Call]] = contextvars.ContextVar("ringkv call", default=None)


def _within(call: Optional[Call], fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    """Runs fn as a part of a call, or of none."""
    token = _current.set(call)
    try:
        return fn(*args, **kwargs)
    finally:
        _current.reset(token)


@contextlib.contextmanager
def _inside(call: Optional[Call]) -> Iterator[None]:
    """Runs a block as a part of a call, or of none. Unlike _within it suits coroutines, but it is slower."""
    token = _current.set(call)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # Python destroys a task of a closed loop outside that task's context
            _current.reset(token)


def _background(target: Callable[..., None]) -> Callable[..., None]:
    """The target of a thread whose calls do not reach the hook."""
    return lambda *args: _within(Call("background", ""), target, *args)


def _is_generator(fn: object) -> bool:
    return inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn)


def _outside(argument: Any) -> Any:
    """Wraps a function or a generator of the program, so that its calls reach the hook as calls of their own."""
    if inspect.isgenerator(argument) or isinstance(argument, (map, filter)):
        end = object()
        return iter(lambda: _within(None, next, argument, end), end)
    if not callable(argument) or _is_generator(argument) or inspect.iscoroutinefunction(argument):  # the method must see what to refuse
        return argument
    return functools.partial(_within, None, argument)


def _attempted(count: int, node: str = "") -> None:
    """Notes an attempt of the current call, if it has a hook."""
    call = _current.get()
    if call:
        call.attempts, call.node = max(call.attempts, count), node or call.node


def _batched(op: str, size: int) -> None:
    """Notes the number of keys of the current call, if it has a hook and is this operation."""
    call = _current.get()
    if call and call.op == op:
        call.batch_size = size


@contextlib.contextmanager
def _reported(hook: Callable[[Call], ContextManager[object]], call: Call) -> Iterator[None]:
    """Runs a block inside the hook. An error does not pass through the hook, so the hook cannot hide it, or record its text by accident."""
    with hook(call):
        try:
            yield
        except BaseException as e:
            call.error = e
            if isinstance(e, OutcomeUnknownError):
                call.outcome = "unknown"
            elif call.outcome and isinstance(e, Error) and not e._committed:  # any other exception says nothing about the write
                call.outcome = "aborted"
    if call.error is not None:
        raise call.error


@contextlib.contextmanager
def _reporting(hook: Optional[Callable[[Call], ContextManager[object]]], call: Call) -> Iterator[None]:
    """Runs a block as one call, which reaches the hook if there is one. It is for methods that cannot use _hooked."""
    with _reported(hook, call) if hook else contextlib.nullcontext(), _inside(call if hook else None):
        yield


def _hooked(op: str, key: str = "") -> Callable[[Method], Method]:
    """Makes a method reach the hook of its client. Every public method that sends requests needs it.

    key names the first parameter if that is the key. It is "self.NAME" for an attribute.
    """

    def decorate(method: Method) -> Method:
        @functools.wraps(method)
        def hooked(self: Any, /, *args: Any, **kwargs: Any) -> Any:
            hook = getattr(self, "_client", self)._hook  # self is a Client, or has one
            if hook is None or _current.get():
                return method(self, *args, **kwargs)
            if key.startswith("self."):
                name = getattr(self, key[5:])
            else:
                name = key and (args[0] if args else kwargs.get(key) or kwargs.get("key"))  # watch has both a prefix and a key
            call = Call(op, _text(name) if isinstance(name, bytes) else name if isinstance(name, str) else "")
            args, kwargs = tuple(map(_outside, args)), {k: _outside(v) for k, v in kwargs.items()}
            with _reported(hook, call):
                return _within(call, method, self, *args, **kwargs)

        return cast(Method, hooked)

    return decorate
