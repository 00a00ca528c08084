"""Tests of fields and journals: against real nodes, and with scripted listings for the races of a follower."""

import contextlib
import re
import threading
import unittest
from typing import Any, Callable, ContextManager, Dict, List, Optional, Sequence, Tuple
from unittest import mock

import ringkv
import test_ringkv
from ringkv import Position
from testcluster import PATIENCE, eventually, in_threads

KEY = "j/{7}"


def entry_key(number: int) -> str:
    return f"{KEY}/{number:019}"


def numbers(follower: ringkv.Follower) -> List[int]:
    """The numbers up to the end of the journal."""
    return [entry.number for entry in iter(lambda: follower.poll(0), None)]


class ConfinedTest(test_ringkv.NodesTest):
    def setUp(self) -> None:
        super().setUp()
        self.kv = self.kv.with_prefix(self.at)

    def managed(self) -> ringkv.Txn:
        """A transaction that may change protected keys, as those of the commands do."""
        txn = self.kv.txn()
        txn._managed = True
        return txn


class TestFields(ConfinedTest):
    def test_order_in_one_request(self) -> None:
        self.kv.put_many({"order/{9}": '{"status": "new", "hold": 1}', "acct/{7}": "150", "sku/4": '{"stock": 1, "kg": 1.50}'})
        order = self.kv.txn().if_field("order/{9}", "/status", "new").add("acct/{7}", -60, min=0).add("sku/4", -1, field="/stock", min=0)
        order.patch("order/{9}", {"status": "paid", "hold": None}).append(KEY, {"order": 9}, include={"balance": "acct/{7}"}, stamp="at")
        with self.kv.watch(key="sku/4") as changes:
            for replayed in (False, True):
                result = order.commit(idempotency_key="order-9")
                self.assertEqual((result.replayed, result[1].number, result[3].key, result[3].number), (replayed, 0, KEY, 1))
            self.assertEqual(getattr(changes.poll(PATIENCE), "value"), b'{"stock":0,"kg":1.50}')
        with self.kv.follow(KEY) as entries:
            entry = next(entries)
            self.assertRegex(entry.text, r'^\{"order":9,"balance":90,"at":"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"\}$')
            self.assertEqual((entry.position, entries.poll(0)), (Position(1, result[3].version), None))
        self.assertRaises(ringkv.ConditionFailedError, order.commit)

    def test_conditions(self) -> None:
        self.kv.put_many({"doc": '{"s": "ä", "n": 1, "t": true, "z": null}', "n": "5"})
        txn = self.kv.txn
        true = txn().if_field("doc", "/s", "ä").if_field("doc", "/n", 1).if_field("doc", "/t", True).if_field("doc", "/z", None)
        true.if_field_exists("doc", "/z").if_field_absent("doc", "/x").if_number("n", min=5, max=5).if_number("doc", field="/x", max=0)
        self.assertTrue(true.commit().succeeded)
        false = txn().if_field("doc", "/n", True).if_field("doc", "/t", 1).if_field("doc", "/x", None).if_field_exists("doc", "/x")
        false.if_field_absent("doc", "/z").if_number("n", max=0).if_number("doc", field="/n", min=2)
        with self.assertRaises(ringkv.ConditionFailedError) as caught:
            false.commit()
        self.assertEqual([f.index for f in caught.exception.failed], list(range(7)))

    def test_patch_and_add(self) -> None:
        version = self.kv.put("doc", '{"a": {"b": 1}}').version
        item = self.kv.patch("doc", {"a": {"c": 0.5}}, if_version=version)
        self.assertEqual((item.key, item.json(), item.version > version), ("doc", {"a": {"b": 1, "c": 0.5}}, True))
        self.assertRaises(ringkv.ConditionFailedError, self.kv.patch, "doc", {}, if_version=version)
        self.assertEqual(self.kv.add("doc", 2, field="/a/b"), 3)
        with mock.patch.object(ringkv, "_exchange", wraps=ringkv._exchange) as exchange:
            item = self.kv.patch("doc", {"d": 1}, version_only=True)
        self.assertEqual((item.value, item.version), (b"", getattr(self.kv.get("doc"), "version")))
        self.assertNotIn(b'"get"', b"".join(call.args[2].body or b"" for call in exchange.call_args_list))
        with self.assertRaises(ringkv.ConditionFailedError) as caught:
            self.kv.patch("absent", {})
        self.assertEqual((caught.exception.version, caught.exception.failed[0].code), (0, "absent"))
        self.kv.put_many({"{7}text": "text", entry_key(1): "old"})
        self.assertRaises(ringkv.NotJSONError, self.kv.patch, "{7}text", {})
        self.assertRaises(ringkv.NotJSONError, self.kv.append, KEY, {}, include={"t": "{7}text"})
        self.assertRaisesRegex(ringkv.ConditionFailedError, "exists; .* entries above the counter", self.kv.append, KEY, "new")

    def test_bad_input(self) -> None:
        kv: Any = self.kv
        invalid: List[Tuple[str, Callable[[], object]]] = [
            ("JSON Pointer", lambda: kv.add("k", field="")),
            ("JSON Pointer", lambda: kv.txn().if_field_exists("k", None)),
            ("JSON Pointer", lambda: kv.txn().if_number("k", field="", min=0)),
            ('write "/a/b"', lambda: kv.add("k", field="a.b")),
            ("use a touch", lambda: kv.add("k", field="/a", ttl=5)),
            ("min, max or both", lambda: kv.txn().if_number("k")),
            ("min is 1.0", lambda: kv.txn().if_number("k", min=1.0)),
            ("by is True", lambda: kv.add("k", True)),
            ("value is 1.0", lambda: kv.txn().if_field("k", "/a", 1.0)),
            ("64 bits", lambda: kv.txn().if_field("k", "/a", 2**63)),
            ("cannot be written as JSON", lambda: kv.patch("k", {"a": float("nan")})),
            ("cannot be written as JSON", lambda: kv.append(KEY, {"a": [float("-inf")]})),
            ("duration nan", lambda: kv.lock("l", wait=float("nan")).acquire()),
            ("cannot be written as JSON", lambda: kv.patch("k", {"a": "\ud800"})),
            ("same text", lambda: kv.patch("k", {1: 1, "1": 2})),
            ("as a dict", lambda: kv.append(KEY, "{}", stamp="at")),
            ("stamp", lambda: kv.append(KEY, {}, stamp="")),
            ("key is empty", lambda: kv.append(KEY, {}, include={"a": ""})),
            ("UTF-8", lambda: kv.append(KEY, {}, include={"a": b"{7}\xff"})),
            ("complete {tag}", lambda: kv.append("ledger", "x")),
            ("complete {tag}", lambda: kv.follow("ledger")),
            ("1,004 bytes", lambda: kv.follow(KEY + "k" * 1000)),
            ("NUMBER.VERSION", lambda: kv.follow(KEY, Position(-1, 0))),
        ]
        for text, call in invalid:
            self.assertRaisesRegex(ringkv.InvalidRequestError, re.escape(text), call)
        for position in ("", "42", "42.", "0.3", "4.2.1", "+4.2", "4.2\n", f"{2**63}.1"):
            self.assertRaisesRegex(ringkv.InvalidRequestError, "NUMBER.VERSION", kv.follow, KEY, position)
        self.assertRaises(TypeError, kv.follow, KEY, 42)
        self.assertRaises(TypeError, kv.patch, "k", [{"op": "remove", "path": "/a"}])
        self.assertRaises(TypeError, kv.txn().if_field, "k", "/a", {})
        self.assertRaises(TypeError, kv.append, KEY, {}, include=["{7}"])
        self.assertEqual(kv.count(), 0)

    def test_append_in_a_function(self) -> None:
        def deposit(tx: ringkv.Tx) -> None:
            old = tx.get("acct/{7}")
            tx.put("acct/{7}", str(old.number + 1 if old else 1)).append(KEY, {}, include={"balance": "acct/{7}"})

        def deposits() -> None:
            for _ in range(5):
                self.kv.run_transaction(deposit)

        in_threads(deposits, deposits, deposits)
        self.assertEqual([item.json()["balance"] for item in self.kv.list(KEY + "/")], list(range(1, 16)))

        def reads(tx: ringkv.Tx) -> None:
            tx.append(KEY, "x").patch("{7}doc", {})
            for key in (KEY, entry_key(15), entry_key(16), "{7}doc"):
                self.assertRaisesRegex(ValueError, "only after the commit", tx.get, key)
            for prefix in (KEY, KEY + "/", KEY + "/00", "{7}"):
                self.assertRaisesRegex(ValueError, "only after the commit", tx.list, prefix)
            self.assertEqual(tx.list(KEY + "/meta"), [])

        self.kv.put("{7}doc", "{}")
        self.kv.run_transaction(reads)


