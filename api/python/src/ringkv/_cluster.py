"""Discovery: which cluster a client belongs to, which nodes that has, and which of them to ask next."""

from __future__ import annotations

import contextlib
import os
import random
import threading
import time
from typing import Dict, Optional, Sequence, Set

from ._answer import _Answer, _NotRingkv, _WrongCluster
from ._connection import _Node
from ._credentials import _Credentials
from ._deadlines import _CONNECT
from ._request import _Request, _exchange

# Used if neither Client() nor RINGKV_NODES names a node: the addresses of "ringkv serve" and "ringkv dev".
_DEFAULT_NODES = ("127.0.0.1:8080", "127.0.0.1:8081", "127.0.0.1:8082", "127.0.0.1:8083")
_PLACING_LEVEL = 18  # From this feature level on, an idempotency key may have a place.
_LEARN = 30.0  # how often to ask for the members of the cluster
_BULK_SHUNS = 60.0  # Bulk work avoids a failed node for so many further seconds, because a firewall may hide it for ever.


class _Cluster:
    """The nodes that the program has named, and those that the client has learned from them. All threads may use it."""

    def __init__(self, addresses: Sequence[str], credentials: _Credentials, direct: bool, name: str) -> None:
        self.credentials = credentials
        self._direct = direct
        self._name = name  # The client sends this name with each request.
        addresses = addresses or [n.strip() for n in os.environ.get("RINGKV_NODES", "").split(",") if n.strip()] or _DEFAULT_NODES
        self.known = {node.address: node for node in (_Node(address, credentials.tls) for address in addresses)}
        self._in_order = list(self.known.values())  # until the cluster is known, so that all clients choose the same one
        self.named = self._in_order[:]
        if not direct:
            random.shuffle(self.named)  # clients spread over the nodes
        self.nodes = self.named
        self.id = ""  # It stays "" until a node has named its cluster.
        self._placing: Optional[str] = None  # This is the id of the last cluster that was seen with _PLACING_LEVEL.
        self.met = False  # a node has answered
        self._follower: Optional[threading.Thread] = None  # the last one of _follow_aside
        self._learn_at = 0.0
        self._relearn = False  # an address has led to another cluster: ask the next named node that answers

    def close(self) -> None:
        """Closes the idle connections."""
        for node in list(self.known.values()):
            node.close()

    def headers(self, node: _Node, token: str) -> Dict[str, str]:
        """The headers of every request to a node."""
        headers = {"Ringkv-Cluster": node.cluster} if node.cluster else {}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        if self._name:
            headers["Ringkv-Client"] = self._name
        return headers

    def choose(self, tried: Set[_Node], bulk: bool = False) -> _Node:
        """The next node for a request: one that has answered last time, if possible.

        Bulk work takes the nodes in turn, because each reports only its own other clients.
        """
        known = self.nodes if self.id else self._in_order
        if not tried and not bulk and not known[0].retry_at:
            return known[0]
        nodes = [n for n in known if n not in tried]
        if not nodes:
            tried.clear()
            nodes = known
        now = time.monotonic()
        if bulk and self.id and not self._direct:
            if usable := [n for n in nodes if not n.failures or now > n.retry_at + _BULK_SHUNS]:
                node = min(usable, key=lambda n: n.bulk_at)
                node.bulk_at = now
                return node
        return min(nodes, key=lambda n: max(n.retry_at - now, 0.0))

    def check(self, node: _Node, answer: _Answer, headerless: bool, deadline: float) -> None:
        """Raises an OSError unless an answer counts. Behind a proxy, one connection may lead to several servers."""
        found = answer.headers.get("ringkv-cluster", "")
        if not found and not headerless and answer.status < 400:  # a proxy's own page, such as one to log in
            raise _NotRingkv(answer)
        self.follow(node, found, deadline)
        if found and found != self._placing:
            level = answer.headers.get("ringkv-level", "")
            if level.isascii() and level.isdigit() and len(level) < 10 and int(level) >= _PLACING_LEVEL:
                self._placing = found

    def is_placing(self) -> bool:
        """Returns whether all nodes know the places of idempotency keys. The level of a cluster never falls."""
        return self._placing == self.id

    def follow(self, node: _Node, found: str, deadline: float) -> None:
        """Takes the cluster that a node has named. The first one becomes the client's.

        Another one replaces it only if the client's own no longer answers, as after a restore into new nodes. Otherwise a
        _WrongCluster is raised.
        """
        if not found or node.cluster:  # learned addresses are verified, and refuse requests for another cluster
            return
        own = self.id
        if own and found != own and self._still_answers(own, node, deadline):
            if time.monotonic() >= deadline and not (self._follower and self._follower.is_alive()):
                follower = threading.Thread(target=self._follow_aside, args=(node, found), name="ringkv cluster", daemon=True)
                follower.start()
                self._follower = follower
            raise _WrongCluster()
        if own != self.id:  # another thread has chosen meanwhile
            return self.follow(node, found, deadline)
        if found != own:
            self.nodes, self.id, self._relearn = self.named, found, True
        if own and found != own:
            for other in self.named:
                other.close()  # its connections lead to the old cluster
        node.accepted = True

    def _follow_aside(self, node: _Node, found: str) -> None:
        """Is follow without a deadline. One silent address may outlast every call of a program."""
        try:
            self.follow(node, found, float("inf"))
        except _WrongCluster:
            return
        node.answered()

    def _still_answers(self, own: str, stray: _Node, deadline: float) -> bool:
        """Whether a named node other than stray answers for the cluster own; also True if there is no time to find out.

        If stray has never led there, nothing was rebuilt behind it, so learned nodes count too: a restart of the named nodes must
        not move the client to another cluster.
        """
        for node in sorted(self.nodes, key=lambda n: n.failures):
            if node is stray or node.cluster and (stray.accepted or node.failures):
                continue
            timeout = min(_CONNECT, deadline - time.monotonic())
            if timeout <= 0:
                return True
            connection = node.new()
            try:
                if connection.identify(self.headers(node, self.credentials.token), timeout)[0] == own:
                    return True
            except OSError as e:
                node.failed(e)
            finally:
                connection.close()
        return time.monotonic() >= deadline

    def drop(self, node: _Node) -> None:
        """Gives up a learned address that leads to another cluster."""
        self.nodes = [n for n in self.nodes if n is not node]
        self._relearn = True

    def learn_aside(self, node: _Node) -> None:
        """Is learn during a watch or a wait for a lock at node, which it does not delay. A program may make no other call for days."""
        if not self._direct and time.monotonic() >= self._learn_at:
            self._learn_at = time.monotonic() + _LEARN
            with contextlib.suppress(RuntimeError):  # the process may have no further thread, and a watch must not lose its event for that
                threading.Thread(target=self._ask_for_members, args=(node,), name="ringkv members", daemon=True).start()

    def learn(self, node: _Node) -> None:
        """Asks node, which has just answered, for the others from time to time. They are used when none of the named ones answers."""
        if self._direct:
            return
        now = time.monotonic()
        if not node.cluster and self._relearn:
            self._relearn = False
        elif now < self._learn_at:
            return
        self._learn_at = now + _LEARN
        self._ask_for_members(node)

    def _ask_for_members(self, node: _Node) -> None:
        if node.cluster not in ("", self.id):
            return
        now = time.monotonic()
        request, headers = _Request("cluster", "GET", "/v1/cluster"), self.headers(node, self.credentials.token)
        try:
            answer = _exchange(node.connect(now + _CONNECT, headers, self.follow), node, request, headers, now + _CONNECT)
            if answer.status != 200:
                return
            described = answer.json()
            cluster = described["cluster_id"]
            self.follow(node, cluster, now + 2 * _CONNECT)
            found = [_Node(m["http"], self.credentials.tls) for m in described["nodes"] if m["state"] != "left"]
        except (OSError, ValueError, KeyError, TypeError):
            return  # the next call works without, and a later one asks again
        others = [self.known.setdefault(n.address, n) for n in found if not n.unspecified()]
        others = [n for n in others if n not in self.named]
        for other in others:
            other.belongs_to(cluster)
        if cluster == self.id:
            self.nodes = self.named + others
