"""Tests of the client against small servers that fail on purpose."""

import hashlib
import http.server
import itertools
import json
import os
import pathlib
import socket
import tempfile
import threading
import time
import unittest
from typing import Any, Callable, Dict, List, Optional, Set, Tuple
from unittest import mock

import ringkv
from testcluster import PATIENCE, in_threads

Answer = Callable[["Handler"], None]


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers each request with the next answer of its server, the last one again and again."""

    protocol_version = "HTTP/1.1"
    server: "Fake"

    def _serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if self.path in ("/healthz", "/v1/cluster"):
            return say(200, {"nodes": []})(self)
        self.server.requests.append((self.command, self.path, dict(self.headers), body))
        answers = self.server.answers
        (answers.pop(0) if len(answers) > 1 else answers[0])(self)

    do_GET = do_PUT = do_POST = do_DELETE = _serve

    def end_headers(self) -> None:
        self.send_header("Ringkv-Cluster", "c")
        super().end_headers()

    def log_message(self, *args: Any) -> None:
        pass


class Fake(http.server.ThreadingHTTPServer):
    """A server with prepared answers."""

    request_queue_size = 32

    def __init__(self, test: unittest.TestCase, *answers: Answer) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.answers = list(answers)
        self.requests: List[Tuple[str, str, Dict[str, str], bytes]] = []
        self.address = f"127.0.0.1:{self.server_port}"
        thread = threading.Thread(target=self.serve_forever, args=(0.01,))
        thread.start()
        test.addCleanup(self.server_close)
        test.addCleanup(thread.join)
        test.addCleanup(self.shutdown)


def say(status: int, fields: Any, **headers: str) -> Callable[[http.server.BaseHTTPRequestHandler], None]:
    """Answers with JSON."""

    def answer(handler: http.server.BaseHTTPRequestHandler) -> None:
        body = json.dumps(fields).encode()
        handler.send_response(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            handler.send_header(name.replace("_", "-"), value)
        handler.end_headers()
        handler.wfile.write(body)

    return answer


def document(code: str, **fields: Any) -> Dict[str, Any]:
    """A problem document, with the type that every release sends."""
    return {"type": "https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#" + code, "code": code, **fields}


def problem(status: int, code: str, outcome: str, retryable: bool = False, **fields: Any) -> Answer:
    return say(status, document(code, **{"detail": code, "outcome": outcome, "retryable": retryable, **fields}), Retry_After="0")


def cut(handler: http.server.BaseHTTPRequestHandler) -> None:
    """Breaks the connection in the middle of an answer."""
    handler.send_response(200)
    handler.send_header("Content-Length", "1000")
    handler.end_headers()
    handler.wfile.write(b"{")
    handler.close_connection = True


def freeze(handler: Handler) -> None:
    """Says nothing until the client has gone."""
    handler.rfile.read(1)
    handler.close_connection = True


def events(*lines: str, then: Optional[Answer] = None, **headers: Any) -> Answer:
    """Sends server-sent events, and ends the stream, or goes on with another answer."""

    def answer(handler: Handler) -> None:
        handler.send_response(200)
        handler.send_header("Content-Type", "text/event-stream")
        for name, value in headers.items():
            handler.send_header(name.replace("_", "-"), value)
        handler.end_headers()
        handler.wfile.write("".join(line + "\n" for line in lines).encode())
        handler.close_connection = True
        if then:
            then(handler)

    return answer


def put_event(n: int) -> List[str]:
    return ["event: put", 'data: {"key":"k","value":"%d","version":%d}' % (n, n), f"id: c{n}", ""]


READY = ["event: ready", 'data: {"cursor":"c0"}', "id: c0", ""]
UNAVAILABLE = document("unavailable", status=503, detail="no majority", retryable=True, outcome="aborted")
ABSENT = problem(404, "not_found", "")
LOST = problem(412, "condition_failed", "aborted", failed=[{"in": "if", "index": 0, "key": "a", "version": 2}])
COMMITTED = say(200, {"committed": True, "branch": "then", "results": [{"key": "a", "version": 7}]}, ETag='"7"')  # of a PUT too


class TestMany(unittest.TestCase):
    def client(self, *answers: Answer) -> Tuple[ringkv.Client, Fake]:
        node = Fake(self, *answers)
        kv = ringkv.Client(node.address, timeout=PATIENCE)
        self.addCleanup(kv.close)
        return kv, node

    def test_keys_of_a_refused_batch_go_alone(self) -> None:
        kv, node = self.client(problem(404, "no_route", "aborted"), say(200, 7, ETag='"3"'), problem(404, "not_found", ""))
        self.assertEqual([item and item.number for item in kv.get_many(["a", "b"])], [7, None])
        self.assertEqual([r[1] for r in node.requests], ["/v1/batch", "/v1/kv/a", "/v1/kv/b"])

    def test_lost_answer_is_not_repeated(self) -> None:
        kv, node = self.client(cut)
        with self.assertRaises(ringkv.OutcomeUnknownError) as caught:
            kv.put_many({"a": "1", "b": "2"})
        self.assertEqual((len(caught.exception.results), len(node.requests)), (2, 1))

    def test_only_aborted_puts_are_repeated(self) -> None:
        results = [UNAVAILABLE, {"status": 500, "code": "internal", "outcome": "unknown"}]
        kv, node = self.client(say(200, {"results": results}), say(200, {"results": [{"status": 201, "version": 5}]}))
        with self.assertRaises(ringkv.OutcomeUnknownError) as caught:
            kv.put_many({"a": "1", "b": "2"})
        self.assertEqual(caught.exception.results[0], ringkv.Written(5, False))
        self.assertEqual([[op["key"] for op in json.loads(r[3])["ops"]] for r in node.requests], [["a", "b"], ["a"]])

    def test_unavailable_key_holds_up_no_other(self) -> None:
        """The first key is refused until all others are stored, even if the batch is refused as a whole."""

        def store(key: str) -> Dict[str, Any]:
            if key == "down" and len(stored) < others:
                return UNAVAILABLE
            stored.add(key)
            return {"status": 201, "version": 1}

        def answer(handler: Handler) -> None:
            request = json.loads(node.requests[-1][3])
            if handler.path == "/v1/txn":
                result = store(request["then"][0]["key"])
                return (say(503, result) if "code" in result else COMMITTED)(handler)
            (say(200, {"results": [store(op["key"]) for op in request["ops"]]}) if batches else problem(404, "no_route", "aborted"))(handler)

        for batches, others in ((True, 3000), (False, 3)):
            stored: Set[str] = set()
            kv, node = self.client(answer)
            self.assertEqual(len(kv.put_many({"down": "v", **{f"k{i}": "v" for i in range(others)}})), 1 + others)

    def test_put_that_is_refused_until_the_end_has_not_happened(self) -> None:
        kv, _ = self.client(say(200, {"results": [UNAVAILABLE]}))
        with mock.patch.object(time, "sleep"), mock.patch.object(time, "monotonic", side_effect=itertools.count(time.monotonic(), 0.3)):
            self.assertRaisesRegex(ringkv.UnavailableError, "^put 'a': no majority", kv.put_many, {"a": "1"}, timeout=60)

    def test_refused_keys_go_to_another_node(self) -> None:
        cut_off, other = Fake(self, say(200, {"results": [UNAVAILABLE]})), Fake(self, say(200, {"results": [{"status": 201, "version": 5}]}))
        with ringkv.Client(cut_off.address, other.address, direct=True, timeout=PATIENCE) as kv:
            self.assertEqual(kv.put_many({"a": "1"}), [ringkv.Written(5, False)])
        self.assertEqual(len(cut_off.requests), 1)

    def test_delete_prefix_leaves_a_key_that_was_written(self) -> None:
        def failed(version: int) -> Answer:
            return problem(412, "condition_failed", "aborted", failed=[{"in": "if", "index": 0, "key": "k", "version": version}])

        page = say(200, {"items": [{"key": key, "version": 3} for key in ("p1", "p2", "p3")]})
        results = [{"status": 204, "existed": True}, {"status": 412, "code": "condition_failed", "outcome": "aborted"}]
        kv, node = self.client(page, page, say(200, {"results": [*results, {"status": 504, "code": "unknown_outcome"}]}), failed(4), failed(0))
        self.assertEqual(kv.delete_prefix("p"), 2)
        self.assertEqual([op["if_version"] for op in json.loads(node.requests[2][3])["ops"]], [3, 3, 3])


class TestFailures(unittest.TestCase):
    def client(self, *servers: Fake, timeout: float = 60) -> ringkv.Client:
        client = ringkv.Client(*(s.address for s in servers), timeout=timeout)
        client._cluster.nodes = client._cluster.named = [client._cluster.known[s.address] for s in servers]  # in this order
        self.addCleanup(client.close)
        return client

    def test_write_without_answer_is_sent_again_unchanged(self) -> None:
        for failure in (cut, problem(504, "unknown_outcome", "unknown"), problem(503, "unavailable", "aborted", True), say(502, "proxy")):
            first, second = Fake(self, failure), Fake(self, problem(409, "idempotency_in_flight", "unknown", True), COMMITTED)
            self.assertEqual(self.client(first, second).put("a", "1").version, 7)
            self.assertTrue(first.requests)
            sent = {(headers["Idempotency-Key"], body) for _, _, headers, body in first.requests + second.requests}
            self.assertEqual(len(sent), 1)

    def test_unknown_outcome_has_the_key_to_ask_again(self) -> None:
        server = Fake(self, problem(504, "unknown_outcome", "unknown"))
        kv = self.client(server, timeout=0.3)
        with self.assertRaisesRegex(ringkv.OutcomeUnknownError, "put 'a'.*may have happened") as caught:
            kv.put("a", "1")
        server.answers = [COMMITTED]
        kv.put("a", "1", idempotency_key=caught.exception.idempotency_key)
        self.assertEqual(server.requests[0][3], server.requests[-1][3])

    def test_refusal_after_a_lost_answer_is_not_called_a_failure(self) -> None:
        with self.assertRaises(ringkv.OutcomeUnknownError):
            self.client(Fake(self, cut), Fake(self, problem(403, "forbidden", "aborted"))).put("a", "1")
        with self.assertRaises(ringkv.ConditionFailedError):  # the stored answer to the first attempt
            self.client(Fake(self, cut), Fake(self, problem(412, "condition_failed", "aborted"))).put("a", "1")

    def test_error_names_the_place(self) -> None:
        server = Fake(self, say(400, document("invalid_request", where="/then/0/ttl", detail="/then/0/ttl is no duration")))
        with self.assertRaisesRegex(ringkv.InvalidRequestError, "^put 'a': /then/0/ttl is no duration$"):
            self.client(server).put("a", "1")

    def test_frozen_node_is_left(self) -> None:
        with mock.patch.object(ringkv, "_SILENCE", 0.1), mock.patch.object(ringkv, "_WRITE", 0.3):
            frozen, alive = Fake(self, freeze), Fake(self, COMMITTED)
            self.assertEqual(self.client(frozen, alive).put("a", "1").version, 7)
            alive.answers = [say(200, "", ETag='"3"')]
            self.assertEqual(getattr(self.client(frozen, alive).get("a"), "version"), 3)
            self.assertEqual(len(frozen.requests), 2)

    def test_closed_connection_is_no_failure(self) -> None:
        def close(handler: Handler) -> None:
            COMMITTED(handler)
            handler.close_connection = True  # without saying so

        server = Fake(self, close)
        kv = self.client(server)
        for _ in range(3):
            kv.put("a", "1")
            self.assertEqual(kv._cluster.nodes[0].failures, 0)
        self.assertEqual(len(server.requests), 3)

    def test_lock_whose_answer_was_lost_is_found(self) -> None:
        def state(handler: Handler) -> None:
            owner = json.loads(server.requests[0][3])["owner"]
            say(200, {"name": "l", "owner": owner, "token": 42, "ttl_ms": 9000})(handler)

        server = Fake(self, cut, state, say(204, None))
        with self.client(server).lock("l", owner="me") as lock:
            self.assertEqual(lock.token, 42)
        self.assertEqual([r[0] for r in server.requests], ["POST", "GET", "DELETE"])

    def test_lock_waits_longer_than_other_calls(self) -> None:
        def grant_late(handler: Handler) -> None:
            time.sleep(0.5)
            say(201, {"name": "l", "token": 42, "ttl_ms": 30000})(handler)

        server = Fake(self, grant_late, say(204, None))
        with self.client(server, timeout=0.2).lock("l") as lock:
            self.assertEqual(lock.token, 42)
        self.assertEqual([r[0] for r in server.requests], ["POST", "DELETE"])

    def test_write_without_idempotency_key_is_not_repeated(self) -> None:
        server = Fake(self, problem(503, "unavailable", "aborted", True), cut)
        kv = ringkv.Client(server.address, exactly_once=False)
        self.addCleanup(kv.close)
        with self.assertRaises(ringkv.OutcomeUnknownError):
            kv.put("a", "1")
        self.assertEqual([r[2].get("Idempotency-Key") for r in server.requests], [None, None])

    def test_write_that_a_stopping_node_has_not_read_is_repeated(self) -> None:
        stopping, other = Fake(self, COMMITTED), Fake(self, COMMITTED)
        kv = ringkv.Client(stopping.address, other.address, exactly_once=False)
        kv._cluster.nodes = kv._cluster.named = [kv._cluster.known[s.address] for s in (stopping, other)]
        self.addCleanup(kv.close)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            ours, theirs = socket.create_connection(listener.getsockname()), listener.accept()[0]
        body = json.dumps(document("request_timeout", outcome="aborted", retryable=True)).encode()
        with theirs:
            theirs.sendall(b"HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))
        connection = kv._cluster.nodes[0].new()
        connection.sock, connection.used = ours, time.monotonic() + PATIENCE  # it needs no ping
        with mock.patch.object(kv._cluster.nodes[0], "connect", return_value=connection):  # the node has closed it after the client's check
            self.assertEqual(kv.put("a", "1").version, 7)
        self.assertEqual(len(other.requests), 1)

    def test_watch_goes_on_after_the_last_event(self) -> None:
        first = Fake(self, events(*READY, *put_event(1), "id: c2", "", "event: put", 'data: {"key":'), problem(503, "not_ready", "", True))
        second = Fake(self, events(*READY, *put_event(3), "event: lagged", "id: c3", ""), events(*READY, *put_event(4), then=freeze))
        with self.client(first, second).watch("k") as watch:
            self.assertEqual([next(watch).version for _ in range(3)], [1, 3, 4])
            self.assertIsNone(watch.poll(0.01))
            threading.Timer(0.01, watch.close).start()
            self.assertEqual(list(watch), [])
        self.assertEqual([r[2].get("Last-Event-ID") for r in second.requests], ["c2", "c3"])

    def test_watch_of_a_key_resumes_from_its_cursor(self) -> None:
        server = Fake(self, events(*READY, *put_event(2), then=freeze))
        with self.client(server).watch(key="k") as watch:
            event = next(watch)
        self.assertEqual((event.key, event.version), ("k", 2))
        self.client(server).watch(key="k", cursor=event.cursor).close()
        asked = [(r[1].partition("?")[2], r[2].get("Last-Event-ID")) for r in server.requests]
        self.assertEqual(asked, [("key=k", None), ("key=k", "c2")])

    def test_watch_of_a_key_resumes_from_a_stored_cursor_of_its_prefix(self) -> None:
        other = ["event: put", 'data: {"key":"k2","version":1}', "id: c1", ""]
        server = Fake(self, events(*READY, *other, *put_event(2), then=freeze))
        with self.client(server).watch(key="k", cursor="p.c0") as watch:
            event = next(watch)
        self.assertEqual((event.key, event.version, event.cursor), ("k", 2, "p.c2"))
        self.assertEqual([(r[1].partition("?")[2], r[2].get("Last-Event-ID")) for r in server.requests], [("prefix=k", "c0")])

    def test_watch_with_the_state_outlasts_broken_streams(self) -> None:
        reset, put = ["event: reset", "data: {}", "id:", ""], ["event: put", 'data: {"key":"k","value":"","version":1}', ""]
        server = Fake(
            self,
            events(*reset, *put),  # breaks before the state is complete
            events(*reset, *put, *READY),
            events(*READY, *put_event(2)),
            events(*reset, *READY, then=freeze),
        )
        with self.client(server).watch("k", initial=True) as watch:
            got = [next(watch).kind for _ in range(8)]
        self.assertEqual(got, ["reset", "put", "reset", "put", "ready", "put", "reset", "ready"])
        asked = [("initial" in r[1], "Last-Event-ID" in r[2]) for r in server.requests]
        self.assertEqual(asked, [(True, False)] * 2 + [(True, True)] * 2)

    def test_watch_leaves_a_node_that_is_cut_off(self) -> None:
        cut_off = Fake(self, events(*READY, ": ", "id: c1", ""), problem(503, "unavailable", "", retryable=True))
        other = Fake(self, events(*READY, *put_event(2), then=freeze))
        with self.client(cut_off, other).watch("k") as watch:
            self.assertEqual(next(watch).version, 2)
        self.assertEqual([r[2].get("Last-Event-ID") for r in other.requests], ["c1"])

    def test_watch_through_a_proxy_without_http_1_0(self) -> None:
        def chunks(handler: Handler) -> None:
            if handler.request_version != "HTTP/1.1":
                return say(426, "Upgrade Required")(handler)
            handler.send_response(200)
            handler.send_header("Transfer-Encoding", "chunked")
            handler.end_headers()
            text = "".join(line + "\n" for line in READY + put_event(1) + put_event(2)).encode()
            for at in range(0, len(text), 11):
                handler.wfile.write(b"%X;x=y\r\n%s\r\n" % (len(text[at : at + 11]), text[at : at + 11]))
            handler.wfile.write(b"0\r\n\r\n")
            freeze(handler)

        with self.client(Fake(self, chunks, events(*READY, *put_event(3), then=freeze))).watch("k") as watch:
            self.assertEqual([next(watch).value for _ in range(3)], [b"1", b"2", b"3"])

    def test_chunks_arrive_in_any_pieces(self) -> None:
        body = b"3\r\na\r\n\r\n1A\r\n" + b"0\r\n" * 8 + b"xy\r\n0\r\n\r\n"
        for size in range(1, len(body) + 1):
            chunks = ringkv._Chunks()
            data = b"".join(chunks.decode(body[at : at + size]) for at in range(0, len(body), size))
            self.assertEqual((data, chunks.ended), (b"a\r\n" + b"0\r\n" * 8 + b"xy", True))

    def test_write_after_a_failed_ping_was_not_sent(self) -> None:
        server = Fake(self, COMMITTED)
        kv = ringkv.Client(server.address, exactly_once=False)
        self.addCleanup(kv.close)
        kv.put("a", "1")
        connection = kv._cluster.nodes[0].idle[0]
        connection.used -= 2  # so long ago that a ping precedes the next write
        with mock.patch.object(connection, "ping", side_effect=ConnectionResetError()) as ping:
            self.assertEqual(kv.put("a", "1").version, 7)
        self.assertEqual((ping.call_count, len(server.requests)), (1, 2))

    def replaced_token(self, server: Fake, old: str = "old", new: str = "new") -> ringkv.Client:
        """A client that has read the old token from a file that has the new one by now."""
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        file = pathlib.Path(directory.name, "token")
        file.write_text(old)
        with mock.patch.object(ringkv, "_TLS", return_value=None):
            kv = ringkv.Client(server.address, token_file=str(file))
        self.addCleanup(kv.close)
        file.write_text(new)
        return kv

    def test_token_file_is_found_after_chdir(self) -> None:
        server = Fake(self, problem(401, "unauthorized", "aborted"), COMMITTED)
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        file = pathlib.Path(directory.name, "token")
        file.write_text("old")
        os.chdir(directory.name)
        with mock.patch.object(ringkv, "_TLS", return_value=None), ringkv.Client(server.address, token_file="token") as kv:
            os.mkdir("other")
            os.chdir("other")
            file.write_text("new")
            kv.put("a", "1")
        self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer old", "Bearer new"])

    def test_token_file_follows_a_given_token(self) -> None:
        server = Fake(self, problem(401, "unauthorized", "aborted"), COMMITTED)
        with tempfile.TemporaryDirectory() as directory, mock.patch.object(ringkv, "_TLS", return_value=None):
            file = pathlib.Path(directory, "token")
            file.write_text("new")
            with ringkv.Client(server.address, token="old", token_file=str(file)) as kv:
                kv.put("a", "1")
        self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer old", "Bearer new"])

    def test_all_threads_take_a_new_token(self) -> None:
        refused = threading.Barrier(8, timeout=PATIENCE)

        def answer(handler: Handler) -> None:
            if handler.headers["Authorization"] == "Bearer new":
                return COMMITTED(handler)
            problem(*((401, "unauthorized") if refused.wait() else (429, "too_many_requests")), "aborted")(handler)

        kv = self.replaced_token(Fake(self, answer))
        in_threads(*[lambda: self.assertEqual(kv.with_prefix("p/").put("a", "1").version, 7)] * 8)

    def test_wait_for_a_lock_goes_on_with_a_new_token(self) -> None:
        server = Fake(self, problem(401, "unauthorized", "aborted"), say(201, {"token": 42}), say(204, None))
        with self.replaced_token(server).lock("l", wait=60) as lock:
            self.assertEqual(lock.token, 42)
        self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer old", "Bearer new", "Bearer new"])

    def test_transaction_goes_on_if_its_reservation_meets_a_new_token(self) -> None:
        server = Fake(self, ABSENT, LOST, problem(401, "unauthorized", "aborted"), say(200, {}), ABSENT, COMMITTED)
        self.replaced_token(server).update("a", lambda _: "1")
        self.assertEqual([r[2]["Authorization"] for r in server.requests], 3 * ["Bearer old"] + 3 * ["Bearer new"])

    def test_refusal_does_not_count_after_an_outdated_item(self) -> None:
        """A deposed leader has given the reservation."""
        outdated = say(200, {"items": [{"key": "a", "value": "old", "version": 1}]})
        server = Fake(self, ABSENT, LOST, outdated, problem(413, "too_large", "aborted"), LOST, say(200, {}), ABSENT, COMMITTED)
        seen: List[Optional[bytes]] = []

        def note(item: Optional[ringkv.Item]) -> str:
            seen.append(item.value if item else None)
            return "1"

        self.client(server).update("a", note)
        self.assertEqual(seen, [None, b"old", None])

    def test_forbidden_call_is_repeated_only_with_another_token(self) -> None:
        calls: List[Callable[[ringkv.Client], object]] = [
            lambda kv: kv.get("a"), lambda kv: kv.put("a", "1"), lambda kv: kv.watch("a"), lambda kv: kv.lock("l").acquire(60),
        ]
        for call in calls:
            server = Fake(self, problem(403, "forbidden", "aborted"))
            kv = self.replaced_token(server)
            for _ in range(2):
                self.assertRaises(ringkv.AccessDeniedError, call, kv)
            self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer old", "Bearer new", "Bearer new"])

    def test_operation_of_a_batch_takes_a_wider_token(self) -> None:
        done, forbidden = {"status": 200, "version": 1}, {"status": 403, "code": "forbidden", "outcome": "aborted"}
        server = Fake(self, say(200, {"results": [done, forbidden, forbidden]}), say(200, {"results": [done, forbidden]}))
        with self.assertRaises(ringkv.AccessDeniedError) as caught:
            self.replaced_token(server).with_prefix("p/").put_many({"a": "1", "b": "1", "c": "1"})
        self.assertEqual([type(result) for result in caught.exception.results], [ringkv.Written, ringkv.Written, ringkv.AccessDeniedError])
        sent = [(r[2]["Authorization"], len(json.loads(r[3])["ops"])) for r in server.requests]
        self.assertEqual(sent, [("Bearer old", 3), ("Bearer new", 2)])

    def test_token_is_trimmed(self) -> None:
        server = Fake(self, COMMITTED)
        with mock.patch.object(ringkv, "_TLS", return_value=None), mock.patch.dict(os.environ, RINGKV_TOKEN="variable\n"):
            for token in (None, " argument\r\n"):
                with ringkv.Client(server.address, token=token) as kv:
                    kv.put("a", "1")
        self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer variable", "Bearer argument"])

    def test_no_error_contains_the_token(self) -> None:
        token = "rkv-0123456789abcdefghijklmnopqrstuvwxyz"
        gateway = Fake(self, say(401, f"invalid credentials: Bearer {token}"))
        cases: List[Tuple[Dict[str, Any], Dict[str, str]]] = [
            ({"token": token + "\nmore"}, {}), ({"token": token + "€"}, {}), ({}, {"RINGKV_TOKEN": token + "\nmore"}),
            ({"token_file": token}, {}), ({"token": token}, {}),
        ]
        for arguments, variables in cases:
            with mock.patch.object(ringkv, "_TLS", return_value=None), mock.patch.dict(os.environ, variables):
                with self.assertRaises((ValueError, FileNotFoundError)) as caught:
                    with ringkv.Client(gateway.address, **arguments) as kv:
                        kv.get("a")
            self.assertNotIn(token, f"{caught.exception} {caught.exception!r} {caught.exception.__context__!r}")
        self.assertEqual(len(gateway.requests), 1)

    def test_write_in_doubt_keeps_its_token(self) -> None:
        """The new token has another principal, and so other idempotency keys. With it, the write would happen twice."""
        server = Fake(self, cut, problem(401, "unauthorized", "aborted"), COMMITTED)
        kv = self.replaced_token(server)
        with self.assertRaises(ringkv.OutcomeUnknownError):
            kv.put("a", "1")
        kv.put("b", "1")
        self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer old", "Bearer old", "Bearer new"])

    def test_write_in_doubt_continues_under_the_same_principal(self) -> None:
        older = "rkv-" + 43 * "A"  # its principal is its ID
        new = f"rkv-{43 * 'B'}-{hashlib.sha256(older.encode()).hexdigest()[:16]}"
        for old in (older, new.replace("B", "C")):
            server = Fake(self, cut, problem(401, "unauthorized", "aborted"), COMMITTED)
            self.replaced_token(server, old, new).put("a", "1")
            self.assertEqual([r[2]["Authorization"] for r in server.requests], ["Bearer " + token for token in (old, old, new)])
            self.assertEqual(len({r[2]["Idempotency-Key"] for r in server.requests}), 1)

    def test_repeated_call_keeps_its_token(self) -> None:
        """The program repeats a payment of unknown outcome as the error advises, and the token has ended meanwhile."""

        def answer(handler: Handler) -> None:
            (COMMITTED if handler.headers["Authorization"] == "Bearer new" else problem(401, "unauthorized", "aborted"))(handler)

        kv = self.replaced_token(Fake(self, cut, answer))
        for _ in range(3):
            self.assertRaisesRegex(ringkv.OutcomeUnknownError, "read the keys", kv.put, "a", "1", idempotency_key="pay-1")
        kv.put("a", "1", idempotency_key="pay-2")

    def test_paths_have_nothing_that_a_proxy_would_normalise(self) -> None:
        server = Fake(self, problem(404, "not_found", ""))
        self.client(server).with_prefix("/app/").get("../a.b//./")
        self.assertEqual(server.requests[0][1], "/v1/kv/%2Fapp/%2E%2E/a.b/%2F%2E%2F")

    def test_ephemeral_key_expires_while_it_is_created(self) -> None:
        def slow(handler: Handler) -> None:
            threading.Event().wait(0.06)  # more than half of the ttl
            say(201, "", ETag='"1"')(handler)

        gone = problem(412, "condition_failed", "aborted"), problem(404, "not_found", "")
        server = Fake(self, slow, *gone, problem(403, "forbidden", "aborted"))
        self.assertRaises(ringkv.AccessDeniedError, self.client(server).put_ephemeral, "k", "v", ttl=0.1)  # not: the key exists
        self.assertEqual(server.requests[-1][2]["If-None-Match"], "*")

    def test_ephemeral_key_says_why_it_was_not_renewed(self) -> None:
        key = self.client(Fake(self, say(201, "", ETag='"1"'), problem(401, "unauthorized", "aborted"))).put_ephemeral("k", "v", ttl=2)
        self.assertTrue(key.done.wait(PATIENCE))
        self.assertRaisesRegex(ringkv.KeyLostError, "could not be renewed in time: .*unauthorized", key.check)

    def test_ephemeral_key_whose_renewal_hangs(self) -> None:
        def answer(handler: Handler) -> None:
            if handler.command == "GET":
                return problem(403, "forbidden", "")(handler)
            (say(201, "", ETag='"1"') if "If-None-Match" in handler.headers else freeze)(handler)

        key = self.client(Fake(self, answer)).put_ephemeral("k", "v", ttl=1)
        self.assertTrue(key.done.wait(PATIENCE))
        self.assertRaisesRegex(ringkv.KeyLostError, "could not be renewed", key.check)
        self.assertRaises(ringkv.OutcomeUnknownError, key.close, timeout=0.1)

    def test_long_answer_may_take_its_time(self) -> None:
        def drip(handler: Handler) -> None:
            handler.wfile.write(b'HTTP/1.1 200 OK\r\nRingkv-Cluster: c\r\nETag: "1"\r\nContent-Length: 15\r\n\r\n')
            for _ in range(15):
                time.sleep(0.1)
                handler.wfile.write(b"x")

        with mock.patch.object(ringkv, "_SILENCE", 1.0):
            self.assertEqual(getattr(self.client(Fake(self, drip)).get("a"), "value"), b"x" * 15)

    def test_salvage_is_advised_only_for_nodes_that_have_answered(self) -> None:
        kv = self.client(Fake(self, say(200, "", ETag='"3"')))
        refuse = mock.patch.object(kv._cluster.nodes[0], "connect", side_effect=ConnectionRefusedError())
        with refuse:
            self.assertRaisesRegex(ringkv.UnavailableError, "Check the addresses .* starts a first cluster$", kv.get, "a", timeout=0.1)
        kv.get("a")
        with refuse:
            self.assertRaisesRegex(ringkv.UnavailableError, "ringkv salvage", kv.get, "a", timeout=0.1)

    def test_watch_with_old_cursor(self) -> None:
        server = Fake(self, events(*READY), problem(410, "cursor_too_old", ""))
        with self.client(server).watch() as watch, self.assertRaises(ringkv.CursorTooOldError):
            next(watch)


if __name__ == "__main__":
    unittest.main()
