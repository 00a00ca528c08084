"""docs/python.md says of OutcomeUnknownError: "Make the same call with the error's idempotency_key"."""

# mypy: ignore-errors

import inspect
import unittest

import ringkv
from test_journals import ConfinedTest


class TestRetryWithTheErrorsKey(unittest.TestCase):
    def test_writes_of_one_request_take_the_key(self):
        for name in ("put", "delete", "patch", "append", "add", "touch"):
            with self.subTest(name):
                self.assertIn("idempotency_key", inspect.signature(getattr(ringkv.Client, name)).parameters)


class TestRetriedWrites(ConfinedTest):
    def test_add_counts_once(self):
        self.assertEqual([self.kv.add("n", 5, idempotency_key="a") for _ in range(2)], [5, 5])
        self.assertEqual(self.kv.add("n", 5, idempotency_key="b"), 10)

    def test_touch_does_not_undo_a_later_write(self):
        self.kv.put("k", "v")
        self.assertTrue(self.kv.touch("k", 3600, idempotency_key="a"))
        self.kv.put("k", "for ever")
        self.assertTrue(self.kv.touch("k", 3600, idempotency_key="a"))
        self.assertIsNone(self.kv.get("k").ttl)


if __name__ == "__main__":
    unittest.main()
