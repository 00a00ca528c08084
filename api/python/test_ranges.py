"""Tests of ranges in transactions, against real nodes."""

import unittest
from typing import Callable, List, Sequence

import ringkv
import test_ringkv


def show(items: Sequence[ringkv.Item]) -> str:
    return " ".join(f"{item.key}={item.text}" for item in items)


class TestRanges(test_ringkv.NodesTest):
    def setUp(self) -> None:
        super().setUp()
        self.app = self.kv.with_prefix("{" + self.at + "}")
        self.kv.put("{" + self.at + "}", "outside of app")
        self.fill()

    def fill(self) -> None:
        self.app.txn().delete_range("").put("b", "B").put("d", "D").put("f", "F").commit()

    def test_count_list_and_delete(self) -> None:
        pop = self.app.txn().if_count("", min=3, max=3).if_count("", start="c", end="d", max=0)
        pop.list("", keys_only=True).list("", limit=2).delete_range("", limit=2).get("f")
        for replayed in (False, True):
            result = pop.commit(idempotency_key="pop")
            self.assertEqual((show(result.listed(0)), show(result.listed(1)), result.deleted(2)), ("b= d= f=", "b=B d=D", 2))
            self.assertEqual((result[3].text, result.replayed), ("F", replayed))
        self.assertRaises(LookupError, result.listed, 2)
        with self.assertRaisesRegex(ringkv.ConditionFailedError, "range with prefix 'f'") as caught:
            self.app.txn().if_count("f", max=0).commit()
        self.assertEqual((caught.exception.failed[0].key, caught.exception.failed[0].count), ("f", 1))
        self.assertRaises(ringkv.InvalidRequestError, self.app.txn().delete_range("", limit=0).commit)
        self.assertRaisesRegex(ringkv.InvalidRequestError, "tag", self.kv.txn().list("a").commit)

    def test_bytes(self) -> None:
        self.app.put(b"\xff1", b"\xfe")
        (item,) = self.app.txn().list(b"\xff", start=b"\xff0", end=b"\xff2").commit().listed(0)
        self.assertEqual((item.key, item.value), ("\udcff1", b"\xfe"))

    def test_list_sees_own_writes(self) -> None:
        def write(tx: ringkv.Tx) -> None:
            tx.delete("b")
            self.assertEqual(show(tx.list("", limit=2)), "d=D f=F")
            tx.put("a", "new").put("d", "changed").touch("d").add("g")
            self.assertEqual(show(tx.list("", limit=3)), "a=new d=changed f=F")
            self.assertEqual(show(tx.list("", start="b", end="f")), "d=changed")
            self.assertRaisesRegex(ValueError, "after an add", tx.list, "")

        self.app.run_transaction(write)
        self.assertRaisesRegex(ringkv.InvalidRequestError, "tag", self.kv.run_transaction, lambda tx: tx.list("{}{a}"))

    def test_function_can_delete_a_range_as_in_go(self) -> None:
        def clear(tx: ringkv.Tx) -> None:
            tx.delete_range("", start="c", limit=1).put("e", "new")
            self.assertRaisesRegex(ValueError, "after a delete_range", tx.get, "d")
            self.assertRaisesRegex(ValueError, "after a delete_range", tx.list, "")
            self.assertEqual([show(tx.list("", end="c")), getattr(tx.get("e"), "text")], ["b=B", "new"])

        self.app.run_transaction(clear)
        self.assertEqual(show(list(self.app.list())), "b=B e=new f=F")
        self.assertRaisesRegex(ValueError, "after a delete_range", self.app.run_transaction, lambda tx: tx.put("b", "").delete_range("").get("b"))
        self.app.run_transaction(lambda tx: tx.delete_range(""))
        self.assertEqual(self.app.count(), 0)

    def test_function_reads_several_keys_and_puts_json(self) -> None:
        seen: List[List[str]] = []

        def copy(tx: ringkv.Tx) -> None:
            tx.put("b", "own")
            seen.append([item.text if item else "" for item in tx.get_many(["b", "d", "x", "d"])])
            if len(seen) == 1:
                self.app.put("x", "ä")
            tx.put_json("copy", seen[-1])

        self.app.run_transaction(copy)
        self.assertEqual(seen, [["own", "D", "", "D"], ["own", "D", "ä", "D"]])
        stored = self.app.get("copy")
        assert stored
        self.assertEqual((stored.text, stored.content_type), ('["own","D","ä","D"]', "application/json"))
        self.assertRaises(ringkv.InvalidRequestError, self.app.txn().put_json, "a", float("nan"))

    def test_failed_check_runs_the_function_again_even_if_it_is_caught(self) -> None:
        passed: List[bool] = []

        def read(tx: ringkv.Tx) -> None:
            tx.get("b")
            if not passed:
                self.app.txn().put("b", "1").put("d", "1").commit()
            tx.get("d")
            try:
                tx.check()
                passed.append(True)
            except Exception:
                passed.append(False)

        self.app.run_transaction(read)
        self.assertEqual(passed, [False, True])

    def test_list_runs_again(self) -> None:
        def runs(limit: int, meddle: Callable[[ringkv.Txn], ringkv.Txn]) -> int:
            seen: List[str] = []

            def read(tx: ringkv.Tx) -> None:
                seen.append(show(tx.list("", limit=limit)))
                if len(seen) == 1:
                    meddle(self.app.txn()).commit()

            self.fill()
            self.app.run_transaction(read)
            return len(seen)

        self.assertEqual(runs(2, lambda t: t.put("c", "")), 2)
        self.assertEqual(runs(2, lambda t: t.put("d\0", "").put("f", "")), 1)
        self.assertEqual(runs(4, lambda t: t.put("z", "")), 2)
        self.assertEqual(runs(4, lambda t: t.delete("b").put("a", "")), 2)


if __name__ == "__main__":
    unittest.main()
