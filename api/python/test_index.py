"""Tests the index code of recipes/parcels against real nodes. Its Go twin has the same tests."""

import contextlib
import itertools
import json
import os
import random
import sys
import unittest
from datetime import datetime, timedelta, timezone
from typing import Any, Callable, Iterator, List, Tuple

import ringkv
import testcluster
from testcluster import PATIENCE

RECIPE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "recipes", "parcels")
sys.path.append(RECIPE)

import index

# They collide if a character is not escaped, or is escaped twice.
NAMES = ["a", "a/", "a/b", "a%2Fb", "{a}", "}{", "a\0", "a b", "a+b", "Köln", "東京📦"]
SCORES = [-(2**63), -10, -9, -1, 0, 9, 10, 2**63 - 1]
INDEXES = ["city", "label", "score"]


def seen(r: index.Record) -> datetime:
    return datetime.fromisoformat(r["seen"])


def table_with(*indexes: str) -> index.Table:
    """The table of a program that knows these indexes. Only "label" is unique."""

    def keys(r: index.Record) -> Iterator[str]:
        if "city" in indexes:
            yield index.key("city", r["city"], seen(r)) + index.tag(r["id"])
        if "score" in indexes:
            yield index.key("score", r["city"], r["score"]) + index.tag(r["id"])
        if "label" in indexes and r["label"]:
            yield index.key("label", r["label"])

    return index.Table("records/", indexes, keys)


def record(id: str, label: str = "", city: str = "a") -> index.Record:
    return {"id": id, "city": city, "score": 0, "seen": "2027-01-01T00:00:00+00:00", "label": label}


class TestKeys(unittest.TestCase):
    def test_equal_those_of_go(self) -> None:
        with open(os.path.join(RECIPE, "internal", "index", "testdata", "keys.json"), encoding="utf-8") as file:
            cases = json.load(file)
        self.assertTrue(cases)
        for case in cases:
            field = datetime.fromisoformat(case["time"]) if "time" in case else case.get("text", case.get("number"))
            self.assertEqual(index.key("x", field), f"index/x/{case['encoded']}/")
            if "text" in case:
                self.assertEqual(index.tag(field), "{" + case["encoded"] + "}")

    def test_refuse_other_fields(self) -> None:
        fields: List[Any] = [1.5, True, None, b"a", 2**63, -(2**63) - 1, datetime(2027, 1, 1)]
        for field in fields:
            self.assertRaises(TypeError, index.key, "x", field)


class WithCluster(unittest.TestCase):
    def setUp(self) -> None:
        self.addresses = testcluster.shared().addresses
        self.kv = self.client()

    def client(self, **options: Any) -> ringkv.Client:
        kv = ringkv.Client(*self.addresses, timeout=PATIENCE, **options)
        self.addCleanup(kv.close)
        return kv.with_prefix(self.id() + "/")

    def save(self, table: index.Table, r: index.Record) -> None:
        self.kv.run_transaction(lambda tx: table.save(tx, r["id"], r))

    def delete(self, table: index.Table, id: str) -> None:
        self.kv.run_transaction(lambda tx: table.delete(tx, id))

    def dump(self, prefix: str = "") -> List[Tuple[str, str]]:
        return [(item.key[len(prefix) :], item.text) for item in self.kv.list(prefix)]


