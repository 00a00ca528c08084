"""Tests of a client that is confined to a prefix, against real nodes."""

import unittest
from typing import Any

import ringkv
import test_ringkv
from testcluster import PATIENCE


class TestPrefix(test_ringkv.NodesTest):
    def setUp(self) -> None:
        super().setUp()
        self.all = self.kv.with_prefix(self.at)
        self.app = self.all.with_prefix("app/")
        for key in ("a", "app/", "app/a", "app/b", "app/c", "app0"):
            self.kv.put(self.at + key, "1")

    def test_confined_listings(self) -> None:
        def keys(prefix: str = "", **options: Any) -> str:
            return " ".join(item.key for item in self.app.list(prefix, **options))

        self.assertEqual(
            [keys(), keys("b"), keys(limit=2), keys(start="b"), keys(end="b"), keys(reverse=True)], ["a b c", "b", "a b", "b c", "a", "c b a"]
        )

    def test_confined_transactions(self) -> None:
        self.app.update("a", lambda old: old.key + "!" if old else None)
        self.assertEqual(getattr(self.kv.get(self.at + "app/a"), "text"), "a!")
        result = self.app.txn().if_absent("a").otherwise().add("b").commit()
        self.assertEqual((result[0].key, result[0].number), ("b", 2))
        with self.assertRaisesRegex(ringkv.ConditionFailedError, "^put 'b': .*the key has version") as caught:
            self.app.put("b", "x", if_absent=True)
        self.assertEqual(caught.exception.failed[0].key, "b")
        for method in ("get", "delete", "lock"):
            self.assertRaises(ringkv.InvalidRequestError, getattr(self.app, method), "")
        replayed = [kv.put("n", "1", idempotency_key="order-1").replayed for kv in (self.app, self.all, self.app)]
        self.assertEqual(replayed, [False, False, True])

    def test_confined_locks_and_watches(self) -> None:
        with self.app.watch() as changes, self.app.lock("m") as inside, self.all.lock("m") as outside:
            self.assertFalse(self.kv.lock(self.at + "app/m").acquire(0))
            self.all.txn().if_lock(inside).put("app/", "2").put("d", "2").commit()
            self.app.txn().if_lock(inside).put("e", "2").commit()
            self.assertRaisesRegex(ringkv.InvalidRequestError, "outside", self.app.txn().if_lock, outside)
            self.assertEqual(getattr(changes.poll(PATIENCE), "key"), "e")
            self.assertRaises(ringkv.InvalidRequestError, self.all.watch, cursor=changes.cursor)


if __name__ == "__main__":
    unittest.main()
