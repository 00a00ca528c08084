"""Consumer groups beside busy journals, hanging calls and limits, against real nodes."""

# mypy: ignore-errors

import threading
import time
import unittest
from unittest import mock

import ringkv
from test_consume import record
from test_consume_stalls import CommandTest
from testcluster import eventually


class BusyTest(CommandTest):
    def within(self, seconds, what, so):
        """Is eventually for what takes a moment, or else never happens."""
        deadline = time.monotonic() + seconds
        while not so():
            self.assertTrue(time.monotonic() < deadline, f"not within {seconds} s: {what}")
            time.sleep(0.05)


class TestBusyJournals(BusyTest):
    def test_lasting_failure_to_read_a_busy_journal_is_reported(self):
        def damaged(*_):
            self.append("{1}", "a")
            raise ringkv.UnavailableError("corrupt")

        self.append("{1}", "a")
        with mock.patch.object(ringkv, "_STALL", 0.3), mock.patch.object(ringkv.Follower, "_list", damaged):
            self.start()
            self.within(20, "it is reported", lambda: self.problems)

    def test_worker_obeys_retry_after_while_it_cannot_watch(self):
        """A proxy asks for a pause that is longer than what is left of the worker's wait for an event."""
        headers, refused = {"retry-after": "5"}, []

        def refuse(connection, *_):
            refused.append(connection.close())
            return ringkv._Answer(429, headers, b"")

        self.append("{1}", "a")
        with mock.patch.object(ringkv, "_STALL", 3):
            self.start()
            self.await_seen({"{1}": "a"})
            [worker] = self.kv._workers
            with mock.patch.object(ringkv, "_open_stream", refuse):
                worker._watches["j/"]._stream.close()  # its node restarts
                time.sleep(4)
        self.assertIn(len(refused), range(1, 10))


class TestHangingCalls(BusyTest):
    def setUp(self):
        super().setUp()
        patch = mock.patch.object(ringkv, "_STALL", 0.3)
        patch.start()
        self.addCleanup(patch.stop)
        self.released = threading.Event()
        self.addCleanup(self.released.set)

    def hang(self, tx, entry):
        if entry.text == "!":
            self.released.wait()
        record(tx, entry)

    def test_worker_at_its_bound_says_so_after_a_skip(self):
        self.append("{1}", "!a")
        self.start(self.hang, concurrency=1)
        self.await_problems({"{1}": "failing"})
        self.skip("{1}", 1)
        time.sleep(2)
        self.problems.clear()
        self.within(10, "the worker reports its bound", lambda: any("at its concurrency" in p.reason for p in self.problems))

    def test_hanging_retry_delays_no_other_retry(self):
        called = set()

        def handle(tx, entry):
            if entry.id not in called:
                called.add(entry.id)
                raise ValueError("try again")
            self.hang(tx, entry)

        self.append("{1}", "!")
        self.start(handle, concurrency=2)
        eventually("the retry hangs", lambda: any("has run for" in p.reason for p in self.problems))
        self.append("{2}", "a")
        self.within(20, "the other journal is retried", lambda: self.kv.get("seen/{2}"))


if __name__ == "__main__":
    unittest.main()