class TestTable(WithCluster):
    def test_ignored_duplicate_writes_nothing(self) -> None:
        table = table_with(*INDEXES)
        self.save(table, record("a", "x"))
        self.save(table, record("b", "y"))
        before = self.dump()

        def ignore(tx: ringkv.Tx) -> None:
            with self.assertRaisesRegex(ringkv.ConditionFailedError, "records/{a}"):
                table.save(tx, "b", record("b", "x", city="Oslo"))

        self.kv.run_transaction(ignore)
        self.assertEqual(self.dump(), before)

    def test_duplicates_from_before_the_index_keep_the_owners_key(self) -> None:
        table = table_with("label")
        self.save(table, record("a", "x"))
        self.save(table_with(), record("b", "x"))
        self.assertRaises(ringkv.ConditionFailedError, table.fill, self.kv, "label")
        self.delete(table, "b")
        self.assertEqual(self.dump("index/label/"), [("x/", "records/{a}")])

    def test_fill_corrects_swapped_labels(self) -> None:
        for table, labels in ((table_with("label"), "xy"), (table_with(), "yx")):
            for id, label in zip("ab", labels):
                self.save(table, record(id, label))
        before = self.dump()
        with self.assertRaisesRegex(ringkv.ConditionFailedError, "index/label/[xy]/ is stale"):
            table_with("label").fill(self.kv, "label", check_only=True)
        self.assertEqual(self.dump(), before)
        table_with("label").fill(self.kv, "label")
        self.assertEqual(self.dump("index/label/"), [("x/", "records/{b}"), ("y/", "records/{a}")])

    def test_fill_touches_only_its_index_and_table(self) -> None:
        self.save(index.Table("others/", ["city"], table_with("city").keys), record("o"))
        self.save(table_with("score", "label"), record("a", "x"))
        before = self.dump()
        for name in ("", "label", "scroe", index.key("score")):
            self.assertRaises(ringkv.InvalidRequestError, table_with("score").fill, self.kv, name)
        for prefix in ("", "rec", "others/"):
            index.Table(prefix, ["label"], lambda _: []).fill(self.kv, "label")
        self.assertEqual(table_with("city").page(self.kv, index.key("city")).records, [])
        self.assertEqual(self.dump(), before)

    def test_fill_reaches_all_records(self) -> None:
        self.kv.put_many({"records/" + index.tag(str(i)): json.dumps(record(str(i))) for i in range(501)})  # more than one batch
        table_with("city").fill(self.kv, "city")
        self.assertEqual(self.kv.count("index/"), 501)

    def test_ignored_bad_arguments_write_nothing(self) -> None:
        def ignore(tx: ringkv.Tx) -> None:
            for note in ("\ud83d", float("nan"), b"bytes"):
                self.assertRaises((TypeError, ValueError), table_with("city").save, tx, "a", {**record("a"), "note": note})
            self.assertRaises(TypeError, index.Table("records/", ["x"], lambda _: index.key("x")).save, tx, "a", {})

        self.kv.run_transaction(ignore)
        self.assertEqual(self.dump(), [])
        self.assertRaises(ValueError, table_with("city").page, self.kv, index.key("city"), limit=0)

    def test_page_omits_records_that_have_changed_since_the_listing(self) -> None:
        table = table_with("city")
        for id in "abcd":
            self.save(table, record(id))

        @contextlib.contextmanager
        def hook(call: ringkv.Call) -> Iterator[None]:
            if call.op == "get many":
                self.save(table, record("a", city="Rome"))
                self.delete(table, "c")
            yield

        reader = self.client(hook=hook)
        first = table.page(reader, index.key("city", "a"), limit=3)
        second = table.page(reader, index.key("city", "a"), limit=3, start=first.next)
        self.assertEqual((first.records, second), ([record("b")], ([record("d")], "")))


