"""A put travels as a PUT or as a transaction. Both forms must have the same results, and a retry must keep its form."""

# mypy: ignore-errors

import contextlib
import functools
import os
import unittest
from unittest import mock

import ringkv
from test_failures import COMMITTED, Fake, say
from test_journals import ConfinedTest


@contextlib.contextmanager
def writes(lose_answers=False):
    """Yields the request and the answer of each write."""
    exchange, sent = ringkv._exchange, []

    def recorded(connection, node, request, headers, deadline):
        answer = exchange(connection, node, request, headers, deadline)
        if request.write:
            sent.append((request, answer))
            if lose_answers:
                raise ConnectionResetError()
        return answer

    with mock.patch.object(ringkv, "_exchange", recorded):
        yield sent


class TestPut(ConfinedTest):
    def setUp(self):
        super().setUp()
        self.kv.get("k")  # The client learns the feature level.

    def outcome(self, key, exists, arguments):
        """Returns all that a program can see of one put."""
        version = self.kv.put(key, "old", ttl=7200).version if exists else 0
        if arguments.get("if_version") == "current":
            arguments = {**arguments, "if_version": version}
        try:
            written, failed = self.kv.put(key, b"\xffnew", **arguments), None
            self.assertEqual(written, ringkv.Written(self.kv.get(key).version, False))
        except ringkv.ConditionFailedError as e:
            failed = [(f.section, f.index, f.key == key, f.version == version, f.code) for f in e.failed]
        item = self.kv.get(key)
        return failed, item and (item.value, item.content_type, item.ttl and round(item.ttl / 3600))

    def test_both_forms_agree(self):
        cases = [
            {}, {"ttl": 3600}, {"keep_ttl": True}, {"content_type": "text/csv; charset=utf-8"}, {"content_type": "text/grün"},
            {"if_absent": True}, {"if_exists": True}, {"if_version": "current"}, {"if_version": 0},
            {"if_version": 2**40}, {"if_version": 2**40, "if_exists": True},
        ]
        for i, arguments in enumerate(cases):
            for exists in (False, True):
                with self.subTest(arguments=arguments, exists=exists):
                    key = f"a/../{i} {exists}?ü//"
                    as_transaction = self.outcome(key + "t", exists, {**arguments, "idempotency_key": key.replace("ü", "")})
                    self.assertEqual(self.outcome(key, exists, arguments), as_transaction)

    def test_large_value_is_the_body(self):
        value = os.urandom(1 << 20)
        with writes() as sent:
            self.kv.put("k", value, ttl=60, content_type="image/png", if_absent=True)
        self.assertEqual([(request.method, request.body) for request, _ in sent], [("PUT", value)])
        self.assertEqual(self.kv.get("k").value, value)

    def test_write_of_one_key_has_one_partition(self):
        with writes() as sent:
            for i in range(10):
                self.kv.add(f"n/{i}")
                self.kv.append(f"{{{i}}}/journal", "entry")
                self.kv.txn().delete_range(f"{{{i}}}/none/").commit()
        self.assertEqual({answer.json()["protocol"] for _, answer in sent}, {"1pc"})

    def test_key_of_an_unknown_outcome_replays(self):
        for write in (functools.partial(self.kv.put, "k", "v", if_absent=True), functools.partial(self.kv.delete, "k", if_exists=True)):
            with writes(lose_answers=True), self.assertRaises(ringkv.OutcomeUnknownError) as unknown:
                write(timeout=2)
            self.assertTrue(write(idempotency_key=unknown.exception.idempotency_key).replayed)
            with self.assertRaises(ringkv.KeyReusedError):
                self.kv.put("another", "v", idempotency_key=unknown.exception.idempotency_key)

    def test_chosen_key_replays_the_transaction_that_earlier_clients_send(self):
        self.kv.txn().put("k", "v").commit(idempotency_key="chosen")
        self.assertTrue(self.kv.put("k", "v", idempotency_key="chosen").replayed)


class TestLevel(unittest.TestCase):
    def test_cluster_below_level_18_gets_no_place(self):
        """A node of 0.9.0 would look for the stored answer in another partition."""
        for answer in (COMMITTED, say(200, {"branch": "then", "results": [{"version": 7}]}, Ringkv_Level="17")):
            node = Fake(self, answer)
            with ringkv.Client(node.address) as kv:
                kv.put("a", "1")
                kv.put("a", "2")
            self.assertEqual([(method, len(headers["Idempotency-Key"])) for method, _, headers, _ in node.requests], [("POST", 32)] * 2)


if __name__ == "__main__":
    unittest.main()
