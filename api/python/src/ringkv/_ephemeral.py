"""Keys that live as long as their client."""

from __future__ import annotations

import contextlib
import os
import threading
import time
import uuid
from typing import Dict, Optional, Protocol, Set

from ._answer import _Answer
from ._deadlines import _PARTING
from ._encoding import Data, Seconds, _HOLDER, _OCTETS, _bytes, _go_duration, _path, _quoted, _text, _ttl
from ._errors import ConditionFailedError, Error, InvalidRequestError, KeyLostError, OutcomeUnknownError, UnavailableError
from ._hook import _background, _hooked
from ._protocols import _Reader
from ._request import _Request
from ._tenure import _Tenure
from ._watch import Watch


class _EphemeralClient(_Reader, Protocol):
    _ephemerals: Set[Ephemeral]  # Closing the client deletes these keys.

    def watch(self, *, key: Data) -> Watch: ...


class Ephemeral:
    """A key that lives as long as its client. Client.put_ephemeral makes one.

    with kv.put_ephemeral("services/shop/10.0.0.7", "10.0.0.7:80", ttl=10) as key:
        key.done.wait()  # until it is lost

    A thread writes the same value again after a third of the ttl, which watchers see as a put. It never overwrites or deletes a key
    that somebody else has written, and does not create a lost key again. If renewals fail, done is set before the key can expire.
    Another thread watches the key, so that changes by others are told as watchers see them, and at the latest by the next renewal.

    A forked process does not hold the key of its parent: there done is set, check raises, and close does nothing.
    """

    key: str

    def __init__(self, client: _EphemeralClient, key: Data, value: Data, ttl: float, timeout: float) -> None:
        self.key, self._done = _text(_bytes(key, "key")), threading.Event()
        self._client, self._value, self._ttl = client, _bytes(value, "value"), ttl
        self._op, self._target = _quoted("ephemeral key", key), _path("/v1/kv/", client._prefix, key)
        if not ttl >= 0.1:
            raise InvalidRequestError(f"{self._op}: the ttl must be at least 0.1 s, so that the key can be renewed")
        _ttl(ttl, 0.1)
        # Ends the media type, and tells the key from a successor's with the same value. The version cannot do that: it is unknown
        # after a renewal whose answer was lost.
        self._holder = _HOLDER + uuid.uuid4().hex
        self._version = 0  # the last one that is known to be ours
        self._why = ""  # it has ended
        self._refusal = ""  # the last one since the last renewal, after a colon
        self._watch: Optional[Watch] = None
        self._process = os.getpid()
        self._tenure = _Tenure(self._op, None, in_block=False)
        self._sent = self._create(time.monotonic() + timeout)  # of the request that has started the ttl
        client._ephemerals.add(self)
        try:
            for target in (self._renew, self._expire, self._observe):
                threading.Thread(target=_background(target), name="ringkv ephemeral key", daemon=True).start()
        except RuntimeError:  # the process may have no further thread, and the program gets nothing to close
            with contextlib.suppress(Error):  # then the ttl ends it
                self.close(timeout=_PARTING)
            raise

    @property
    def done(self) -> threading.Event:
        """Set when the key is lost or closed."""
        if self._process == os.getpid():
            return self._done
        inherited = threading.Event()
        inherited.set()
        return inherited

    def __enter__(self) -> Ephemeral:
        self._tenure = _Tenure(self._op, None, in_block=True)
        return self

    def __exit__(self, *exc: object) -> None:
        try:
            self.close()
        except (UnavailableError, OutcomeUnknownError):
            pass  # the ttl ends it

    def check(self) -> None:
        """Raises a KeyLostError, with the reason, if the key is lost or closed."""
        if self._process != os.getpid():
            raise KeyLostError(f"{self._op}: it was created before a fork, and stays with the parent process")
        if self._left() <= 0:  # the threads may be slower, after the process was suspended
            self._end("it could not be renewed in time" + self._refusal)
        if self._why:
            raise KeyLostError(f"{self._op}: {self._why}")
        self._tenure.note_use()

    @_hooked("close ephemeral", "self.key")
    def close(self, *, timeout: Optional[Seconds] = None) -> None:
        """Stops the renewals and deletes the key, unless it is somebody else's. Call it also for a lost key: it may still exist."""
        self._client._ephemerals.discard(self)
        if self._process != os.getpid():  # the key is the parent's
            return
        self._end("it is closed")
        deadline, version = time.monotonic() + self._client._limit(timeout), self._version
        while version:
            try:
                self._send("DELETE", "", None, {"If-Match": f'"{version}"'}, deadline)
                return
            except ConditionFailedError:
                version = self._own_version(deadline)

    def _left(self) -> float:
        """The time until others may see the key expire. 5 % are for differences of clocks."""
        return self._sent + 0.95 * self._ttl - time.monotonic()

    def _end(self, why: str) -> None:
        self._why = self._why or why
        self.done.set()
        if self._watch:
            self._watch.close()

    def _create(self, deadline: float) -> float:
        """Writes the key for the first time. Returns when the request was sent that has started the ttl."""
        while True:
            try:
                sent = self._write(deadline)
            except ConditionFailedError:
                if not self._version:
                    raise
                self._version = 0  # a slow write of ours has expired
                continue
            except UnavailableError as e:
                if not self._version and not isinstance(e.__context__, ConditionFailedError):  # which may be about our own write
                    raise
                raise OutcomeUnknownError(f"{self._op}: it may exist until its ttl expires. {e}") from None
            if time.monotonic() - sent < self._ttl / 2:  # otherwise little of the ttl is left
                return sent
            if time.monotonic() >= deadline:
                raise OutcomeUnknownError(f"{self._op}: a write takes more than half of the ttl; the key may exist until that expires")

    def _write(self, deadline: float) -> float:
        """Creates or renews the key. Returns when the request was sent. A ConditionFailedError says that the key is not ours."""
        while True:
            condition = {"If-Match": f'"{self._version}"'} if self._version else {"If-None-Match": "*"}
            headers, sent = {**condition, "Content-Type": _OCTETS + self._holder}, time.monotonic()
            try:
                self._version = self._send("PUT", "?ttl=" + _go_duration(self._ttl), self._value, headers, deadline).version()
                return sent
            except ConditionFailedError:
                version = self._own_version(deadline)
                if not version or self.done.is_set():
                    raise
                self._version = version  # of a request without an answer; when that was written is unknown, so write again

    def _own_version(self, deadline: Optional[float]) -> int:
        """Reads the key. Returns 0 if it is absent or not ours."""
        item = self._client.get(self.key, timeout=None if deadline is None else deadline - time.monotonic())
        return item.version if item and (item.content_type or "").endswith(self._holder) and item.value == self._value else 0

    def _send(self, method: str, query: str, body: Optional[bytes], headers: Dict[str, str], deadline: float) -> _Answer:
        request = _Request(self._op, method, self._target + query, body, headers, write=True)  # a second copy fails on its condition
        return self._client._send(request, deadline - time.monotonic())

    def _renew(self) -> None:
        """Renews the key until it ends, or its owner is gone."""
        pause = 0.0
        while not self.done.wait(max(pause, self._sent + self._ttl / 3 - time.monotonic())):
            if why := self._tenure.why_ended():
                self._client._ephemerals.discard(self)
                self._end(f"it is no longer renewed, because {why}")
                return
            try:
                self.check()
                self._sent, self._refusal, pause = self._write(time.monotonic() + self._left()), "", 0.0
                self._tenure.note_renewal()
            except ConditionFailedError:
                self._end("it has expired, or somebody else has deleted or written it")
            except Error as e:
                self._refusal, pause = f": {e}" if e.node else self._refusal, self._ttl / 20

    def _expire(self) -> None:
        """Tells of the end of the ttl, whatever a renewal waits for."""
        while self._left() > 0:
            if self.done.wait(self._left()):
                return
        self._end("it could not be renewed in time" + self._refusal)

    def _observe(self) -> None:
        """Ends the key when somebody else deletes or overwrites it."""
        pause = 0.0
        while not self.done.wait(pause):
            pause = max(self._ttl / 2, 1.0)
            try:
                with self._client.watch(key=self.key) as self._watch:
                    if not self.done.is_set() and self._taken(self._watch):
                        self._end("it has expired, or somebody else has deleted or written it")
            except Error:
                pass  # renewals find every loss too, only later
            if self._watch:  # close would keep the socket for as long as anything refers to the key
                self._watch._disconnect()

    def _taken(self, changes: Watch) -> bool:
        """Returns True as soon as the key is not ours, and False when the watch is closed."""
        if not self._own_version(None):  # it may have changed before the watch began
            return True
        for change in changes:
            if change.version > self._version:  # mostly a renewal whose answer has not arrived yet
                if change.kind != "put" or not self._own_version(None):
                    return True
        return False