class TestQueriesEqualAScan(WithCluster):
    """Adds an index to a table that has two, as docs/index-keys.md says."""

    def setUp(self) -> None:
        super().setUp()
        self.draws = random.Random(f"{os.environ.get('TEST_SEED') or 0} {self.id()}")
        self.table = table_with(*INDEXES)

    def test_new_index(self) -> None:
        self.add("score")

    def test_new_unique_index(self) -> None:
        self.add("label")

    def add(self, added: str) -> None:
        old = table_with(*set(INDEXES) - {added})
        for i in range(120):  # in the second half, old and new writers take turns, which leaves missing and stale keys
            self.write(old if i < 60 or i % 2 == 0 else self.table)
        self.assertRaises(ringkv.ConditionFailedError, self.table.fill, self.kv, added, check_only=True)
        self.compare_all(incomplete=added)
        calls, writes = itertools.count(), []

        @contextlib.contextmanager
        def hook(_: ringkv.Call) -> Iterator[None]:
            """Writes between the calls of fill: after its listings, and between the reads and the commit of its transactions."""
            yield
            if next(calls) % 4 == 0:
                self.write(self.table)
                writes.append(1)

        filler = self.client(hook=hook)
        while not self.fills(filler, added):
            self.assertEqual(added, "label")
            self.delete_duplicates()
        self.assertGreater(len(writes), 10)
        self.compare_all()
        for name in INDEXES:
            self.table.fill(filler, name, check_only=True)  # a check beside writers raises no false alarm
        self.compare_all()

    def fills(self, kv: ringkv.Client, name: str) -> bool:
        try:
            self.table.fill(kv, name)
        except ringkv.ConditionFailedError:
            return False
        return True

    def some_time(self) -> datetime:
        zone = timezone(timedelta(hours=self.draws.randint(-2, 2)))
        return datetime.fromtimestamp(self.draws.randint(-2, 2) * 0.75, zone)

    def write(self, table: index.Table) -> None:
        """Deletes or creates a random record, or changes some of its fields."""
        draws = self.draws
        id = str(draws.randrange(4)) + draws.choice(NAMES)
        fields = {"city": draws.choice(NAMES), "score": draws.choice(SCORES), "seen": self.some_time().isoformat(),
                  "label": draws.choice(NAMES) + draws.choice(["", "/"])}
        changes = {name: value for name, value in fields.items() if draws.random() < 0.5}
        if draws.random() < 0.2:
            self.delete(table, id)
            return
        with contextlib.suppress(ringkv.ConditionFailedError):
            self.kv.run_transaction(lambda tx: table.save(tx, id, {**(table.get(tx, id) or record(id)), **changes}))

    def scan(self) -> List[index.Record]:
        return [item.json() for item in self.kv.list("records/")]

    def delete_duplicates(self) -> None:
        taken = set()
        for r in self.scan():
            if r["label"] and r["label"] in taken:
                self.delete(self.table, r["id"])
            taken.add(r["label"])

    def compare_all(self, incomplete: str = "") -> None:
        """Runs every query in both directions. An incomplete index may omit records, but must return no wrong one."""
        records = self.scan()  # in the order of the tags
        for name in NAMES:
            in_city = [r for r in records if r["city"] == name]
            for label in (name, name + "/"):
                self.compare(incomplete == "label", [r for r in records if r["label"] == label], index.key("label", label))
            orders: List[Tuple[str, Callable[[index.Record], Any], List[Any]]] = [
                ("city", seen, [self.some_time(), self.some_time()]),
                ("score", lambda r: r["score"], self.draws.choices(SCORES, k=2)),
            ]
            for by, field, bounds in orders:
                low, high = sorted(bounds)
                want = sorted(in_city, key=field)
                self.compare(incomplete == by, want, index.key(by, name))
                want = [r for r in want if low <= field(r) < high]
                self.compare(incomplete == by, want, index.key(by, name), index.key(by, name, low), index.key(by, name, high))
        if not incomplete:  # no query shows a stale key
            self.assertEqual(self.kv.count("index/"), sum(len(list(self.table.keys(r))) for r in records))

    def compare(self, incomplete: bool, want: List[index.Record], prefix: str, start: str = "", end: str = "") -> None:
        for reverse in (False, True):
            bounds, limit = {"start": start, "end": end}, self.draws.randint(1, 4)
            got: List[index.Record] = []
            while True:
                page = self.table.page(self.kv, prefix, start=bounds["start"], end=bounds["end"], limit=limit, reverse=reverse)
                self.assertLessEqual(len(page.records), limit)
                got += page.records
                if not page.next:
                    break
                bounds["end" if reverse else "start"] = page.next
            expected = [r for r in want if r in got or not incomplete]
            self.assertEqual(got, expected[::-1] if reverse else expected, (prefix, start, end))


if __name__ == "__main__":
    unittest.main()