class TestProtection(ConfinedTest):
    def test_counter_refuses_ordinary_writes(self) -> None:
        self.kv.append(KEY, "x")
        writes: List[Callable[[], object]] = [
            lambda: self.kv.put(KEY, "0"), lambda: self.kv.delete(KEY), lambda: self.kv.add(KEY), lambda: self.kv.touch(KEY, 60),
            lambda: self.kv.put_many({KEY: "0"}), lambda: self.kv.update(KEY, lambda old: "0"),
        ]
        for write in writes:
            with self.assertRaisesRegex(ringkv.ProtectedError, re.escape(f'"{KEY}" is a journal')) as caught:
                write()
            self.assertEqual(caught.exception.code, "protected")
        self.assertEqual(self.kv.append(KEY, "y").number, 2)

    def test_append_refuses_a_balance(self) -> None:
        self.kv.put(KEY, "500")
        self.assertRaisesRegex(ringkv.NotAJournalError, re.escape(f'"{KEY}" is no journal'), self.kv.append, KEY, "x")

    def test_listing_has_the_types_of_protected_keys(self) -> None:
        self.kv.append(KEY, "x", content_type="text/plain")
        want = [getattr(self.kv.get(KEY), "content_type"), None]
        cases: List[Dict[str, Any]] = [{}, {"keys_only": True}, {"delimiter": "/"}, {"snapshot": True}]
        for options in cases:
            self.assertEqual([item.content_type for item in self.kv.list("j/", **options)], want)

    def test_delete_prefix_refuses_before_it_deletes(self) -> None:
        self.kv.put_many({f"j/a{i}": "" for i in range(1100)})
        self.kv.append(KEY, "x")
        self.assertRaisesRegex(ringkv.ProtectedError, "delete_journal", self.kv.delete_prefix, "j/")
        self.assertEqual((self.kv.count("j/"), self.kv.delete_prefix(KEY + "/")), (1102, 1))


