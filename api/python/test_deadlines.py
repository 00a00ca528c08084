"""Tests that a write leaves time for its answer, on a clock that only pauses and the fake node advance."""

import threading
import unittest
from typing import List
from unittest import mock

import ringkv
from test_failures import COMMITTED, Fake, Handler, problem, say
from testcluster import PATIENCE, eventually, in_threads


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


class TestDeadlines(unittest.TestCase):
    def test_each_attempt_tells_its_time_and_the_last_refusal_is_reported(self) -> None:
        clock = Clock()

        def refuse(handler: Handler) -> None:
            clock.sleep(1.1)
            problem(503, "overloaded", "aborted", True)(handler)

        node = Fake(self, refuse)
        with mock.patch("ringkv.time", clock), mock.patch("ringkv.random.uniform", return_value=0.0):
            with ringkv.Client(node.address, direct=True) as kv, self.assertRaises(ringkv.UnavailableError) as caught:
                kv.put("k", "v", timeout=5)
        self.assertEqual(caught.exception.code, "overloaded")
        told = [round(int(headers["Ringkv-Timeout-Ms"]), -1) for _, _, headers, _ in node.requests]
        self.assertEqual(told, [4000, 2900, 1800, 850])
        self.assertEqual(len({body for _, _, _, body in node.requests}), 1)

    def test_read_tells_when_it_would_ask_another_node(self) -> None:
        node = Fake(self, problem(404, "not_found", ""))
        with ringkv.Client(node.address, direct=True) as kv:
            kv.get("k", timeout=60)
        self.assertEqual([headers.get("Ringkv-Timeout-Ms") for _, _, headers, _ in node.requests], ["3000"])

    def test_write_that_runs_out_of_time_names_the_node_that_it_has_not_reached(self) -> None:
        call = ringkv._Call(ringkv._Request("put 'k'", "PUT", "/v1/kv/k", write=True), b"", 0.0, None)
        call.not_reached(mock.Mock(address="db1:8080"), ConnectionRefusedError("refused"))
        self.assertRegex(str(call.late_error()), r"too little time was left \(last: db1:8080 does not answer: refused\)$")

    def test_write_without_a_turn_is_not_sent(self) -> None:
        def write_meanwhile(handler: Handler) -> None:
            try:
                kv.put("other", "v", timeout=0.01)
            except ringkv.Error as e:
                errors.append(type(e))
            say(200, {"branch": "then", "results": [{"key": "k", "version": 1}]})(handler)

        errors: List[type] = []
        node = Fake(self, write_meanwhile, problem(400, "invalid_request", "aborted"))
        with mock.patch("ringkv._WRITERS", 1), mock.patch("ringkv._TURN", PATIENCE), ringkv.Client(node.address, direct=True) as kv:
            kv.put("k", "v")
            self.assertEqual((errors, len(node.requests)), ([ringkv.UnavailableError], 1))
            self.assertRaises(ringkv.InvalidRequestError, kv.put, "k", "v")  # the turn is free again


class TestTurns(unittest.TestCase):
    def test_hanging_writes_do_not_stop_others(self) -> None:
        healed = threading.Event()

        def answer(handler: Handler) -> None:
            if handler.headers["Idempotency-Key"] != "healthy":
                healed.wait(PATIENCE)
            COMMITTED(handler)

        def write_healthy() -> None:
            try:
                eventually("more writes hang than have turns", lambda: len({r[2]["Idempotency-Key"] for r in node.requests}) > 2)
                kv.put("other", "v", idempotency_key="healthy", timeout=PATIENCE / 2)
            finally:
                healed.set()

        def hang() -> None:
            kv.put("k", "v")

        node = Fake(self, answer)
        with mock.patch("ringkv._WRITERS", 2), mock.patch("ringkv._WRITE", PATIENCE):
            with ringkv.Client(node.address, direct=True, timeout=2 * PATIENCE) as kv:
                in_threads(write_healthy, *[hang] * 8)

    def test_write_with_the_least_time_goes_first(self) -> None:
        turns = ringkv._Turns()
        order: List[float] = []

        def write(seconds: float) -> None:
            with turns.turn(seconds * PATIENCE) as granted:
                order.append(seconds if granted else 0)

        threads = [threading.Thread(target=write, args=(seconds,)) for seconds in (3, 2, 1)]
        with mock.patch("ringkv._WRITERS", 1), mock.patch("ringkv._TURN", PATIENCE):
            with turns.turn(PATIENCE):
                for thread in threads:
                    thread.start()
                eventually("all wait", lambda: len(turns._queue) == 3)
            for thread in threads:
                thread.join()
        self.assertEqual(order, [1, 2, 3])
