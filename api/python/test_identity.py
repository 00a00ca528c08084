"""Tests that the client takes no answer of another program, or of a node of another cluster, against small servers."""

import contextlib
import http.server
import socket
import threading
import unittest
from typing import Any, Callable, Dict, List
from unittest import mock

import ringkv
from test_clusters import Member
from test_failures import COMMITTED, Fake, Handler, say
from testcluster import PATIENCE, eventually


class SameAnswer(http.server.BaseHTTPRequestHandler):
    server: "OtherProgram"

    def _serve(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.server.methods.append(self.command)
        say(self.server.status, self.server.fields, ETag='"1"')(self)

    do_GET = do_PUT = do_POST = do_DELETE = _serve

    def log_message(self, *args: Any) -> None:
        pass


class OtherProgram(http.server.ThreadingHTTPServer):
    """Gives the same answer to every request."""

    def __init__(self, test: unittest.TestCase, status: int, fields: Any) -> None:
        super().__init__(("127.0.0.1", 0), SameAnswer)
        self.status, self.fields, self.address = status, fields, f"127.0.0.1:{self.server_port}"
        self.methods: List[str] = []
        thread = threading.Thread(target=self.serve_forever, args=(0.01,))
        thread.start()
        test.addCleanup(self.server_close)
        test.addCleanup(thread.join)
        test.addCleanup(self.shutdown)


LOOKALIKE = {"items": [], "branch": "then", "results": [{"version": 1}], "token": 1}
CALLS: Dict[str, Callable[[ringkv.Client], object]] = {
    "get": lambda kv: kv.get("a"),
    "exists": lambda kv: kv.exists("a"),
    "put": lambda kv: kv.put("a", ""),
    "delete": lambda kv: kv.delete("a"),
    "get_many": lambda kv: kv.get_many(["a"]),
    "put_many": lambda kv: kv.put_many({"a": ""}),
    "count": lambda kv: kv.count(),
    "delete_prefix": lambda kv: kv.delete_prefix("a"),
    "update": lambda kv: kv.update("a", lambda old: None),
    "lock": lambda kv: kv.lock("a").acquire(0),
    "put_ephemeral": lambda kv: kv.put_ephemeral("a", ""),
    "watch": lambda kv: kv.watch("a"),
}


class TestOtherPrograms(unittest.TestCase):
    def test_no_call_takes_the_answer(self) -> None:
        for status, fields in ((200, "a page"), (200, LOOKALIKE), (204, None), (404, {"code": "not_found"})):
            other = OtherProgram(self, status, fields)
            for name, call in CALLS.items():
                with self.subTest(name, status=status), ringkv.Client(other.address, timeout=PATIENCE) as kv:
                    self.assertRaisesRegex(ringkv.InvalidRequestError, f"{other.address} is not a ringkv HTTP address", call, kv)
            self.assertEqual(set(other.methods), {"GET"})

    def test_default_address_is_skipped(self) -> None:
        for status in (200, 404, 501):
            other, node = OtherProgram(self, status, LOOKALIKE), Fake(self, COMMITTED)
            with mock.patch.object(ringkv, "_DEFAULT_NODES", (other.address, node.address)), mock.patch.dict("os.environ", RINGKV_NODES=""):
                with ringkv.Client(timeout=PATIENCE) as kv:
                    self.assertEqual(kv.put("a", "").version, 7)
            self.assertEqual(set(other.methods), {"GET"})

    def test_page_of_a_proxy_is_no_success(self) -> None:
        def page(handler: Handler) -> None:
            handler.wfile.write(b'HTTP/1.1 200 OK\r\nETag: "1"\r\nContent-Length: 6\r\n\r\n<html>')

        with ringkv.Client(Fake(self, page, say(200, 7, ETag='"3"'), page).address, timeout=PATIENCE, exactly_once=False) as kv:
            self.assertEqual(getattr(kv.get("a"), "value"), b"7")
            self.assertRaisesRegex(ringkv.OutcomeUnknownError, "no answer of ringkv", kv.delete, "a")

    def test_first_call_outlasts_the_rate_limit_of_a_proxy(self) -> None:
        refusals, serve = iter(range(3)), Handler.do_GET

        def limited(handler: Handler) -> None:
            if next(refusals, None) is None:
                serve(handler)
            else:
                handler.wfile.write(b"HTTP/1.1 429 Too Many Requests\r\nContent-Length: 0\r\n\r\n")

        node = Fake(self, say(200, 7, ETag='"3"'))
        with mock.patch.object(Handler, "do_GET", limited), mock.patch.object(ringkv, "_FIRST_CONTACT", 0):
            with ringkv.Client(node.address, timeout=PATIENCE) as kv:
                self.assertEqual(getattr(kv.get("a"), "value"), b"7")

    def test_retry_after_may_be_a_date(self) -> None:
        for text, want in (("Thu, 01 Jan 1970 00:16:47 GMT", 7), ("Thu, 01 Jan 1970 00:00:00 GMT", 0), ("3", 3), ("soon", 0), ("99", 10)):
            with mock.patch("time.time", lambda: 1000.0):
                self.assertEqual(ringkv._Answer(429, mock.Mock(get=lambda *_, text=text: text), b"").retry_after(), want, text)

    def test_weakened_etag_is_sent_in_its_strong_form(self) -> None:
        node = Fake(self, say(200, "", ETag='W/"3"'))
        with ringkv.Client(node.address, timeout=PATIENCE) as kv:
            self.assertEqual(getattr(kv.get("a"), "version"), 3)
            with mock.patch.object(ringkv.Ephemeral, "_observe"):
                kv.put_ephemeral("a", "", ttl=3600).close()
        self.assertEqual(node.requests[-1][2]["If-Match"], '"3"')


class TestStrayNode(unittest.TestCase):
    def answering(self, kv: ringkv.Client) -> Any:
        item = kv.get("k")
        assert item
        return item.json()

    def test_client_stays_while_a_named_node_answers_for_its_cluster(self) -> None:
        for headerless in (False, True):
            for direct in (False, True):
                first, stray, last = Member(self, "own", headerless), Member(self, "stray", headerless), Member(self, "own", headerless)
                with self.subTest(headerless=headerless, direct=direct):
                    with mock.patch("random.shuffle", lambda nodes: nodes.insert(0, nodes.pop(1))):  # the stray node comes first
                        kv = ringkv.Client(first.address, stray.address, last.address, direct=direct, timeout=PATIENCE)
                    self.addCleanup(kv.close)
                    self.assertEqual([self.answering(kv) for _ in range(2)], ["own", "own"])
                    first.down = True
                    self.assertEqual(self.answering(kv), "own")
                    self.assertEqual(stray.served, [])
                    last.down = True
                    self.assertEqual(self.answering(kv), "stray")

    def test_client_stays_while_its_named_node_restarts(self) -> None:
        named, stray = Member(self, "own", False, Member(self, "own", False).address), Member(self, "stray", False)
        with ringkv.Client(named.address, stray.address, timeout=PATIENCE) as kv:
            self.assertEqual(self.answering(kv), "own")
            named.down = True
            self.assertEqual(self.answering(kv), "own")

    def test_calls_with_short_timeouts_follow_a_rebuilt_cluster(self) -> None:
        def followed() -> bool:
            with contextlib.suppress(ringkv.UnavailableError):
                return bool(getattr(kv.get("k", timeout=0.3), "value") == b'"rebuilt"')
            return False

        named = Member(self, "own", False)
        with socket.create_server(("127.0.0.1", 0)) as silent, mock.patch.object(ringkv, "_CONNECT", 1.0):
            with ringkv.Client(named.address, f"127.0.0.1:{silent.getsockname()[1]}", direct=True, timeout=PATIENCE) as kv:
                self.assertEqual(self.answering(kv), "own")
                named.cluster = "rebuilt"
                eventually("it follows", followed)


if __name__ == "__main__":
    unittest.main()