class TestFollow(ConfinedTest):
    def follow(self, after: Any = None) -> ringkv.Follower:
        follower = self.kv.follow(KEY, after)
        self.addCleanup(follower.close)
        return follower

    def append(self, count: int) -> List[Position]:
        return [self.kv.append(KEY, "x") for _ in range(count)]

    def test_pages_and_foreign_keys(self) -> None:
        foreign = [entry_key(0), entry_key(3) + "/note", entry_key(3) + "0", KEY + "/" + "9" * 19, KEY + "/meta", KEY + "/5", KEY + "0"]
        self.kv.put_many({key: "foreign" for key in foreign})
        self.assertEqual(numbers(self.follow()), [])
        positions = self.append(7)
        for name, limit in (("_ROUND_ENTRIES", 2), ("_ROUND_BYTES", 1)):
            with mock.patch.object(ringkv, name, limit):
                self.assertEqual(numbers(self.follow()), list(range(1, 8)))
        for after in (positions[4], str(positions[4]), str(positions[4]).encode(), "5.0"):
            self.assertEqual(numbers(self.follow(after)), [6, 7])

    def test_hook_sees_each_call_once(self) -> None:
        calls: List[Tuple[str, str]] = []

        def hook(call: ringkv.Call) -> ContextManager[None]:
            calls.append((call.op, call.key))
            return contextlib.nullcontext()

        self.kv.put("doc", "{}")
        with ringkv.Client(*self.cluster.addresses, timeout=PATIENCE, hook=hook).with_prefix(self.at) as kv:
            kv.patch("doc", {})
            kv.append(KEY, "x")
            with kv.follow(KEY) as follower:
                self.assertEqual(numbers(follower), [1])
        self.assertEqual(calls, [("patch", "doc"), ("append", KEY), ("follow", KEY), ("follow", KEY)])

    def test_trimmed(self) -> None:
        positions = self.append(5)
        self.kv.txn().delete_range(KEY + "/", limit=2).commit()
        self.assertEqual([numbers(self.follow(after)) for after in (None, "0.0", positions[1])], [[3, 4, 5]] * 3)
        with self.assertRaisesRegex(ringkv.TrimmedError, "entry 2 .* follow after 2.0") as caught:
            next(self.follow(positions[0]))
        self.assertEqual(caught.exception.first, 3)
        for start in (Position.START, str(Position.START), Position.parse(b"start")):
            self.assertRaisesRegex(ringkv.TrimmedError, "entry 1 .* follow after 2.0", next, self.follow(start))

        self.kv.delete(entry_key(4))
        follower = self.follow()
        self.assertEqual(next(follower).number, 3)
        self.assertRaises(ringkv.TrimmedError, next, follower)

        self.kv.txn().delete_range(KEY + "/").commit()
        with self.assertRaises(ringkv.TrimmedError) as caught:
            next(self.follow(positions[3]))
        self.assertEqual(caught.exception.first, 6)
        followers = [self.follow(), self.follow(positions[4])]
        self.assertEqual([numbers(f) for f in followers], [[], []])
        self.append(1)
        self.assertEqual([numbers(f) for f in followers], [[6], [6]])

    def test_first_entry_is_decided_at_the_start(self) -> None:
        for due in (1, 5):  # an absent journal, and one whose entries are all gone
            follower = self.follow()
            self.append(4)
            self.kv.txn().delete_range(KEY + "/", limit=3).commit()
            self.assertRaisesRegex(ringkv.TrimmedError, f"entry {due} .* continues with entry {due + 3}", follower.poll, 0)
            self.assertIsNone(follower.position)
            self.kv.delete(entry_key(due + 3))

    def test_counter_that_is_behind(self) -> None:
        self.append(7)
        for counter in ("0", "2", "3"):
            self.managed().put(KEY, counter).commit()
            with mock.patch.object(ringkv, "_ROUND_ENTRIES", 2):
                self.assertRaisesRegex(ringkv.JournalChangedError, "below the position", numbers, self.follow(Position.START))

    def test_copied_entry(self) -> None:
        last = self.append(3)[1]
        self.kv.touch(entry_key(2))
        with self.assertRaisesRegex(ringkv.JournalChangedError, "only copied, follow after 2.0") as caught:
            next(self.follow(last))
        self.assertEqual((caught.exception.position, numbers(self.follow("2.0"))), (last, [3]))

    def test_changed(self) -> None:
        last = self.append(2)[1]
        self.managed().put(KEY, "1").delete(entry_key(2)).commit()
        self.assertRaisesRegex(ringkv.JournalChangedError, "counter is at 1", next, self.follow(last))
        self.append(2)
        self.assertRaisesRegex(ringkv.JournalChangedError, "has the version", next, self.follow(last))
        self.managed().delete(KEY).commit()
        self.assertRaises(ringkv.JournalChangedError, next, self.follow("3.0"))
        self.kv.put(KEY, "{}")
        self.assertRaisesRegex(ringkv.InvalidRequestError, "not the counter", self.follow)

    def test_watch_wakes_it_and_close_ends_it(self) -> None:
        """Polls are too rare to help. Writers and a consumer that trims run meanwhile, and cause no error."""
        seen: List[int] = []

        def write() -> None:
            for _ in range(20):
                self.kv.txn().append(KEY, "x").append(KEY, "y").add("elsewhere").commit()

        def consume() -> None:
            for entry in follower:
                seen.append(entry.number)
                if entry.number % 7 == 0:
                    self.kv.txn().delete_range(KEY + "/", end=entry_key(entry.number + 1)).commit()

        def produce() -> None:
            try:
                eventually("it watches", lambda: follower._watch is not None)
                in_threads(write, write)
                eventually("it has all entries", lambda: len(seen) >= 80)
            finally:
                follower.close()

        with mock.patch.object(ringkv, "_POLL", 10 * PATIENCE):
            follower = self.follow()
            in_threads(consume, produce)
        self.assertEqual(seen, list(range(1, 81)))

    def test_pause_longer_than_the_change_log(self) -> None:
        """A node keeps changes for too long for a test. So the watch breaks, and each new attempt gets the error of such a pause."""
        with mock.patch.object(ringkv, "_POLL", 0.3):
            follower = self.follow()
            eventually("it watches", lambda: follower.poll(0.2) is None and follower._watch is not None)
            getattr(follower._watch, "_disconnect")()
            with mock.patch.object(ringkv.Watch, "_connect", side_effect=ringkv.CursorTooOldError()) as connect:
                for number in (1, 2):
                    calls = connect.call_count

                    def append_later() -> None:
                        eventually("the watch fails", lambda: connect.call_count > calls)
                        self.append(1)

                    writer = threading.Thread(target=append_later)
                    writer.start()
                    self.assertEqual(getattr(follower.poll(PATIENCE), "number"), number)
                    writer.join()


