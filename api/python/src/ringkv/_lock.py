"""Distributed locks."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import threading
import time
import uuid
from typing import Optional, Protocol, Set

from ._deadlines import _PARTING
from ._encoding import Data, Seconds, _go_duration, _path, _quoted, _seconds, _ttl
from ._errors import Error, InvalidRequestError, LockHeldError, LockLostError, OutcomeUnknownError, UnavailableError
from ._hook import _background, _hooked
from ._protocols import _Requester
from ._request import _GivenUp, _NewToken, _Request
from ._tenure import _Tenure

_MAX_WAIT = 600.0  # the longest wait for a lock that a node accepts


class _LockClient(_Requester, Protocol):
    _waits: Set[Lock]  # Closing the client ends the waits for these locks.


class _Grant:
    """One acquisition of a lock. The thread that renews it refers only to this, so that Python can free a Lock that the program drops."""

    def __init__(self, client: _Requester, name: Data, ttl: float, token: int = 0, sent: float = 0.0) -> None:
        self._client, self._name, self._ttl = client, name, ttl
        self._target = f"{_path('/v1/locks/', client._prefix, name)}?token={token}"
        self.expiry = self._until(sent)  # when others may have it, on this process's clock
        self.why = "it could not be renewed in time"  # check gives this reason once the lock is lost.
        self.abandoned = False  # Its owner is gone, and has not called release since.
        self.lost, self.done, self.released = threading.Event(), threading.Event(), threading.Event()

    def lose(self) -> None:
        self.lost.set()
        self.done.set()

    def _until(self, sent: float) -> float:
        """When others may have a lock whose ttl was started by a request of that time. 5 % are for differences of clocks."""
        return sent + 0.95 * self._ttl

    def renew(self, timeout: Optional[float]) -> None:
        sent = time.monotonic()
        self.send("renew lock", "PUT", timeout)
        self.expiry = self._until(sent)

    def keep(self, tenure: _Tenure) -> None:
        """Renews the lock until it is released or lost, or its owner is gone."""
        pause = self._ttl / 3
        while not self.released.wait(max(0.0, min(pause, self.expiry - time.monotonic()))):
            if why := tenure.why_ended():
                self.why = f"it is no longer renewed, because {why}"
                self.abandoned = True
                self.lose()
                return
            left = self.expiry - time.monotonic()
            try:
                if left > 0:
                    self.renew(left)
                    tenure.note_renewal()
                pause = self._ttl / 3
            except LockLostError:
                left = 0
            except Error:
                pause = self._ttl / 20
            if left <= 0 or self.lost.is_set():  # check may have been faster, after the process was suspended
                self.lose()
                return

    def send(self, op: str, method: str, timeout: Optional[float]) -> None:
        body, headers = (b"{}", {"Content-Type": "application/json"}) if method == "PUT" else (None, {})
        self._client._send(_Request(_quoted(op, self._name), method, self._target, body, headers, True), timeout)


class Lock:
    """A lock that one process at a time holds, in the whole cluster. It is not re-entrant.

    with kv.lock("nightly") as lock:
        for page in pages:
            lock.check()  # raises a LockLostError once somebody else may have the lock
            kv.txn().if_lock(lock).put("report/" + page, make(page)).commit()

    A process that was suspended can lose the lock without knowing. if_lock makes its writes fail then. Send lock.token to
    other systems: later holders have larger ones.

    The client renews the lock while the thread or task that acquired it runs, or the program still refers to this object. After that, the
    lock expires.

    A forked process does not hold the lock of its parent: there lost is set, check raises, and release does nothing. It may
    acquire the lock for itself.
    """

    name: Data
    token: int  # the fencing token; 0 before acquire

    def __init__(
        self, client: _LockClient, name: Data, ttl: Seconds, wait: Optional[Seconds], owner: Optional[str]
    ) -> None:
        if owner is not None and (not owner or any("\ud800" <= c <= "\udfff" for c in owner)):
            raise InvalidRequestError(f"{_quoted('lock', name)}: the owner is empty, or no valid text; leave it out for the default")
        _ttl(ttl, 0.1, 24 * 3600)
        self.name, self.token = name, 0
        self._client, self._ttl, self._wait, self._owner = client, _seconds(ttl), wait, owner
        self._target = _path("/v1/locks/", client._prefix, name)
        self._grant = _Grant(client, name, self._ttl)  # the latest acquisition, or a placeholder before the first
        self._tenure: Optional[_Tenure] = None  # of the latest call that has tried to acquire it
        self._task_tenure: Optional[_Tenure] = None  # AsyncLock sets it, because a thread acquires the lock on behalf of its task.
        self._closed = False
        self._parting = _PARTING  # After a wait has ended, it tries for so many seconds to release a lock that was granted meanwhile.
        self._process, self._inherited = os.getpid(), False  # token is that of a parent
        self._waiting: Optional[threading.Event] = None  # while a thread is in acquire; set when it shall give up
        self._mutex = threading.RLock()  # makes acquire either give up or hold the lock; a signal handler may call release

    @property
    def lost(self) -> threading.Event:
        """Set when the lock is lost: wait for it, or ask lost.is_set()."""
        self._notice_fork()
        return self._grant.lost

    @property
    def done(self) -> threading.Event:
        """Set with lost, and by release."""
        self._notice_fork()
        return self._grant.done

    @_hooked("lock", "self.name")
    def __enter__(self) -> Lock:
        held = self._acquire(self._wait, in_block=True)
        if held:
            raise held
        return self

    def __exit__(self, kind: object, *exc: object) -> None:
        try:
            self.release()
        except LockLostError:
            if kind is None:  # otherwise the first exception says more
                raise
        except (UnavailableError, OutcomeUnknownError):
            pass  # the ttl ends it

    @_hooked("lock", "self.name")
    def acquire(self, wait: Optional[Seconds] = None) -> bool:
        """Waits for the lock, at most for wait, and returns whether it is held now. Others get it in order of arrival.

        The default is the wait of Client.lock. math.inf sets no limit.

        Another thread ends the wait with release or close, or by closing the client.
        """
        return self._acquire(self._wait if wait is None else wait, in_block=False) is None

    @_hooked("unlock", "self.name")
    def release(self) -> None:
        """Releases the lock, or ends the wait for it. A LockLostError says that somebody else may have had it before this call."""
        if self._end_wait() or self._inherited:
            return
        self._grant.abandoned = False
        self.check()
        self._grant.released.set()
        self._grant.done.set()
        self._send("unlock", "DELETE", None)

    def close(self) -> None:
        """Releases the lock, or ends the wait for it. An acquire that begins later gives up too.

        It raises no Error. If the release fails, the lock expires after its ttl.
        """
        self._closed = True
        try:
            self.release()
        except Error:
            pass

    def check(self) -> None:
        """Raises a LockLostError if somebody else may have the lock."""
        self._notice_fork()
        if self._inherited:
            raise LockLostError(f"{_quoted('lock', self.name)}: it was acquired before a fork, and stays with the parent process")
        grant = self._grant
        if not self.token or grant.released.is_set():
            raise LockLostError(f"{_quoted('lock', self.name)}: it is not acquired")
        if grant.lost.is_set() or time.monotonic() >= grant.expiry:
            grant.lose()
            raise LockLostError(f"{_quoted('lock', self.name)}: {grant.why}; stop the work")
        if self._tenure:
            self._tenure.note_use()

    def _notice_fork(self) -> None:
        """Drops what belongs to a parent's threads. Not all servers run the hooks of os.register_at_fork, so it asks for the process id."""
        if self._process == os.getpid():
            return
        self._inherited, self._mutex, self._waiting = bool(self.token or self._waiting), threading.RLock(), None
        self._grant = _Grant(self._client, self.name, self._ttl)
        if self._inherited:
            self._grant.lose()
        self._process = os.getpid()

    def _end_wait(self) -> bool:
        """Makes a running acquire give up. Returns whether there is one."""
        self._notice_fork()
        with self._mutex:
            if self._waiting:
                self._waiting.set()
            return self._waiting is not None

    def _require_no_holder(self) -> None:
        if self.token and not self._grant.done.is_set():
            raise RuntimeError(f"{_quoted('lock', self.name)}: this object holds it already")
        if self._grant.abandoned:  # when Python collects that owner, its with statement would release the lock of the next one
            raise RuntimeError(f"{_quoted('lock', self.name)}: an earlier owner has not released this object; ask the client for a new one")

    def _acquire(self, wait: Optional[Seconds], *, in_block: bool) -> Optional[LockHeldError]:
        """Returns who holds the lock if it could not be had."""
        until = time.monotonic() + (float("inf") if wait is None else _seconds(wait))
        self._notice_fork()
        with self._mutex:
            if self._waiting:
                raise RuntimeError(f"{_quoted('lock', self.name)}: another thread waits with this object; call Client.lock in each thread")
            self._require_no_holder()
            self._tenure = self._task_tenure or _Tenure(_quoted("lock", self.name), self, in_block=in_block)
            self._waiting = stop = threading.Event()
        self._client._waits.add(self)
        try:
            return self._await(until, stop)
        finally:
            with self._mutex:
                if self._waiting is stop:
                    self._client._waits.discard(self)
                    self._waiting = None

    def _await(self, until: float, stop: threading.Event) -> Optional[LockHeldError]:
        owner = self._owner or f"{socket.gethostname()}/{os.getpid()}"[-200:]
        owner += f"/{uuid.uuid4().hex[:12]}"  # tells what this call gets from all other locks
        doubt = 0.0  # more than 0 if a request without an answer may have got the lock, or may still get it
        while not stop.is_set() and not self._closed:
            sent, token = time.monotonic(), 0
            held = LockHeldError(f"{_quoted('lock', self.name)}: it was lost at once")
            try:
                token = self._request(owner, max(0.0, min(until - sent, doubt or _MAX_WAIT)), stop)
            except _NewToken:
                continue
            except LockHeldError as e:
                held = e
            except (OutcomeUnknownError, _GivenUp) as e:
                held, doubt = LockHeldError(str(e)), doubt or 1.0
            if doubt and not token:
                token, doubt = self._granted(owner, self._parting if stop.is_set() else None), min(2 * doubt, _MAX_WAIT)
            if token and self._hold(token, sent, stop):
                return None
            if time.monotonic() >= until and not stop.is_set():
                return held
        return LockHeldError(f"{_quoted('lock', self.name)}: the wait was canceled")

    def _request(self, owner: str, wait: float, stop: threading.Event) -> int:
        """Asks one node for the lock. Returns the token."""
        body = json.dumps({"owner": owner, "ttl": _go_duration(self._ttl), "wait": _go_duration(wait)}).encode()
        headers = {"Content-Type": "application/json", "Ringkv-Heartbeat": "true"}  # or a proxy would cut a long wait as idle
        # An acquired lock cannot be acquired again: _await finds out what became of a request without an answer.
        request = _Request(_quoted("lock", self.name), "POST", self._target, body, headers, True, False, wait)
        request.stop, request.meanwhile = stop, self._client._cluster.learn_aside
        return int(self._client._send(request, self._client._timeout + wait).json()["token"])

    def _granted(self, owner: str, parting: Optional[float]) -> int:
        """Returns the token if the lock is held by this owner, else 0. With parting, it has so many seconds and raises no Error."""
        request = _Request(_quoted("lock", self.name), "GET", self._target, absent="lock_not_found")
        try:
            answer = self._client._send(request, parting)
        except Error:
            if parting is None:
                raise
            return 0  # the ttl ends it
        state = answer.json()
        return int(state["token"]) if answer.status == 200 and state["owner"] == owner else 0

    def _hold(self, token: int, sent: float, stop: threading.Event) -> bool:
        """Starts to renew a lock that was requested at that time. Returns False if it is lost already, or not wanted any more."""
        self._grant = _Grant(self._client, self.name, self._ttl, token, sent)
        self.token, self._inherited = token, False
        if time.monotonic() - sent > self._ttl / 3 and not stop.is_set():  # it may be anywhere in its ttl
            try:
                self._grant.renew(None)
            except Error as e:
                self.token = 0
                if isinstance(e, LockLostError):
                    return False
                raise
        kept = False
        try:
            with self._mutex:
                if not stop.is_set():
                    threading.Thread(target=_background(self._grant.keep), args=(self._tenure,), name="ringkv lock", daemon=True).start()
                    self._client._waits.discard(self)
                    self._waiting = None
                    kept = True
        finally:
            if not kept:  # it is not wanted any more, or the process may have no further thread
                with contextlib.suppress(Error):  # then the ttl ends it
                    self._send("unlock", "DELETE", self._parting)
                self.token = 0
        return kept

    def _close_patiently(self) -> None:
        """Closes a lock whose waiting task was canceled. The release of a late grant gets enough time to outlast a failover."""
        self._parting = max(_PARTING, min(self._ttl, self._client._timeout))
        self.close()

    def _send(self, op: str, method: str, timeout: Optional[float]) -> None:
        self._grant.send(op, method, timeout)
