"""Retries: sends a request to one node after the other. _Call judges each attempt."""

from __future__ import annotations

import math
import os
import re
import socket
import time
from typing import Dict, Optional, Set

from ._answer import _Answer, _NotRingkv, _Unnamed, _WrongCluster
from ._bulk import _is_bulk
from ._call import _Call
from ._cluster import _Cluster
from ._deadlines import _CONNECT, _SILENCE, _share
from ._errors import Error, OutcomeUnknownError
from ._hook import _attempted, _current
from ._request import _NewToken, _Request, _exchange
from ._turns import _Turns, _WRITERS

_DOUBTS = 10_000  # how many writes of unknown outcome a client with a token file remembers


class _Sender:
    """Sends the requests of a client, and of the clients that with_prefix has made of it. All threads may use it."""

    def __init__(self, cluster: _Cluster) -> None:
        self._cluster = cluster
        self._credentials = cluster.credentials
        self._doubts: Dict[str, str] = {}  # the token of each idempotency key whose call has ended with an unknown outcome
        self._turns: Dict[int, _Turns] = {}  # by process id, since a child has none of its parent's threads

    def send(self, request: _Request, prefix: bytes, limit: float, refusing: Optional[Set[str]]) -> _Answer:
        """Sends a request to one node after the other, until one answers it for good or limit seconds are over.

        With refusing, it is a part of a round of _many: those addresses are asked last, and only a batch is retried after a refusal.
        """
        key = request.headers.get("Idempotency-Key", "")
        call = _Call(request, prefix, time.monotonic() + limit, self._doubts.get(key))
        if refusing is not None:
            call.tried = {node for node in self._cluster.nodes if node.address in refusing}
            call.once = not request.batch
        reported = _current.get()
        if reported and re.fullmatch("[!-~]+", reported.traceparent or ""):  # it goes into a header
            request.headers = {**request.headers, "traceparent": reported.traceparent}
        earlier = reported.outcome if reported else ""
        if reported and request.write:
            reported.outcome = "unknown"  # stays so if an exception such as KeyboardInterrupt ends the request
        try:
            answer = self._complete(call)
        except OutcomeUnknownError:
            if key and self._credentials.file:
                self._doubts[key] = call.token
                for oldest in list(self._doubts)[:-_DOUBTS]:
                    self._doubts.pop(oldest, None)
            raise
        except Error:  # which holds for the earlier call too
            self._doubts.pop(key, None)
            if reported and request.write:
                reported.outcome = earlier or "aborted"
            raise
        self._doubts.pop(key, None)
        if reported and request.write:
            reported.outcome = "committed"
        return answer

    def _complete(self, call: _Call) -> _Answer:
        while True:
            answer = self._ask_in_turn(call)
            if answer:
                return answer
            call.pause(self._cluster.met, [n.address for n in self._cluster.nodes])

    def _ask_in_turn(self, call: _Call) -> Optional[_Answer]:
        """Is _ask, but a write first waits for its turn. Other requests do not wait."""
        call.check_interruption()
        spare = call.spare_time()
        if spare is None or not call.request.write:
            return self._ask(call)
        if spare < 0:
            raise call.late_error()
        pid = os.getpid()
        turns = self._turns.get(pid) or self._turns.setdefault(pid, _Turns())
        with turns.turn(spare) as granted:
            if not granted:
                raise call.late_error(f" behind other threads: a client runs {_WRITERS} writes at a time")
            return self._ask(call)

    def _ask(self, call: _Call) -> Optional[_Answer]:
        """Makes attempts until one has the result, or returns None if the next one needs a pause."""
        request = call.request
        bulk = _is_bulk.get()
        while True:
            call.check_interruption()
            node = self._cluster.choose(call.tried, bulk)
            call.tried.add(node)
            call.attempts += 1
            _attempted(call.attempts, node.address)
            newest = self._credentials.token
            token = call.token = newest if call.may_use(newest) else call.token
            own = self._cluster.headers(node, token)
            headers = {**request.headers, **own}
            if bulk:
                headers["Priority"] = "u=7"
            try:
                connection = node.connect(call.deadline, own, self._cluster.follow)
                if request.wait or not request.repeat and time.monotonic() - connection.used > 1:
                    connection.ping(_share(call.deadline, 4, _CONNECT))  # a frozen node would leave us in doubt
            except OSError as e:
                if isinstance(e, _Unnamed) and self._credentials.replaced(token, e.status) and call.may_use(self._credentials.token):
                    continue
                node.failed(e)
                if isinstance(e, _WrongCluster) and node.cluster:
                    self._cluster.drop(node)
                call.not_reached(node, e)
                if node.cluster and isinstance(e, socket.timeout):  # a firewall may hide all learned addresses
                    call.tried.difference_update(self._cluster.named)
                if not call.tried.issuperset(self._cluster.nodes) and time.monotonic() < call.deadline:
                    continue
            else:
                if request.timed:
                    if call.too_late():
                        node.keep(connection)
                        raise call.late_error()
                    headers["Ringkv-Timeout-Ms"] = str(call.node_millis())
                elif request.method == "GET" and not request.slow:
                    # Otherwise a node that cannot admit the read in time would look like one that has failed.
                    headers["Ringkv-Timeout-Ms"] = str(max(int(1000 * _share(call.deadline, 2, _SILENCE)), 0))
                try:
                    answer = (request.exchange or _exchange)(connection, node, request, headers, call.deadline)
                    self._cluster.check(node, answer, connection.headerless, call.deadline)
                except (_NotRingkv, _WrongCluster) as e:  # the connection is idle again, or in use by another thread
                    node.failed()
                    call.no_answer(node, e)
                except OSError as e:
                    connection.close()
                    node.failed(e)
                    call.no_answer(node, e)
                except BaseException:  # above all KeyboardInterrupt: the answer would be taken for that of the next request
                    connection.close()
                    raise
                else:
                    if answer.status == 421 and node.cluster:
                        node.failed()
                        self._cluster.drop(node)
                        call.not_reached(node, _WrongCluster())
                        continue
                    node.answered()
                    if bulk:
                        node.other_clients_at = time.monotonic() if answer.headers.get("ringkv-other-clients") == "true" else -math.inf
                    self._cluster.met, answer.node, answer.token = True, node.address, token
                    if self._credentials.replaced(token, answer.status) and call.may_use(self._credentials.token):
                        if request.wait:
                            raise _NewToken()
                        continue
                    if call.finished(node, answer):
                        self._cluster.learn(node)
                        return answer
            return None
