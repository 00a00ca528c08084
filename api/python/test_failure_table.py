"""Runs the table of failures that the Go SDK runs too. The file explains its fields."""

import functools
import http.server
import json
import pathlib
import threading
import unittest
from typing import Any, Callable, Dict, List
from unittest import mock

import ringkv
from test_failures import cut, document, say
from testcluster import in_threads

TABLE = pathlib.Path(__file__).parent.parent / "client" / "testdata" / "failures.json"
SLOWER = 2  # the time limits are so many times those of the table and of the client, for busy machines

KINDS = {
    ringkv.OutcomeUnknownError: "unknown", ringkv.UnavailableError: "unavailable", ringkv.AccessDeniedError: "denied",
    ringkv.InvalidRequestError: "invalid", ringkv.ConditionFailedError: "condition_failed", ringkv.LockHeldError: "lock_held",
}
SUCCESS = {"committed": True, "branch": "then", "results": [{"key": "a", "version": 1}], "name": "a", "token": 1, "ttl_ms": 30000}


class Script:
    """The answers of a case, for both nodes."""

    def __init__(self, answers: List[Dict[str, Any]]) -> None:
        self.answers, self.requests = answers, 0

    def next(self) -> Dict[str, Any]:
        self.requests += 1
        return self.answers[min(self.requests, len(self.answers)) - 1]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: "Node"

    def _serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        if self.server.frozen:
            return self._freeze()
        if self.path == "/healthz" or "?token=" in self.path:  # these take none of the script
            return say(200, SUCCESS)(self)
        if self.command == "GET" and self.path.startswith("/v1/locks/"):
            return say(404, document("lock_not_found"))(self)
        answer = self.server.script.next()
        does, text = answer.get("does"), answer.get("text", "")
        problem = document(answer.get("code", ""), **{name: answer[name] for name in ("status", "outcome", "retryable") if name in answer})
        self.close_connection = bool(does in ("close", "cut") or answer.get("heartbeats"))
        if answer.get("heartbeats") and self.headers["Ringkv-Heartbeat"] == "true":
            end = {"succeed": json.dumps(SUCCESS), None: json.dumps(problem)}.get(does, "")
            self.wfile.write(b"HTTP/1.1 202 Accepted\r\nRingkv-Cluster: c\r\nConnection: close\r\n\r\n\n\n" + end.encode())
        elif answer.get("heartbeats"):
            say(400, "no heartbeats were asked for")(self)
        elif does == "cut":
            cut(self)
        elif self.path == "/v1/batch" and (does == "succeed" or "key" in answer):
            ops = json.loads(body)["ops"]
            say(200, {"results": [problem if op["key"] == answer.get("key") else {"status": 200, "version": 1} for op in ops]})(self)
        elif does == "succeed":
            say(200, SUCCESS, ETag='"1"')(self)
        elif not does:
            fields = json.loads(text) if text.startswith("{") else text or problem
            say(answer["status"], fields, Retry_After=str(answer.get("retry_after", 0)))(self)
        if does == "freeze":
            self._freeze()

    do_GET = do_PUT = do_POST = do_DELETE = _serve

    def end_headers(self) -> None:
        self.send_header("Ringkv-Cluster", "c")
        super().end_headers()

    def _freeze(self) -> None:
        self.server.frozen, self.close_connection = True, True
        self.rfile.read(1)

    def log_message(self, *args: Any) -> None:
        pass


class Node(http.server.ThreadingHTTPServer):
    def __init__(self, script: Script) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.script, self.frozen, self.address = script, False, f"127.0.0.1:{self.server_port}"
        self._thread = threading.Thread(target=self.serve_forever, args=(0.05,))
        self._thread.start()

    def __exit__(self, *args: object) -> None:
        self.shutdown()
        self._thread.join()
        self.server_close()


def locked(lock: ringkv.Lock) -> None:
    with lock:
        pass


CALLS: Dict[str, Callable[[ringkv.Client], object]] = {
    "get": lambda kv: kv.get("a"),
    "txn": lambda kv: kv.txn().put("a", "").commit(),
    "txn_once": lambda kv: kv.txn().put("a", "").commit(),
    "get_many": lambda kv: kv.get_many(["a", "b"]),
    "put_many": lambda kv: kv.put_many({"a": "", "b": ""}),
    "try_lock": lambda kv: locked(kv.lock("a", wait=0)),
    "lock": lambda kv: locked(kv.lock("a", ttl=3600, wait=60)),
}


class TestFailureTable(unittest.TestCase):
    def test_cases(self) -> None:
        cases = json.loads(TABLE.read_text())["cases"]
        self.assertTrue(cases)
        slow = [case for case in cases if any(answer.get("does") == "freeze" for answer in case["answers"])]
        lanes = [[case] for case in slow] + [[case for case in cases if case not in slow]]  # the slow ones mostly wait
        self.wrong: List[str] = []
        with mock.patch.multiple(ringkv, _SILENCE=SLOWER * ringkv._SILENCE, _CONNECT=SLOWER * ringkv._CONNECT):
            in_threads(*(functools.partial(self.run_cases, lane) for lane in lanes))
        self.assertFalse(self.wrong, "\n".join(self.wrong))

    def run_cases(self, cases: List[Dict[str, Any]]) -> None:
        for case in cases:
            script, kind, text = Script(case["answers"]), "success", ""
            timeout = SLOWER * case["timeout"] if "timeout" in case else 9  # less than the longest retry_after
            with Node(script) as first, Node(script) as second:
                with ringkv.Client(first.address, second.address, direct=True, timeout=timeout, exactly_once=case["call"] != "txn") as kv:
                    try:
                        CALLS[case["call"]](kv)
                    except ringkv.Error as e:
                        kind, text = KINDS.get(type(e), "another error"), str(e)
            if (kind, script.requests) != (case["want"], case["requests"]) or case.get("says", "") not in text:
                self.wrong.append(f"{case['name']}: {kind} after {script.requests} requests. {text}")


if __name__ == "__main__":
    unittest.main()
