"""Judges the attempts of one request: whether to retry, whether the outcome is unknown, and which error to raise."""

from __future__ import annotations

import json
import math
import random
import ssl
import time
from typing import Any, Dict, List, Optional, Set, Type

from ._answer import _Answer, _NotRingkv
from ._connection import _Node
from ._credentials import _principal
from ._deadlines import _interruption, _reserve
from ._encoding import _from_json, _quoted, _short, _text
from ._errors import (
    AccessDeniedError, ConditionFailedError, ConflictError, CursorTooOldError, Error, IndexExistsError, IndexNotFoundError,
    InvalidRequestError, KeyReusedError, LockHeldError, LockLostError, NotAJournalError, NotJSONError, OutcomeUnknownError, ProtectedError,
    RestoreIncompleteError, UnavailableError,
)
from ._misfits import _Misfits, _beyond_prefix
from ._outcomes import Failure
from ._request import _GivenUp, _Request

_FIRST_CONTACT = 3.0  # how long to look for a first node that answers: the addresses may be wrong
_ERRORS: Dict[str, Type[Error]] = {
    "condition_failed": ConditionFailedError,
    "conflict": ConflictError,
    "idempotency_key_reused": KeyReusedError,
    "lock_held": LockHeldError,
    "lock_lost": LockLostError,
    "cursor_too_old": CursorTooOldError,
    "index_not_found": IndexNotFoundError,
    "index_exists": IndexExistsError,
    "protected": ProtectedError,
    "not_a_journal": NotAJournalError,
    "restore_incomplete": RestoreIncompleteError,
    "unauthorized": AccessDeniedError,
    "forbidden": AccessDeniedError,
    "disk_full": UnavailableError,
    "request_timeout": UnavailableError,
    "too_many_requests": UnavailableError,
}

# Even from a proxy, these statuses mean that another attempt may succeed.
_TRY_AGAIN = {408: "request_timeout", 429: "too_many_requests"}

# In the text of a problem with one of these codes, the full name of a key follows these words.
_BEFORE_A_NAME = {"forbidden": " for ", "invalid_request": " did you mean ", "protected": "", "not_a_journal": ""}


