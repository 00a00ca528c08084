"""Tests that the blocking client loses no write of a function whose body does not run in time."""

# mypy: ignore-errors

import contextlib
import functools
import unittest
import warnings

import ringkv
from test_consume import GroupTest
from testcluster import PATIENCE


async def withdraw(tx, *_):
    tx.put("balance", "70")
    return 70


def generator(tx, *_):
    yield tx.put("balance", "70")


async def async_generator(tx, *_):
    yield tx.put("balance", "70")


class TestFunctions(GroupTest):
    def setUp(self):
        super().setUp()
        hooked = ringkv.Client(*self.cluster.addresses, timeout=PATIENCE, hook=lambda call: contextlib.nullcontext())
        self.addCleanup(hooked.close)
        self.clients = [self.kv, hooked.with_prefix(self.at)]
        self.kv.put("balance", "100")

    def tearDown(self):
        self.assertEqual(self.kv.get("balance").text, "100")

    def test_functions_whose_body_would_not_run(self):
        for kv in self.clients:
            for fn in (withdraw, functools.partial(withdraw), generator, async_generator):
                group = {"journals": "j/", "positions": "at/"}
                calls = {
                    "the function of a transaction": lambda: kv.run_transaction(fn),
                    "the function of update": lambda: kv.update("balance", fn),
                    "handle": lambda: kv.consume(**group, handle=fn),
                    "on_problem": lambda: kv.consume(**group, handle=print, on_problem=fn),
                    "hook": lambda: ringkv.Client(hook=fn),
                }
                for what, call in calls.items():
                    with self.subTest(what, fn=fn):
                        self.assertRaisesRegex(TypeError, what, call)
        self.assertEqual(self.kv.count("at/"), 0)

    def test_coroutine_as_a_result(self):
        def write_and_defer(tx):
            tx.put("balance", "0")
            return withdraw(tx)

        with warnings.catch_warnings(record=True) as warned:
            warnings.simplefilter("always", RuntimeWarning)
            for kv in self.clients:
                self.assertRaisesRegex(TypeError, "coroutine.*AsyncClient", kv.run_transaction, write_and_defer)
                self.assertRaisesRegex(TypeError, "coroutine.*AsyncClient", kv.update, "balance", lambda old: withdraw(old))
        self.assertEqual([w for w in warned if w.category is RuntimeWarning], [])

    def test_generator_as_a_result(self):
        for hidden in (generator, async_generator):
            self.assertRaisesRegex(TypeError, "returned a generator", self.kv.run_transaction, lambda tx: hidden(tx))

    def test_coroutine_from_on_problem_ends_the_worker(self):
        self.append("{7}", "a")
        worker = self.start(lambda tx, entry: 1 / 0, on_problem=lambda problem: withdraw(problem))
        self.assertRaisesRegex(TypeError, "on_problem has returned a coroutine", worker.result, PATIENCE)

    def test_results_that_are_no_coroutines_are_returned(self):
        keys = self.kv.run_transaction(lambda tx: (item.key for item in tx.get_many(["balance"])))
        self.assertEqual(list(keys), ["balance"])

        def texts(items):
            yield from (item.text for item in items)

        self.assertEqual(list(self.kv.run_transaction(lambda tx: texts(tx.get_many(["balance"])))), ["100"])

    def test_finished_transaction_refuses_writes_and_conditions(self):
        def fail(tx):
            finished.append(tx)
            raise KeyError()

        finished = [self.kv.run_transaction(lambda tx: tx)]
        self.assertRaises(KeyError, self.kv.run_transaction, fail)
        calls = {
            "put": ("balance", "70"), "put_json": ("k", 1), "delete": ("balance",), "delete_range": ("{a}",), "add": ("balance",),
            "patch": ("k", {}), "append": ("{a}", "x"), "touch": ("k",), "if_absent": ("k",), "if_count": ("{a}",),
        }
        for tx in finished:
            for name, arguments in calls.items():
                with self.subTest(name):
                    self.assertRaisesRegex(RuntimeError, "has ended", getattr(tx, name), *arguments)
            self.assertEqual(tx.get("balance").text, "100")


if __name__ == "__main__":
    unittest.main()
