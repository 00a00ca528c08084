"""Tests that a write leaves time for its answer, on a clock that only pauses and the fake node advance."""

import unittest
from typing import List
from unittest import mock

import ringkv
from test_failures import Fake, Handler, problem, say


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

    def test_write_without_a_turn_is_not_sent(self) -> None:
        def write_meanwhile(handler: Handler) -> None:
            try:
                kv.put("other", "v", timeout=0.01)
            except ringkv.Error as e:
                errors.append(type(e))
            say(200, {"branch": "then", "results": [{"key": "k", "version": 1}]})(handler)

        errors: List[type] = []
        node = Fake(self, write_meanwhile, problem(400, "invalid_request", "aborted"))
        with mock.patch("ringkv._WRITERS", 1), ringkv.Client(node.address, direct=True) as kv:
            kv.put("k", "v")
            self.assertEqual((errors, len(node.requests)), ([ringkv.UnavailableError], 1))
            self.assertRaises(ringkv.InvalidRequestError, kv.put, "k", "v")  # the turn is free again
