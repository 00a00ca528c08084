"""Tests against real nodes that a program skips no event, and is told of no state that never existed."""

import functools
import os
import random
import unittest
from typing import Callable, Dict, Iterator
from unittest import mock

import ringkv
from test_ringkv import NodesTest
from testcluster import PATIENCE


def ship(event: ringkv.Event, tx: ringkv.Tx) -> None:
    """The effect of an event in the worker of docs/watch-worker.md."""
    tx.put("cursor", event.cursor)
    if event.kind == "put" and tx.get("label/" + event.key) is None:
        tx.put("label/" + event.key, "").add("shipped")


def worker(kv: ringkv.Client, initial_once: bool, patience: float) -> Iterator[None]:
    """Yields wherever it can be killed. It ends when no event comes. With initial_once it asks for the state only without a cursor."""
    stored = kv.get("cursor")
    with kv.watch("parcel/", initial=not (stored and initial_once), cursor=stored.text if stored else None) as events:
        while event := events.poll(patience):
            yield
            kv.run_transaction(functools.partial(ship, event))
            yield


class TestWorkers(NodesTest):
    def test_killed_worker_handles_every_key(self) -> None:
        draws = random.Random(int(os.environ.get("TEST_SEED") or "0"))
        for trial in range(4):
            kv, parcels = self.kv.with_prefix(f"{self.at}{trial}/"), 0
            for life in range(8):
                order = kv.txn()  # the tag gives its events one log entry
                for _ in range(draws.randint(1, 3) if life else 10):
                    parcels += 1
                    order.put(f"parcel/{{{draws.randrange(3)}}}{parcels}", "")
                order.commit()
                for _ in zip(range(draws.randrange(3 * parcels if life else parcels)), worker(kv, trial % 2 == 0, 0.1)):
                    pass
            kv.put("parcel/last", "")
            for _ in worker(kv, trial % 2 == 0, PATIENCE):
                if kv.count("label/") > parcels:
                    break
            self.assertEqual(getattr(kv.get("shipped"), "number"), parcels + 1)

    def test_every_cursor_of_the_state_sends_it_again(self) -> None:
        self.kv.put(self.at, "old")
        with self.kv.watch(key=self.at, initial=True) as watch:
            cursors = [watch.cursor, next(watch).cursor, next(watch).cursor, watch.cursor]
        for cursor in cursors:
            self.assertEqual(cursor, "initial")
            with self.kv.watch(key=self.at, cursor=cursor) as watch:
                self.assertEqual([next(watch).kind for _ in range(3)], ["reset", "put", "ready"])
        with self.kv.watch(key=self.at, cursor="") as watch:
            self.kv.put(self.at, "new")
            self.assertEqual(next(watch).value, b"new")


class TestRefusals(NodesTest):
    def test_exception_counts_only_after_consistent_reads(self) -> None:
        """The function always raises. Another client writes {q}/2 during its first run."""
        reads: Dict[str, Callable[[ringkv.Tx], object]] = {
            "one read": lambda tx: tx.get("{q}/2"),
            "unchanged keys": lambda tx: (tx.get("a"), tx.get("b")),
            "a changed key": lambda tx: (tx.get("a"), tx.get("{q}/2")),
            "a range": lambda tx: tx.list("{q}/"),
        }
        kv = self.kv.with_prefix(self.at)
        for name, want in (("one read", 1), ("unchanged keys", 1), ("a changed key", 2), ("a range", 2)):
            for refusal in (ValueError("not enough"), ringkv.ConditionFailedError("not enough")):
                read = mock.Mock(side_effect=reads[name])

                def refuse(tx: ringkv.Tx) -> None:
                    read(tx)
                    if read.call_count == 1:
                        kv.put("{q}/2", "new")
                    tx.put("a", "written").if_exists("absent")
                    raise refusal

                with self.subTest(name, refusal=refusal), self.assertRaises(type(refusal)) as caught:
                    kv.run_transaction(refuse)
                self.assertEqual((caught.exception, read.call_count, kv.get("a")), (refusal, want, None), name)

    def test_error_of_the_check_has_that_of_the_function(self) -> None:
        refusal = ValueError("not enough")

        def refuse(tx: ringkv.Tx) -> None:
            tx.get(self.at + "a")
            tx.get(self.at + "b")
            raise refusal

        with mock.patch.object(ringkv.Tx, "_run", side_effect=ringkv.UnavailableError("no majority")):
            with self.assertRaisesRegex(ringkv.UnavailableError, "not enough.*no majority") as caught:
                self.kv.run_transaction(refuse)
        self.assertIs(caught.exception.__cause__, refusal)

    def test_reused_key_names_the_earlier_status(self) -> None:
        self.kv.put(self.at, "10:00", if_absent=True, idempotency_key=self.at + "200")
        self.assertRaises(ringkv.ConditionFailedError, self.kv.put, self.at, "10:00", if_absent=True, idempotency_key=self.at + "412")
        for status in (200, 412):
            with self.assertRaisesRegex(ringkv.KeyReusedError, f"has finished with status {status}") as caught:
                self.kv.put(self.at, "10:01", if_absent=True, idempotency_key=f"{self.at}{status}")
            self.assertEqual(caught.exception.earlier_status, status)

    def test_empty_arguments_destroy_nothing(self) -> None:
        kv, key = self.kv.with_prefix(self.at), "{q}/1"
        kv.put(key, "kept")
        calls: Dict[str, Callable[[], object]] = {
            "version 0": lambda: kv.delete(key, if_version=0),
            "version None": lambda: kv.delete(key, if_version=None),  # type: ignore[arg-type]
            "empty version": lambda: kv.put(key, "", if_version=""),  # type: ignore[arg-type]
            "no version": lambda: kv.txn().if_version(key, None).delete(key).commit(),  # type: ignore[arg-type]
            "idempotency key": lambda: kv.delete(key, idempotency_key=""),
            "key": lambda: kv.with_prefix(key).delete(""),
            "key of a condition": lambda: kv.txn().if_absent("").delete(key).commit(),
            "prefix": lambda: kv.delete_prefix(""),
            "range": lambda: kv.txn().delete_range("").commit(),
            "limit of a range": lambda: kv.txn().delete_range("{q}/", limit=0).commit(),
            "count without bounds": lambda: kv.txn().if_count("{q}/").delete(key).commit(),
        }
        for name, call in calls.items():
            with self.subTest(name):
                self.assertRaises((ringkv.InvalidRequestError, ringkv.ConditionFailedError), call)
        self.assertEqual(getattr(kv.get(key), "text"), "kept")


if __name__ == "__main__":
    unittest.main()
