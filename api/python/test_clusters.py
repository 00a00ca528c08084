"""Tests that the client stays with its own cluster, against small servers."""

import contextlib
import http.server
import socket
import threading
import time
import unittest
from typing import Any, List, Optional, cast
from unittest import mock

import ringkv
from test_failures import READY, document, events, say
from testcluster import PATIENCE, eventually


def heartbeats(handler: http.server.BaseHTTPRequestHandler) -> None:
    with contextlib.suppress(OSError):  # until the client has gone
        while True:
            handler.wfile.write(b":\n\n")
            time.sleep(0.02)


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers as a node whose keys all have the cluster's id as their value."""

    protocol_version = "HTTP/1.1"
    server: "Member"

    def do_GET(self) -> None:
        node, named = self.server, self.headers.get("Ringkv-Cluster")
        node.connections.append(self.connection)
        if node.down:
            self.close_connection = True
            return None
        own = {} if node.headerless else {"Ringkv_Cluster": node.cluster}
        if named and named != node.cluster and not node.headerless:
            return say(421, document("wrong_cluster", retryable=False), **own)(self)
        if self.path in ("/healthz", "/v1/cluster"):
            return say(200, {"cluster_id": node.cluster, "nodes": [{"http": node.advertised, "state": "active"}]}, **own)(self)
        if self.path.startswith("/v1/watch"):
            return events(*READY, then=heartbeats, **own)(cast(Any, self))
        node.served.append(named)
        return say(200, node.cluster, ETag='"1"', **own)(self)

    def log_message(self, *args: Any) -> None:
        pass


class Member(http.server.ThreadingHTTPServer):
    """A node of a cluster. A headerless one is behind a proxy that removes the header Ringkv-Cluster."""

    def __init__(self, test: unittest.TestCase, cluster: str, headerless: bool, advertised: str = "") -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.cluster, self.headerless, self.advertised, self.down = cluster, headerless, advertised or self.address, False
        self.served: List[Optional[str]] = []  # the cluster that each request for a key has named
        self.connections: List[socket.socket] = []
        thread = threading.Thread(target=self.serve_forever, args=(0.01,))
        thread.start()
        test.addCleanup(self.server_close)
        test.addCleanup(thread.join)
        test.addCleanup(self.shutdown)

    def disconnect(self) -> None:
        for connection in self.connections:
            with contextlib.suppress(OSError):  # it is closed already
                connection.shutdown(socket.SHUT_RDWR)
        self.connections.clear()


class TestOwnCluster(unittest.TestCase):
    def connect(self, learned: Member) -> ringkv.Client:
        """Returns a client that has learned an address from self.given, which is down since."""
        self.given = Member(self, "own", learned.headerless, learned.address)
        kv = ringkv.Client(self.given.address)
        self.addCleanup(kv.close)
        self.assertEqual(self.answering(kv), "own")
        self.assertEqual(self.given.served, [None])
        self.given.down = True
        return kv

    def answering(self, kv: ringkv.Client) -> Any:
        item = kv.get("k")
        assert item
        return item.json()

    def test_learned_address_of_another_cluster_is_not_used(self) -> None:
        for headerless in (False, True):
            with self.subTest(headerless=headerless):
                other = Member(self, "other", headerless)
                kv = self.connect(other)
                self.assertRaises(ringkv.UnavailableError, kv.get, "k", timeout=0.3)
                self.assertEqual(other.served, [])

    def test_learned_address_is_checked_after_a_reconnect(self) -> None:
        for headerless in (False, True):
            with self.subTest(headerless=headerless):
                learned = Member(self, "own", headerless)
                kv = self.connect(learned)
                self.assertEqual(self.answering(kv), "own")
                learned.cluster = "other"
                learned.disconnect()
                self.assertRaises(ringkv.UnavailableError, kv.get, "k", timeout=0.3)
                self.assertEqual(learned.served, ["own"])

    def test_direct_client_learns_nothing(self) -> None:
        other = Member(self, "own", False)
        balancer = Member(self, "own", False, other.address)
        with ringkv.Client(balancer.address, direct=True) as kv:
            self.assertEqual(self.answering(kv), "own")
            balancer.down = True
            self.assertRaises(ringkv.UnavailableError, kv.get, "k", timeout=0.3)
        self.assertEqual(other.connections, [])

    def test_named_address_is_asked_again_after_one_that_a_firewall_hides(self) -> None:
        def hidden(*args: object) -> None:
            self.given.down = False
            kv._cluster.named[0].retry_at = 0  # the timeout has taken longer than its pause
            raise socket.timeout()

        kv = self.connect(Member(self, "own", False))
        learned = [mock.Mock(cluster="own", retry_at=0, **{"connect.side_effect": hidden}) for _ in range(3)]
        kv._cluster.nodes = [*kv._cluster.named, *learned]
        self.assertEqual(self.answering(kv), "own")
        self.assertEqual([node.connect.call_count for node in learned], [1, 0, 0])

    def test_client_that_only_watches_learns_new_nodes(self) -> None:
        old, new = Member(self, "own", False), Member(self, "own", False)
        with mock.patch.object(ringkv, "_LEARN", 0.05), ringkv.Client(old.address) as kv, kv.with_prefix("p/").watch() as changes:
            reader = threading.Thread(target=changes.poll, args=(PATIENCE,))
            reader.start()
            self.addCleanup(reader.join)
            old.advertised = new.address
            eventually("it knows the new node", lambda: len(kv._cluster.nodes) == 2)
            old.down = True
            old.disconnect()
            eventually("it watches there", lambda: len(new.connections) >= 2)  # after the check of the cluster

    def test_client_follows_a_rebuilt_cluster(self) -> None:
        learned = Member(self, "own", False)
        kv = self.connect(learned)
        self.assertEqual(self.answering(kv), "own")
        learned.cluster = self.given.cluster = "rebuilt"
        self.given.down = False
        self.assertEqual(self.answering(kv), "rebuilt")
        self.given.down = True
        self.assertEqual(self.answering(kv), "rebuilt")
        self.assertEqual(learned.served, ["own", "rebuilt"])