class TestRacesOfFollow(unittest.TestCase):
    def follow(self, after: Optional[str], *reads: Tuple[int, Sequence[int]]) -> ringkv.Follower:
        """Each read is a counter, and the numbers that the listing after it shows. The last one repeats. A counter of -1 is an outage."""
        script = list(reads)
        current: Dict[str, Sequence[int]] = {}

        def get(key: bytes, **_: Any) -> ringkv.Item:
            counter, current["listed"] = script.pop(0) if len(script) > 1 else script[0]
            if counter < 0:
                raise ringkv.UnavailableError()
            return ringkv.Item(KEY, b"%d" % counter, 1)

        def listing(prefix: bytes, start: bytes, **_: Any) -> List[ringkv.Item]:
            return [ringkv.Item(entry_key(n), b"", 1) for n in current.pop("listed") if entry_key(n).encode() >= start]

        kv = ringkv.Client("127.0.0.1:1")  # never asked
        vars(kv).update(get=get, list=listing)
        return kv.follow(KEY, after)

    def test_half_of_a_change(self) -> None:
        self.assertEqual(numbers(self.follow("1.1", (1, [1, 3]), (3, [1, 2, 3]))), [2, 3])
        self.assertEqual(numbers(self.follow("1.1", (1, [1, 3]), (3, [1, 2, 3, 5]), (5, [1, 2, 3, 4, 5]))), [2, 3, 4, 5])
        self.assertEqual(numbers(self.follow("1.1", (2, [1]), (2, [1, 2]))), [2])

    def test_half_of_a_change_without_a_position(self) -> None:
        self.assertEqual(numbers(self.follow(None, (0, [2]), (2, [1, 2]))), [1, 2])
        self.assertEqual(numbers(self.follow(None, (4, [6]), (6, [8]), (8, [7, 8]))), [7, 8])

    def test_first_entry_is_decided_before_the_first_poll(self) -> None:
        follower = self.follow(None, (0, [2]), (2, []), (4, [4]))
        self.assertRaisesRegex(ringkv.TrimmedError, "entry 3 ", follower.poll, 0)

    def test_entries_ahead_of_the_counter_that_was_read(self) -> None:
        self.assertEqual(numbers(self.follow("1.1", (1, [1, 2, 3]), (3, [1, 2, 3]))), [2, 3])

    def test_first_is_not_taken_from_half_of_a_change(self) -> None:
        with self.assertRaises(ringkv.TrimmedError) as caught:
            next(self.follow("1.1", (4, []), (4, [6])))
        self.assertEqual(caught.exception.first, 5)

    def test_outage(self) -> None:
        follower = self.follow("1.1", (1, [1, 3]), (-1, []), (-1, []), (3, [1, 2, 3]))
        self.assertRaises(ringkv.UnavailableError, follower.poll, 0)
        self.assertEqual(next(follower).number, 2)


if __name__ == "__main__":
    unittest.main()
