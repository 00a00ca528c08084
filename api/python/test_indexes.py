"""Tests of indexes and queries in both clients, against real nodes and against small servers with prepared answers."""

# mypy: ignore-errors

import asyncio
import contextlib
import enum
import hashlib
import itertools
import json
import threading
import time
import unittest
import uuid
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal, localcontext
from unittest import mock

import ringkv
import test_async
import test_ringkv
import testcluster
from test_failures import Fake, cut, problem, say
from testcluster import PATIENCE, in_threads

ELEVEN = datetime(2027, 1, 1, 11, tzinfo=timezone.utc)
ORDERS = {
    "1": '{"seller":"b","total":10,"paid":true,"due":"2027-01-01T12:00:00+02:00"}',
    "2": '{"seller":"a","total":0,"paid":false,"due":"2027-01-01T11:00:00Z"}',
    "3": '{"seller":"a","total":-0.1,"due":"2027-01-01T11:00:00.000001Z"}',
    "4": '{"seller":"a","total":123456789012345678901234567891}',
    "5": '{"seller":"a"}',
    "6": '{"seller":"","total":"7"}',
    "7": '{"seller":null}',
}
INDEXES = {"by-seller": ["/seller", "/total:number"], "due": ["/due:time"], "paid": ["/paid:boolean", "/due:time"]}


class Seller(str, enum.Enum):
    B = "b"


class Total(enum.IntEnum):
    TEN = 10


def keys(items):
    return " ".join(item.key for item in items)


def zone(**offset):
    return timezone(timedelta(**offset))


def setUpModule():
    with ringkv.Client(*testcluster.shared().addresses, timeout=PATIENCE) as kv:
        kv.with_prefix("indexed/").put_many(ORDERS)
        in_threads(*(lambda name=name: kv.create_index(name, "indexed/", INDEXES[name]) for name in INDEXES))


class IndexTest(test_ringkv.NodesTest):
    """Has a client of the ORDERS, and a name for an index of its own."""

    def setUp(self):
        super().setUp()
        self.orders = self.kv.with_prefix("indexed/")
        self.own = self.kv.with_prefix(self.at)
        self.name = self.at[:-1][:64]

    def create(self, *fields, prefix=None):
        self.addCleanup(self.kv.drop_index, self.name)
        return self.kv.create_index(self.name, prefix or self.at, fields)


