"""Tests that empty and mistaken arguments are refused, against real nodes."""

import asyncio
import inspect
import json
import unittest
from typing import Any, Callable, Dict

import ringkv
import test_ringkv
from test_failures import Fake, problem, say
from testcluster import PATIENCE

ORDER = '{"n":1,"lines":[{"sku":"a"},{"sku":"b"}]}'
MONTHS = "r/{b}/"

# Each call takes a blocking or an asyncio client, and must be refused with a text that its name matches.
MISTAKES: Dict[str, Callable[[Any], Any]] = {
    "with_prefix: the prefix is empty": lambda kv: kv.with_prefix(""),
    "prefix is empty: pass one such as": lambda kv: kv.with_prefix(b""),
    "^start is None": lambda kv: kv.query("due", start=None),
    "^end is None.*OMITTED": lambda kv: kv.query_page("due", end=None),
    "^if_version is None": lambda kv: kv.put("order", "", if_version=None),
    "if_version is None:": lambda kv: kv.patch("order", {"n": 2}, if_version=None),
    "without if_version": lambda kv: kv.delete("order", if_version=None),
    "^min is None": lambda kv: kv.add("order", -5, field="/n", min=None),
    "^field is None": lambda kv: kv.add("absent", field=None),
    "^max is None": lambda kv: kv.txn().if_number("order", field="/n", min=0, max=None).delete("order").commit(),
    "without max": lambda kv: kv.txn().if_count(MONTHS, min=0, max=None).delete("order").commit(),
    "^start is empty": lambda kv: kv.txn().if_count(MONTHS, start="", min=1).delete("order").commit(),
    "^end is empty": lambda kv: kv.txn().delete_range(MONTHS, end="").commit(),
    "^limit is None": lambda kv: kv.txn().delete_range(MONTHS, limit=None).commit(),
    "^older_than is None": lambda kv: kv.delete_journal("{j}", older_than=None, no_consumers=True),
    "^limit is -1": lambda kv: kv.list(limit=-1),
    "a key that is not empty": lambda kv: kv.watch(key=None),
    'did you mean "r/{b}/2026-11"': lambda kv: kv.list(MONTHS, start="2026-11", end="2026-12"),
    'did you mean "r/{b}/2026-12"': lambda kv: kv.txn().list(MONTHS, end="2026-12").delete("order").commit(),
    'did you mean "r/{b}/2027"': lambda kv: kv.run_transaction(lambda tx: tx.list(MONTHS, start="2027")),
    "above end": lambda kv: kv.list(MONTHS, start=MONTHS + "2026-12", end=MONTHS + "2026-11", reverse=True),
}


async def finish(result: Any) -> None:
    """Runs a call of either client to its end."""
    if inspect.isawaitable(result):
        await result
    elif inspect.isasyncgen(result):
        await result.__anext__()
    elif inspect.isgenerator(result):
        next(result)


class TestArguments(test_ringkv.NodesTest):
    def setUp(self) -> None:
        super().setUp()
        self.app = self.kv.with_prefix(self.at)
        self.app.put_many({"order": ORDER, MONTHS + "2026-11-05": "1"})

    def assert_unchanged(self) -> None:
        self.assertEqual([(item.key, item.text) for item in self.app.list()], [("order", ORDER), (MONTHS + "2026-11-05", "1")])

    def test_both_clients_refuse(self) -> None:
        async def try_all() -> None:
            async with ringkv.AsyncClient(*self.cluster.addresses, timeout=PATIENCE) as other:
                for kv in (self.app, other.with_prefix(self.at)):
                    for text, call in MISTAKES.items():
                        with self.subTest(text, client=type(kv).__name__), self.assertRaisesRegex(ringkv.InvalidRequestError, text):
                            await finish(call(kv))

        asyncio.run(try_all())
        self.assert_unchanged()

    def test_omitted_lifts_a_restriction(self) -> None:
        self.app.put("n", "0", if_version=ringkv.OMITTED)
        self.assertEqual(self.app.add("n", -5, min=ringkv.OMITTED), -5)
        self.assertEqual(self.app.txn().delete_range(MONTHS, end=ringkv.OMITTED, limit=ringkv.OMITTED).commit().deleted(0), 1)

    def test_patch_of_an_element_keeps_the_array(self) -> None:
        element = {"lines": {0: {"picked": True}}}
        for kv, key in ((self.app, "order"), (self.kv, self.at + "order")):
            with self.assertRaisesRegex(ringkv.ConditionFailedError, 'the array "/lines".*send the whole new array') as caught:
                kv.patch(key, element)
            self.assertEqual([(f.code, f.field) for f in caught.exception.failed], [("replaces_array", "/lines")])
        self.assert_unchanged()
        meant = self.app.txn().patch("order", {"lines": None}).patch("order", element).get("order").commit()
        self.assertEqual(meant[2].json(), {"n": 1, "lines": {"0": {"picked": True}}})

    def test_index_of_all_keys(self) -> None:
        self.assertRaisesRegex(ringkv.InvalidRequestError, "all_keys=True", self.kv.create_index, "everything", "", ["/n"])
        self.assertRaisesRegex(ringkv.InvalidRequestError, "every key", self.kv.create_index, "everything", "a/", ["/n"], all_keys=True)
        self.addCleanup(self.kv.drop_index, "everything")
        self.assertEqual(self.kv.create_index("everything", "", ["/n"], all_keys=True).prefix, "")

    def test_index_of_all_keys_at_a_node_without_that_member(self) -> None:
        definition = {"name": "x", "prefix": "", "fields": [{"field": "/n", "type": "text"}]}
        unknown = problem(400, "invalid_request", "aborted", where="/all_keys")
        node = Fake(self, unknown, say(201, definition), say(200, {"indexes": [definition]}))
        with ringkv.Client(node.address, direct=True, timeout=PATIENCE) as kv:
            self.assertTrue(kv.create_index("x", "", ["/n"], all_keys=True).ready)
        self.assertEqual(["all_keys" in json.loads(body) for method, _, _, body in node.requests if method == "PUT"], [True, False])


if __name__ == "__main__":
    unittest.main()
