"""Tests the pauses of run_transaction with a crowd, against a model of a cluster in virtual time."""

import heapq
import os
import random
import unittest
from typing import Iterator, List
from unittest import mock

import ringkv


class Model:
    """Serves 2,000 requests a second in order of arrival. An answer takes 2 ms more. One caller alone commits 200 times a second."""

    def __init__(self, keys: int, function: float = 0.0, rest: float = 0.0) -> None:
        """function is the time that a run computes, and rest the longest time between two calls of a caller."""
        self.function, self.rest = function, rest
        self.took: List[float] = []
        self.now = self.busy_until = 0.0
        self.versions = [0] * keys
        self.commits = 0

    def monotonic(self) -> float:
        return self.now

    def request(self) -> float:
        """Returns the time until the answer."""
        self.busy_until = max(self.busy_until, self.now) + 1 / 2000
        return self.busy_until - self.now + 0.002

    def transaction(self, commits: ringkv._Commits) -> Iterator[float]:
        """Reads and writes two random keys, which may be the same. It yields the times that it waits."""
        if self.rest:
            yield random.random() * self.rest
        began = self.now
        keys, runs = random.choices(range(len(self.versions)), k=2), ringkv._Runs(30.0, commits)
        while True:
            yield self.request()
            read = [self.versions[key] for key in keys]
            if self.function:
                yield self.function
            if not runs.before_commit():
                return
            yield self.request()
            if read == [self.versions[key] for key in keys]:
                break
            pause = runs.next_pause()
            if pause is None:
                return
            yield pause
        for key in keys:
            self.versions[key] += 1
        runs.committed()
        self.commits += 1
        self.took.append(self.now - began)

    def rate(self, callers: int, seconds: float) -> float:
        """Returns the commits a second of callers that arrive at once, and call again and again."""
        clients = [ringkv._Commits() for _ in range(callers)]
        waiting = [(0.0, i, self.transaction(clients[i])) for i in range(callers)]
        with mock.patch("ringkv.time", self):
            while self.now < seconds:
                self.now, i, call = waiting[0]
                wait = next(call, None)
                heapq.heapreplace(waiting, (self.now, i, self.transaction(clients[i])) if wait is None else (self.now + wait, i, call))
        return self.commits / seconds


class TestCrowd(unittest.TestCase):
    def setUp(self) -> None:
        """Seeds the draws of the model and the pauses of the client."""
        text = os.environ.get("TEST_SEED") or "0"
        if not text.isdecimal() or int(text) >= 2**32:
            self.fail(f"TEST_SEED={text!r}: want a decimal number from 0 to {2**32 - 1}")
        self.addCleanup(random.setstate, random.getstate())
        random.seed(int(text))

    def test_one_key(self) -> None:
        self.assertGreater(Model(1).rate(2000, 40), 80)

    def test_20_keys(self) -> None:
        self.assertGreater(Model(20).rate(2000, 40), 160)

    def test_few_writers_wait_briefly(self) -> None:
        model = Model(1, function=0.2, rest=6.0)
        model.rate(8, 3000)
        self.assertLess(sorted(model.took)[len(model.took) * 99 // 100], 4.0)