class TestQueries(IndexTest):
    def test_selections(self):
        large = 123456789012345678901234567891
        for index, options, want in [
            ("by-seller", {}, "7 6 5 3 2 4 1"),
            ("by-seller", {"reverse": True}, "1 4 2 3 5 6 7"),
            ("by-seller", {"limit": 3}, "7 6 5"),
            ("by-seller", {"limit": 0}, ""),
            ("by-seller", {"equal": ("a",)}, "5 3 2 4"),
            ("by-seller", {"equal": ["a"], "start": ringkv.OMITTED, "end": ringkv.OMITTED}, "5 3 2 4"),
            ("by-seller", {"equal": [None]}, "7"),
            ("by-seller", {"equal": [""]}, "6"),
            ("by-seller", {"start": ""}, "6 5 3 2 4 1"),
            ("by-seller", {"end": ""}, ""),
            ("by-seller", {"equal": ["a"], "start": 0}, "2 4"),
            ("by-seller", {"equal": ["a"], "end": 0}, "3"),
            ("by-seller", {"equal": ["a"], "start": 1, "end": 10**999}, "4"),
            ("by-seller", {"equal": ["a", large]}, "4"),
            ("by-seller", {"equal": ["a", large - 1]}, ""),
            ("by-seller", {"equal": ["a", Decimal(large)]}, "4"),
            ("by-seller", {"equal": ["a", Decimal("-0.10")]}, "3"),
            ("by-seller", {"equal": ["a", Decimal("-0.1000000000000000000000000000000001")]}, ""),
            ("by-seller", {"equal": ["a", Decimal("-0E+3")]}, "2"),
            ("by-seller", {"equal": ["a", -0.1]}, "3"),
            ("by-seller", {"equal": [Seller.B, Total.TEN]}, "1"),
            ("by-seller", {"misfits": True}, "6"),
            ("paid", {"start": False}, "2 1"),
            ("paid", {"end": False}, ""),
            ("paid", {"equal": [False, ELEVEN]}, "2"),
            ("due", {"end": ELEVEN}, "1"),
            ("due", {"start": ELEVEN + timedelta(microseconds=1)}, "3"),
            ("due", {"equal": [ELEVEN.astimezone(zone(hours=-9, minutes=-30))]}, "2"),
            ("due", {"equal": [ELEVEN.astimezone(zone(minutes=19, seconds=32))]}, "2"),
            ("due", {"equal": [ELEVEN.astimezone(zone(microseconds=1))]}, "2"),
            ("due", {"start": datetime.min.replace(tzinfo=zone(hours=14)), "end": datetime.max.replace(tzinfo=zone(hours=-12))}, "1 2 3"),
        ]:
            for size in (2, 500):
                with self.subTest(index, page=size, **options), mock.patch.object(ringkv, "_PAGE", size), localcontext() as context:
                    context.prec = 3
                    self.assertEqual(keys(self.orders.query(index, **options)), want)

    def test_items_are_those_of_a_listing(self):
        for keys_only in (False, True):
            found = sorted(self.kv.query("due", keys_only=keys_only), key=lambda item: item.key)
            self.assertEqual(found, list(self.kv.list("indexed/", keys_only=keys_only)))

    def test_values_that_do_not_fit_their_field(self):
        for index, options, text in [
            ("by-seller", {"equal": ["a", True]}, "/total, whose type is number"),
            ("by-seller", {"equal": ["a", 10**5000]}, "/total, whose type is number"),
            ("by-seller", {"equal": ["\udcff"]}, "lone surrogate"),
            ("by-seller", {"equal": ["a", 1, 2]}, "has 3 values"),
            ("by-seller", {"equal": ["a"], "misfits": True}, "cannot be combined"),
            ("paid", {"equal": [1]}, "/paid, whose type is boolean"),
            ("due", {"start": "2027-01-01"}, "/due, whose type is time"),
            ("by-seller", {"start": ELEVEN}, "start is a datetime, so field 1 of the index must have the type time"),
            ("by-seller", {"start": "2027", "end": ELEVEN}, "end is a datetime, so field 1 "),
            ("by-seller", {"equal": [ELEVEN]}, r"equal\[0\] is a datetime, so field 1 "),
            ("by-seller", {"equal": ["a"], "end": ELEVEN}, "end is a datetime, so field 2 "),
        ]:
            with self.subTest(text), self.assertRaisesRegex(ringkv.InvalidRequestError, text):
                self.orders.query_page(index, **options)

    def test_cursor_works_on_every_node(self):
        first, cursor = self.orders.query_page("by-seller", equal=["a"], reverse=True, limit=3, cursor="")
        self.assertEqual(keys(first), "4 2 3")
        for address in self.cluster.addresses:
            with ringkv.Client(address, direct=True, timeout=PATIENCE).with_prefix("indexed/") as orders:
                rest, end = orders.query_page("by-seller", equal=["a"], reverse=True, limit=5000, cursor=cursor)
                self.assertEqual((keys(rest), end), ("5", None))
                self.assertEqual(keys(orders.query("by-seller", cursor=cursor)), "5")
        for index, options in (("by-seller", {"equal": ["b"]}), ("due", {})):
            with self.assertRaisesRegex(ringkv.InvalidRequestError, "cursor belongs to"):
                list(self.orders.query(index, cursor=cursor, **options))

    def test_client_with_a_prefix(self):
        self.assertEqual(keys(self.kv.with_prefix("index").query("by-seller", equal=["b"])), "ed/1")
        for prefix in ("indexed/1", "other/"):
            with self.assertRaisesRegex(ringkv.InvalidRequestError, "beyond the client's prefix"):
                self.kv.with_prefix(prefix).query_page("by-seller", equal=["nobody"])
        self.orders.drop_index("due")
        self.assertEqual((self.orders.indexes(), keys(self.orders.query("due", end=ELEVEN))), ([], "1"))

    def test_loop_raises_each_price_once(self):
        self.own.put_many({f"{n:03}": json.dumps({"price": 1000 + 10 * n}) for n in range(900)})
        self.create("/price:number")
        for item in self.own.query(self.name):
            self.own.patch(item.key, {"price": item.json()["price"] * 11 // 10}, if_version=item.version, version_only=True)
        self.assertEqual([item.json()["price"] for item in self.own.list()], [1100 + 11 * n for n in range(900)])

    def test_loop_postpones_each_reminder_once(self):
        self.own.put_many({f"{n:03}": json.dumps({"due": (ELEVEN + timedelta(minutes=n)).isoformat()}) for n in range(600)})
        self.create("/due:time")
        postponed = []
        for item in itertools.islice(self.own.query(self.name), 601):
            due = datetime.fromisoformat(item.json()["due"]) + timedelta(weeks=1)
            self.own.patch(item.key, {"due": due}, if_version=item.version, version_only=True)
            postponed.append(int(item.key))
        self.assertEqual(postponed, list(range(600)))

    def test_binary_prefix_and_keys(self):
        prefix = self.at.encode() + b"\xff"
        self.kv.put_many({prefix: "{}", prefix + b"\xfe": b"\x80"})
        self.assertEqual(self.create("/n", prefix=prefix).prefix, self.at + "\udcff")
        found = [(item.key, item.value) for item in self.own.query(self.name)]
        self.assertEqual(found, [("\udcff", b"{}"), ("\udcff\udcfe", b"\x80")])
        with mock.patch.object(ringkv, "_PAGE", 1):
            self.assertEqual(keys(self.kv.with_prefix(prefix).query(self.name, limit=1)), "\udcfe")

    def test_patched_record_is_found(self):
        self.create("/state")
        self.own.put("orders/{1}", '{"id":"1","state":"new"}')
        self.own.patch("orders/{1}", {"state": "paid"})
        self.assertEqual([item.json()["id"] for item in self.own.query(self.name, equal=["paid"])], ["1"])
        self.assertEqual(keys(self.own.query(self.name, equal=["new"])), "")

    def test_time_as_text(self):
        self.create("/at:time")
        self.own.put_many({"1": '{"at":"2027-01-01T05:10:00+00:00"}', "2": '{"at":"2027-01-01T05:55:00+00:00"}'})
        for start in ("2027-01-01T05:50:00Z", "2027-01-01T07:50:00+02:00"):
            self.assertEqual(keys(self.own.query(self.name, start=start)), "2")

    def test_stored_datetime_fits_a_time_field(self):
        self.create("/at:time")
        self.own.txn().put_json("1", {"at": ELEVEN.astimezone(zone(hours=2))}).put_json("2", {}).commit()
        self.own.patch("2", {"at": ELEVEN.astimezone(zone(seconds=-30))})
        self.assertEqual(keys(self.own.query(self.name, equal=[ELEVEN])), "1 2")
        with self.assertRaisesRegex(ringkv.InvalidRequestError, "without a time zone"):
            self.own.patch("2", {"at": datetime(2027, 1, 1)})
        with self.assertRaisesRegex(TypeError, "of type Decimal.*pass a str or an int"):
            self.own.patch("2", {"total": Decimal("1.5")})


class TestDefinitions(IndexTest):
    def test_create_list_and_drop(self):
        self.own.put_many({"1": '{"n":1}', "2": '{"n":"2"}'})
        created = self.create("/n:number", "/dc:time:text", "/a:b/c:decimal", "/a:b/c:text")
        fields = ["/n:number", "/dc:time:text", "/a:b/c:decimal", "/a:b/c"]
        self.assertEqual((created.prefix, created.fields, created.misfits, created.ready), (self.at, fields, 1, True))
        self.assertEqual(self.kv.create_index(created.name, created.prefix, created.fields).fields, fields)
        with self.assertRaises(ringkv.IndexExistsError):
            self.create("/n")
        self.assertEqual([index.fields for index in self.kv.indexes() if index.name in ("due", self.name)], [["/due:time"], fields])

        self.kv.drop_index(self.name)
        self.assertNotIn(self.name, [index.name for index in self.kv.indexes()])
        with self.assertRaises(ringkv.IndexNotFoundError):
            self.kv.query_page(self.name)
        self.assertEqual(self.own.count(), 2)
        self.assertEqual(self.create("/n").fields, ["/n"])

    def test_drop_during_a_query(self):
        self.own.put_many({"1": "{}", "2": "{}"})
        self.create("/n")
        with mock.patch.object(ringkv, "_PAGE", 1), self.assertRaisesRegex(ringkv.IndexNotFoundError, "dropped during the query"):
            for _ in self.kv.query(self.name):
                self.kv.drop_index(self.name)

    def test_bad_definitions(self):
        for fields in ([], ["n"], ["/n"] * 5, ["/\udcff"]):
            with self.subTest(fields), self.assertRaisesRegex(ringkv.InvalidRequestError, "field"):
                self.create(*fields)

    def test_field_that_no_record_has_must_be_optional(self):
        self.own.put_many({str(n): '{"n":1}' for n in range(100)})
        with self.assertRaisesRegex(ringkv.InvalidRequestError, r"optional=\['/paid:time'\]"):
            self.create("/n:number", "/paid:time")
        created = self.kv.create_index(self.name, self.at, ["/n:number", "/paid:time"], optional=["/paid"])
        self.assertEqual(created.fields, ["/n:number", "/paid:time"])


class TestOwnIndexes(IndexTest):
    def test_each_prefix_has_its_own_index(self):
        first, second = self.own.with_prefix("1/"), self.own.with_prefix("2/")
        for kv, key in ((first, "bill/a"), (second, "bill/b")):
            self.addCleanup(kv.drop_index, "due")
            kv.put(key, '{"due":"2027-01-01T11:00:00Z"}')
            self.assertRaisesRegex(ringkv.InvalidRequestError, "create the index with this client", kv.query_page, "due")
            created = kv.create_index("due", "bill/", ["/due:time"])
            self.assertEqual((created.name, created.prefix, keys(kv.query("due", equal=[ELEVEN]))), ("due", "bill/", key))
            self.assertEqual([(index.name, index.prefix) for index in kv.indexes()], [("due", "bill/")])
            self.assertEqual(kv.totals(index="due", equal=[ELEVEN])[0].count, 1)
        first.drop_index("due")
        self.assertEqual((first.indexes(), self.own.indexes(), keys(second.query("due"))), ([], [], "bill/b"))

    def test_own_index_hides_a_shared_one(self):
        self.own.put_many({"1": '{"a":"x","b":"y"}', "2": '{"a":"y","b":"x"}'})
        self.create("/a")
        self.assertEqual(keys(self.own.query(self.name)), "1 2")
        self.addCleanup(self.own.drop_index, self.name)
        self.own.create_index(self.name, "", ["/b"], all_keys=True)
        first, cursor = self.own.query_page(self.name, limit=1)
        self.assertEqual((keys(first), keys(self.own.query(self.name, cursor=cursor))), ("2", "1"))
        self.own.drop_index(self.name)
        self.assertEqual(keys(self.own.query(self.name)), "1 2")


def page(*found, cursor="", prefix=""):
    return say(200, {"items": [{"key": key, "version": 1} for key in found], "next_cursor": cursor, "prefix": prefix})


def listed(prefix="p/", **building):
    return say(200, {"indexes": [{**DEFINITION, "prefix": prefix, "bytes": 7, "building": building, "misfits": 0}]})


@contextlib.contextmanager
def an_hour_passes_after(owner, name):
    """Advances the clock each time that a function returns."""
    function, monotonic, returns = getattr(owner, name), time.monotonic, []

    def counted(*args):
        returns.append(function(*args))
        return returns[-1]

    with mock.patch.object(owner, name, counted), mock.patch.object(time, "monotonic", lambda: monotonic() + 3600 * len(returns)):
        yield


DEFINITION = {"name": "x", "prefix": "p/", "fields": [{"field": "/n", "type": "text"}]}
CREATED = say(201, DEFINITION)
UNLISTED = say(200, {"indexes": []})
BUILDING = problem(503, "index_building", "", True)
CALLS_WITH_A_NAME = [
    lambda kv, name: kv.create_index(name, "p/", ["/n"]),
    lambda kv, name: kv.drop_index(name),
    lambda kv, name: list(kv.query(name)),
    lambda kv, name: kv.query_page(name),
]


class TestPreparedAnswers(unittest.TestCase):
    def client(self, *answers, timeout=PATIENCE):
        self.node, self.calls = Fake(self, *answers), []
        kv = ringkv.Client(self.node.address, timeout=timeout, hook=self.hook)
        self.addCleanup(kv.close)
        return kv

    @contextlib.contextmanager
    def hook(self, call):
        yield
        self.calls.append((call.op, call.outcome))

    def test_bad_arguments_are_not_sent(self):
        kv = self.client(page())
        wrong_types = [b"a", date(2027, 1, 1), timedelta(1), ["a"], {"a": 1}, uuid.UUID(int=0)]
        wrong_values = [float("nan"), float("inf"), Decimal("sNaN"), Decimal("-Infinity"), datetime(2027, 1, 1)]
        wrong_values.append(datetime.min.replace(tzinfo=zone(seconds=1)))
        for kind, values in ((TypeError, wrong_types), (ringkv.InvalidRequestError, wrong_values)):
            for value in values:
                for what, options in ((r"equal\[1\]", {"equal": ["a", value]}), ("start", {"start": value}), ("end", {"end": value})):
                    with self.subTest(what, value=value), self.assertRaisesRegex(kind, f"^{what} is "):
                        kv.query_page("x", **options)
        for no_list in ("/n", b"/n", None, {"/n"}, {"/n": "text"}):
            self.assertRaisesRegex(TypeError, "^equal is of type", kv.query_page, "x", equal=no_list)
            self.assertRaisesRegex(TypeError, "^fields is of type", kv.create_index, "x", "p/", no_list)
        for limit in (0, -1, True, 1.5, "5"):
            self.assertRaisesRegex(ringkv.InvalidRequestError, "limit is", kv.query_page, "x", limit=limit)
        self.assertRaisesRegex(TypeError, "^cursor is of type", kv.query_page, "x", cursor=b"c")
        self.assertRaisesRegex(TypeError, "^prefix is of type", kv.create_index, "x", None, ["/n"])
        self.assertRaisesRegex(TypeError, "^a field is of type", kv.create_index, "x", "p/", [("/n", "time")])
        for call in CALLS_WITH_A_NAME:
            self.assertRaisesRegex(TypeError, "index name", call, kv, None)
            for name in ("", "..", "a/query", "a?b", "a b", "a\n", "7up", "ä", "a" * 65):
                self.assertRaisesRegex(ringkv.InvalidRequestError, "index name", call, kv, name)
        for field in ("/due:tiem", "/dc:title", "/due:"):
            self.assertRaisesRegex(ringkv.InvalidRequestError, f"unknown type.*{field}:text", kv.create_index, "x", "p/", [field])
        self.assertRaisesRegex(TypeError, "^optional is of type", kv.create_index, "x", "p/", ["/n"], optional="/n")
        self.assertRaisesRegex(ringkv.InvalidRequestError, "optional has '/m'", kv.create_index, "x", "p/", ["/n"], optional=["/m"])
        self.assertRaisesRegex(ringkv.InvalidRequestError, "1 to 51 letters", kv.with_prefix("p/").create_index, "a" * 52, "q/", ["/n"])
        self.assertEqual(self.node.requests, [])

    def test_old_node_creates_an_index_without_optional(self):
        kv = self.client(problem(400, "invalid_request", "aborted", where="/fields/0/optional"), CREATED, listed())
        self.assertTrue(kv.create_index("x", "p/", ["/n"], optional=["/n"]).ready)
        self.assertEqual([json.loads(request[3])["fields"][0].get("optional") for request in self.node.requests[:2]], [True, None])

    def test_shared_index_needs_one_request(self):
        absent, found = problem(404, "index_not_found", ""), page("p/1", prefix="p/")
        kv = self.client(absent, found, found, absent, found)
        for _ in range(4):
            self.assertEqual(keys(kv.with_prefix("p/").query("x")), "1")
        own = "x." + hashlib.sha256(b"p/").hexdigest()[:12]
        self.assertEqual([request[1].split("/")[3] for request in self.node.requests], [own, "x", "x", "x", own, own])

    def test_repeated_keys_do_not_count_towards_limits(self):
        pages = page("1", "2", cursor="a"), page("1", cursor="b"), page("2", cursor="c"), page("3", cursor="d"), page("4")
        with mock.patch.object(ringkv, "_MOST_QUERY_KEYS", 3):
            self.assertEqual(keys(self.client(*pages).query("x", limit=3)), "1 2 3")
            with self.assertRaisesRegex(ringkv.InvalidRequestError, "at most 3 keys.*use query_page, list or totals"):
                list(self.client(*pages).query("x"))
            self.assertEqual(keys(self.client(page("1", "2", "3", "4")).query("x", misfits=True)), "1 2 3 4")

    def test_short_and_empty_pages(self):
        kv = self.client(page(cursor="a"), page("1", cursor="b"), page(cursor="c"), page("2", "3", cursor="d"))
        self.assertEqual(keys(kv.query("x", equal=["s"], limit=3)), "1 2 3")
        want = [{"limit": 3, "equal": ["s"]}, {"limit": 3, "cursor": "a"}, {"limit": 2, "cursor": "b"}, {"limit": 2, "cursor": "c"}]
        self.assertEqual([json.loads(request[3]) for request in self.node.requests], want)
        self.assertEqual(self.calls, [("query", "")] * 4)

    def test_next_page_comes_from_another_node(self):
        for failure in (cut, problem(503, "not_ready", "", True)):
            first, second = Fake(self, page("1", cursor="a"), failure), Fake(self, page("2"))
            with ringkv.Client(first.address, second.address, direct=True, timeout=PATIENCE) as kv:
                self.assertEqual(keys(kv.query("x")), "1 2")
            self.assertEqual(json.loads(second.requests[0][3])["cursor"], "a")

    def test_query_waits_for_a_build_until_its_timeout(self):
        self.assertEqual(keys(self.client(BUILDING, BUILDING, page("1")).query("x")), "1")
        with an_hour_passes_after(ringkv._Call, "finished"), self.assertRaises(ringkv.UnavailableError) as caught:
            self.client(BUILDING, page(), timeout=timedelta(days=1)).query_page("x", timeout=PATIENCE)
        self.assertEqual(caught.exception.code, "index_building")

    def test_query_hears_what_its_node_waited_for(self):
        def answer_after_health_checks(handler):
            self.assertTrue(checked.acquire(timeout=PATIENCE))
            problem(503, "overloaded", "", detail="the transaction 17")(handler)

        checked = threading.Semaphore(0)
        kv = self.client(answer_after_health_checks, page())
        with mock.patch.object(ringkv, "_SILENCE", 0.2), mock.patch.object(ringkv._Node, "check", lambda *_: checked.release()):
            with mock.patch.object(ringkv._Call, "pause", autospec=True) as pause:
                kv.query_page("x")
        self.assertIn("the transaction 17", str(pause.call_args.args[0].failure))
        self.assertLess(int(self.node.requests[0][2]["Ringkv-Timeout-Ms"]), 1000 * ringkv._WRITE)

    def test_query_does_not_wait_behind_writes(self):
        with mock.patch.object(ringkv._Turns, "turn", side_effect=AssertionError("the query has asked for a turn")):
            self.assertEqual(self.client(page()).query_page("x"), ([], None))

    def test_refusal_names_its_code_and_node(self):
        kv = self.client(problem(409, "upgrade_pending", "aborted"))
        for call in (*CALLS_WITH_A_NAME, lambda kv, _: kv.indexes()):
            with self.assertRaisesRegex(ringkv.InvalidRequestError, "upgrade") as caught:
                call(kv, "x")
            self.assertEqual((caught.exception.code, caught.exception.node), ("upgrade_pending", self.node.address))

    def test_create_outlasts_the_timeout_of_the_client(self):
        kv = self.client(problem(503, "unavailable", "aborted", True), cut, CREATED, listed(n1=40), listed(n1=80), listed())
        with an_hour_passes_after(ringkv, "_list_indexes"):
            self.assertEqual(kv.create_index("x", "p/", ["/n"]), ringkv.IndexStatus("x", "p/", ["/n"], 7, {}, 0))
        self.assertEqual(self.calls, [("create index", "committed")])

    def test_timeout_ends_the_wait_of_a_create(self):
        with an_hour_passes_after(ringkv, "_list_indexes"), self.assertRaisesRegex(ringkv.UnavailableError, "The build goes on") as caught:
            self.client(CREATED, listed(n1=40), listed()).create_index("x", "p/", ["/n"], timeout=PATIENCE)
        self.assertEqual((caught.exception.code, self.calls), ("index_building", [("create index", "committed")]))

    def test_close_ends_the_wait_of_a_create(self):
        def close_and_answer(handler):
            kv.close()
            listed(n1=40)(handler)

        kv = self.client(CREATED, close_and_answer, listed())
        self.assertRaisesRegex(ringkv.UnavailableError, "the client was closed", kv.create_index, "x", "p/", ["/n"])

    def test_create_notices_what_happens_to_the_index(self):
        dropped = self.client(CREATED, UNLISTED, problem(404, "index_not_found", ""))
        self.assertRaisesRegex(ringkv.IndexNotFoundError, "dropped meanwhile", dropped.create_index, "x", "p/", ["/n"])
        replaced = self.client(CREATED, listed("other/"))
        self.assertRaisesRegex(ringkv.IndexExistsError, "dropped meanwhile", replaced.create_index, "x", "p/", ["/n"])
        lagging = self.client(CREATED, UNLISTED, problem(403, "forbidden", ""), UNLISTED, page(), listed())
        self.assertTrue(lagging.create_index("x", "p/", ["/n"]).ready)

    def test_lost_answers(self):
        taken = self.client(cut, problem(409, "index_exists", "aborted"))
        self.assertRaises(ringkv.IndexExistsError, taken.create_index, "x", "p/", ["/n"])
        self.assertRaises(ringkv.OutcomeUnknownError, self.client(cut, problem(403, "forbidden", "aborted")).drop_index, "x")
        self.assertRaises(ringkv.AccessDeniedError, self.client(cut, problem(403, "forbidden", "")).query_page, "x")


class TestAsync(test_async.LoopTest):
    async def test_all_calls(self):
        kv = self.client(*testcluster.shared().addresses)
        await kv.put_many({f"async-indexed/{n:04}": json.dumps({"n": -n}) for n in range(1200)})
        self.assertTrue((await kv.create_index("async", "async-indexed/", ["/n:number"])).ready)
        self.assertIn("async", [index.name for index in await kv.indexes()])
        own = kv.with_prefix("async-indexed/")
        self.assertEqual([int(item.key) async for item in own.query("async", end=-50, limit=1100)], list(range(1199, 99, -1)))
        first, cursor = await own.query_page("async", limit=5000)
        rest, end = await own.query_page("async", cursor=cursor)
        self.assertEqual((len(first), len(rest), end), (1000, 200, None))

        pages = await asyncio.gather(*(own.query_page("async", equal=[-n]) for n in range(300)))
        self.assertEqual([int(keys(items)) for items, _ in pages], list(range(300)))

        await kv.drop_index("async")
        with self.assertRaises(ringkv.IndexNotFoundError):
            await test_async.collect(kv.query("async"))

    async def test_canceling_ends_a_wait_for_a_build(self):
        @contextlib.contextmanager
        def hook(call):
            yield
            ended.append(call.error)

        for answers, call in [
            ([CREATED, listed(n1=40)], lambda kv: kv.create_index("x", "p/", ["/n"])),
            ([BUILDING], lambda kv: kv.query_page("x")),
            ([BUILDING], lambda kv: test_async.collect(kv.query("x"))),
        ]:
            ended, node = [], Fake(self, *answers)
            task = asyncio.create_task(call(self.client(node.address, hook=hook)))
            await test_async.eventually("the call waits", lambda: len(node.requests) > 2)
            task.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await task
            await test_async.eventually("its thread has stopped", lambda: ended)
            self.assertIn("canceled", str(ended[0]))

    async def test_only_its_own_timeout_limits_a_create(self):
        kv = self.client("127.0.0.1:1")
        with mock.patch.object(ringkv.Client, "create_index") as blocking:
            await kv.create_index("x", "p/", ["/n"])
        blocking.assert_called_once_with("x", "p/", ["/n"], optional=(), all_keys=False, timeout=None)

    async def test_iterator_reads_no_page_ahead(self):
        node = Fake(self, page("1", cursor="a"))
        items = self.client(node.address).query("x")
        self.assertEqual((await items.__anext__()).key, "1")
        await items.aclose()
        self.assertEqual(len(node.requests), 1)


if __name__ == "__main__":
    unittest.main()