class _Call:
    """What is known about one request while it is sent to one node after the other."""

    def __init__(self, request: _Request, prefix: bytes, deadline: float, token: Optional[str]) -> None:
        """token is that of an earlier call with the same idempotency key whose outcome is unknown, if there is one."""
        self.token = token or ""  # of the last attempt
        self.request, self.deadline, self.started = request, deadline, time.monotonic()
        self._prefix = prefix  # of the client
        self.tried: Set[_Node] = set()
        self.attempts = 0
        self.once = False  # the first refusal ends the call, unless an attempt is in doubt
        self.failure: Error = UnavailableError("there was no time to ask a node")
        self._doubt = token is not None  # an attempt without a clear answer may have taken effect, or may do so later
        self._unreached = ""  # about the last node that did not get the request
        self._untrusted = ""  # about the last node that runs, but whose certificate was refused
        self._foreign: Dict[str, _Answer] = {}  # by address: what other programs have answered
        self._after = 0.0  # the node's Retry-After
        self._backoff = 0.025
        self._node_is_late = math.inf  # from then on, the node may end a total for lack of time
        self._interruption = _interruption.get()
        self._reserve = _reserve(deadline - self.started) if request.timed else 0.0

    def spare_time(self) -> Optional[float]:
        """How long the next attempt may wait and still leave time for its answer. None for no limit: a call in doubt has nothing to lose."""
        if self._doubt or not self._reserve:
            return None
        needed = 1.5 * (max(self._reserve, self.request.reserve) if self.failure.node else self._reserve)
        return self.deadline - time.monotonic() - needed

    def check_interruption(self) -> None:
        """Raises the error of the call if it must begin no further attempt."""
        if self._interruption and self._interruption.event.is_set():
            self.failure = UnavailableError(f"{self.request.op}: {self._interruption.reason}")
            raise self._given_up([]) if self._doubt else self.failure

    def too_late(self, pause: float = 0.0) -> bool:
        spare = self.spare_time()
        return spare is not None and spare < pause

    def late_error(self, why: str = "") -> Error:
        """The error of a call whose next attempt is too late."""
        if self.failure.node:
            return self.failure
        return UnavailableError(f"{self.request.op}: it was not sent: too little time was left{why}{self._unreached}")

    def node_millis(self) -> int:
        """How long the node may take for an attempt that begins now."""
        now = time.monotonic()
        left = min(self.deadline - now, self.request.longest_attempt)
        seconds = left - min(max(self._reserve, self.request.reserve), left / 2)
        self._node_is_late = now + 0.75 * seconds  # it keeps up to a quarter for the answers of other nodes
        return max(int(1000 * seconds), 0)

    def may_use(self, token: str) -> bool:
        """Whether the next attempt may have this access token. Nodes recognize a retry only under the same principal."""
        return not self._doubt or not self.request.idempotency_key or _principal(token) == _principal(self.token)

    def not_reached(self, node: _Node, cause: Exception) -> None:
        """Notes that a node did not get the request. What another one has answered says more."""
        if isinstance(cause, ssl.SSLCertVerificationError):
            self._untrusted = f"the certificate of {node.address} is not trusted: {cause}"
        if isinstance(cause, _NotRingkv) and cause.answer.status < 500 and cause.answer.status not in _TRY_AGAIN:
            self._foreign[node.address] = cause.answer  # the other statuses may be of a proxy that is busy, or whose nodes are down
        if isinstance(cause, _NotRingkv) and cause.answer.status == 429:  # its proxy has refused the question too
            self._after, self.failure = cause.answer.retry_after(), self.error(cause.answer, {})
            self.failure.node = node.address
        if not self.failure.node:
            self.failure = UnavailableError(f"{node.address} does not answer: {cause}")
            self._unreached = f" (last: {self.failure})"

    def no_answer(self, node: _Node, cause: Exception) -> None:
        """Notes that the request may have arrived, but got no complete answer."""
        if not self.failure.node:
            self.failure = UnavailableError(f"{node.address} broke off: {cause or type(cause).__name__}")
        self._doubt = self._doubt or self.request.write
        if self._doubt and not self.request.repeat:
            raise self._given_up([])

    def finished(self, node: _Node, answer: _Answer) -> bool:
        """Judges an answer: True if it is the result, False if the request is to be sent again. Raises final errors."""
        if answer.status < 300 or answer.status == 304:
            return True
        problem = answer.problem()
        code = problem.get("code", "")
        if code and code == self.request.absent:
            return True
        if code == "lock_lost" and self.request.method == "DELETE" and self._doubt:
            return True  # the first attempt has released it
        error = self.error(answer, problem)
        error.node = node.address
        if code in ("condition_failed", "idempotency_key_reused", "lock_lost", "lock_held", "index_exists"):
            raise error  # this holds for all attempts
        error._outlasted = self.request.total and code in ("unavailable", "overloaded") and time.monotonic() >= self._node_is_late
        if error._outlasted:
            raise error  # another attempt would compute the same, in no more time
        self._after, self.failure = answer.retry_after(), error
        server = answer.status >= 500 and code != "disk_full"
        unclear = server or answer.status == 408  # a proxy may send that after it has passed the request on
        self._doubt = self._doubt or self.request.write and problem.get("outcome", "unknown" if unclear else "") == "unknown"
        # A node says if it will never be ready.
        again = problem.get("retryable") or answer.status in _TRY_AGAIN or server and code != "not_ready"
        error._refusal = bool(again) and self.once and not self._doubt
        if not again or error._refusal or self._doubt and not self.request.repeat:
            raise self._given_up([])
        return False

    def pause(self, met: bool, nodes: List[str]) -> None:
        """Waits before the next attempt. Raises the last error if there is no time for one."""
        now = time.monotonic()
        pause = max(self._after, random.uniform(0.5, 1) * self._backoff)
        silent = not self.failure.node and now - self.started > _FIRST_CONTACT and len(self.tried) >= len(nodes)
        nobody = not met and (len(self._foreign) >= len(nodes) or silent)
        if now + pause >= self.deadline or nobody or self.failure.node and self.too_late(pause):
            raise self._given_up(nodes, met)
        if self.request.stop:
            if self.request.stop.wait(pause):
                raise _GivenUp()
        elif self._interruption:
            self._interruption.event.wait(pause)
        else:
            time.sleep(pause)
        self._after, self._backoff = 0.0, min(2 * self._backoff, 1.0)

    def _given_up(self, nodes: List[str], met: bool = True) -> Error:
        op = self.request.op
        if self._doubt:
            refused = self.failure.code == "unauthorized"
            advice = ". Only a token with the same name can find that out. Otherwise read the keys" if refused else ""
            unknown = OutcomeUnknownError(f"{op}: it may have happened, or may still happen. {self.failure}{advice}")
            unknown.idempotency_key = self.request.idempotency_key
            unknown.code, unknown.node = self.failure.code, self.failure.node
            return unknown
        if self.failure.node:
            self.failure._retry_after = self._after
            return self.failure
        if self._untrusted:
            return UnavailableError(f'{op}: {self._untrusted}. Write the output of "ringkv ca" into the file of ca or RINGKV_CA')
        if self._foreign and not met:
            address, answer = next(iter(self._foreign.items()))
            kind = InvalidRequestError if len(self._foreign) >= len(nodes) else UnavailableError
            return kind(f"{self.error(answer, {})}. {address} is not a ringkv HTTP address, and no node answers at {', '.join(nodes)}")
        advice = 'Start a node again. If they never return, "ringkv salvage" saves what is on their disks'
        if not met:
            advice = 'Check the addresses in Client(…) or RINGKV_NODES, and that the nodes run; "ringkv dev" starts a first cluster'
        return UnavailableError(f"{op}: no answer from {', '.join(nodes)} (last: {self.failure}). {advice}")

    def error(self, answer: _Answer, problem: Dict[str, Any]) -> Error:
        """The error that an answer with this problem stands for."""
        code = problem.get("code", _TRY_AGAIN.get(answer.status, ""))
        if code == "misfits":
            return self._misfits_error(problem)
        failed = problem.get("failed", [])
        kind = LockLostError if any("lock" in f or "lock_b64" in f for f in failed) else _ERRORS.get(code)
        if any(f.get("code") == "not_json" for f in failed):
            kind = NotJSONError
        if kind is None:
            kind = UnavailableError if answer.status >= 500 or problem.get("retryable") else InvalidRequestError
        detail = problem.get("detail") or problem.get("title") or f"status {answer.status}: {answer.excerpt(200)!r}"
        if b"HTTP request to an HTTPS server" in answer.body:
            detail = "the cluster has a secret: pass ca and token_file to Client, or set RINGKV_CA and RINGKV_TOKEN_FILE"
        if answer.status == 426 and b"ringkv" in answer.body:  # its text is meant for another node
            detail = "this is the peer port of a node: use its --http address"
        if self._prefix:
            detail = self._without_prefix(detail, code, failed)
        error = kind(f"{self.request.op}: {detail}")
        error.code, error.replayed = code, answer.replayed
        error._where = problem.get("where", "")
        if isinstance(error, KeyReusedError):
            error.earlier_status = problem.get("earlier_status", 0)
        if isinstance(error, ConditionFailedError) and self.request.key:
            error.failed = [Failure("if", 0, self.request.key, problem.get("version", 0), "")]
        elif isinstance(error, ConditionFailedError):
            error.failed = [
                Failure(
                    f["in"], f["index"], _short(self._prefix, f) or _short(self._prefix, f, "prefix"), f.get("version", 0),
                    f.get("code", ""), f.get("count", 0), f.get("field", ""),
                )
                for f in failed
            ]
        return error

    def _misfits_error(self, problem: Dict[str, Any]) -> Error:
        if not (_from_json(problem.get("misfits", {}), "key") or b"").startswith(self._prefix):  # Only a shared index can reach it.
            return _beyond_prefix(self.request.op)
        misfits = _Misfits(self.request.op, self._prefix)
        misfits.add(problem)
        return misfits.error()

    def _without_prefix(self, detail: str, code: str, failed: List[Dict[str, Any]]) -> str:
        """The text of a problem, with the keys as the client names them."""
        if (words := _BEFORE_A_NAME.get(code)) is not None:
            return detail.replace(words + json.dumps(_text(self._prefix), ensure_ascii=False)[:-1], words + '"', 1)
        if not failed:
            return detail
        first, more = failed[0], f" (and {len(failed) - 1} more)" if len(failed) > 1 else ""
        place, lock, key = f"/{first['in']}/{first['index']}", _short(self._prefix, first, "lock"), _short(self._prefix, first)
        if lock:
            return f"{place}: {_quoted('lock', lock)} is not held with this token{more}"
        if _from_json(first, "prefix") is not None:
            subject = _quoted("the range with prefix", _short(self._prefix, first, "prefix"))
            return f"{place}: {subject} has {'too many keys to delete' if first.get('code') else 'another number of keys'}{more}"
        if first.get("code") == "replaces_array":  # only the node's text has the remedy
            return f"{place}: {_quoted('key', key)}: {detail[detail.rfind('the patch would replace the array'):]}"
        state = f"has version {first['version']}" if first.get("version") else "does not exist"
        if first.get("code") == "exists":
            state = "is behind its journal, or absent: save and delete the entries above the counter, or append to another journal"
        return f"{place}: {first.get('code') or 'the condition does not hold'}; {_quoted('key', key)} {state}{more}"
