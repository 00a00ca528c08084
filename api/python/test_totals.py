"""Tests of totals, filters and misfits in both clients, against real nodes and against small servers with prepared answers."""

# mypy: ignore-errors

import contextlib
import json
import threading
import time
import unittest
import warnings
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal, localcontext
from unittest import mock

import ringkv
import test_async
import testcluster
from ringkv import Absent, Between, Exists, FieldTotal, In, TotalsGroup
from test_failures import Fake, cut, problem, say
from test_indexes import BUILDING, keys, page
from testcluster import PATIENCE

MARCH = datetime(2027, 3, 1, tzinfo=timezone.utc)
SHIPMENTS = {
    "ship/1": '{"carrier":"dhl","state":"delivered","price":"120.00","kg":2,"at":"2027-03-01T01:00:00+01:00","express":true}',
    "ship/2": '{"carrier":"dhl","state":"delivered","price":"-19.90","kg":0.1,"at":"2027-03-02T00:00:00.123456789Z"}',
    "ship/3": '{"carrier":"ups","state":"returned","price":123456789012345678901234567890.5,"kg":0.2,"at":"2027-04-01T00:00:00Z"}',
    "ship/4": '{"carrier":"ups","state":"new","express":null}',
    "ship/5": '{"state":"delivered","price":0.1,"express":false}',
}
BILLS = {f"bill/{n}": json.dumps({"total": "unknown" if n in (1, 4, 5) else n}) for n in range(8)}
ANY_TOTAL = [Between("/total", 0)]


def setUpModule():
    with ringkv.Client(*testcluster.shared().addresses, timeout=PATIENCE) as kv:
        kv.put("totaled/", "the key that is the prefix alone has no name in the client")
        own = kv.with_prefix("totaled/")
        own.put_many({**SHIPMENTS, **BILLS})
        own.create_index("shipments", "ship/", ["/state", "/at:time"])
        own.create_index("bills", "bill/", ["/total:number"])


@contextlib.contextmanager
def misfit_warnings():
    """Collects the count, the key and the file of each MisfitWarning."""
    found = []
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", ringkv.MisfitWarning)
        yield found
    found.extend((w.message.count, w.message.key, w.filename) for w in caught if w.category is ringkv.MisfitWarning)


class TestNodes(unittest.TestCase):
    def setUp(self):
        self.kv = ringkv.Client(*testcluster.shared().addresses, timeout=PATIENCE).with_prefix("totaled/")
        self.addCleanup(self.kv.close)

    def test_groups_are_exact(self):
        with localcontext() as context:
            context.prec = 3
            groups = self.kv.totals("ship/", group_by=["/carrier"], of=["/price:decimal", "/kg"])
        large = Decimal("123456789012345678901234567890.5")
        tenth, fifth = Decimal("0.1"), Decimal("0.2")
        self.assertEqual(groups, [
            TotalsGroup((None,), 1, (FieldTotal(1, tenth, tenth, tenth), FieldTotal(0, None, None, None))),
            TotalsGroup(("dhl",), 2, (FieldTotal(2, Decimal("100.1"), Decimal("-19.9"), 120), FieldTotal(2, Decimal("2.1"), tenth, 2))),
            TotalsGroup(("ups",), 2, (FieldTotal(1, large, large, large), FieldTotal(1, fifth, fifth, fifth))),
        ])
        self.assertEqual([type(n) for n in (groups[1].count, groups[1].of[0].count, groups[1].of[0].max)], [int, int, Decimal])

    def test_times_and_booleans(self):
        later = MARCH + timedelta(days=1, microseconds=123456)
        groups = self.kv.totals("ship/", end="ship/3", group_by=["/express:boolean", "/at:time"])
        self.assertEqual([group.by for group in groups], [(None, later), (True, MARCH)])
        self.assertEqual(self.kv.totals("ship/", end="ship/3", of=["/at:time"])[0].of, (FieldTotal(2, None, MARCH, later),))

    def test_selections(self):
        for options, want in [
            ({}, 13),
            ({"prefix": "nothing/"}, 0),
            ({"prefix": b"\xff"}, 0),
            ({"start": "bill/7", "end": b"ship/3"}, 3),
            ({"index": "shipments"}, 5),
            ({"index": "shipments", "equal": ["delivered"], "start": MARCH + timedelta(hours=1)}, 1),
            ({"index": "shipments", "equal": ["delivered", MARCH]}, 1),
        ]:
            with self.subTest(**options):
                self.assertEqual(self.kv.totals(**options), [TotalsGroup((), want, ())])
        self.assertEqual((self.kv.count(), self.kv.count("ship/")), (13, 5))
        self.assertRaisesRegex(ringkv.InvalidRequestError, "is a datetime, so field 1", self.kv.totals, index="shipments", start=MARCH)
        self.assertRaisesRegex(ringkv.IndexNotFoundError, "no index nothing;", self.kv.totals, index="nothing")

    def test_total_stays_within_the_prefix_of_the_client(self):
        with ringkv.Client(*testcluster.shared().addresses, timeout=PATIENCE) as whole:
            stored = next(index.name for index in whole.indexes() if index.prefix == "totaled/ship/")
        self.assertRaisesRegex(ringkv.InvalidRequestError, "beyond the client's prefix", self.kv.with_prefix("bill/").totals, index=stored)

    def test_all_calls_filter_alike(self):
        for where, want in [
            ([In("/state", "returned", "new")], "34"),
            ([In("/carrier", None, "ups")], "345"),
            ([In("/kg", 0.1, 2)], "12"),
            ([In("/price", Decimal("-19.9"), 120)], "12"),
            ([In("/express", False)], "5"),
            ([In("/at:time", None)], "45"),
            ([Between("/price:decimal", end=1)], "25"),
            ([Between("/at", MARCH, MARCH + timedelta(days=31))], "12"),
            ([Exists("/express")], "145"),
            ([Absent("/express"), In("/carrier", "dhl")], "2"),
        ]:
            want = [f"ship/{n}" for n in want]
            with self.subTest(where), mock.patch.object(ringkv, "_PAGE", 1), mock.patch.object(ringkv, "_LARGEST_PAGE", 1):
                self.assertEqual([item.key for item in self.kv.list("ship/", where=where)], want)
                self.assertEqual([item.key for item in self.kv.list("ship/", where=where, reverse=True, keys_only=True)], want[::-1])
                self.assertEqual([item.key for item in self.kv.list("ship/", where=where, snapshot=True)], want)
                self.assertEqual(sorted(item.key for item in self.kv.query("shipments", where=where)), want)
                self.assertEqual(self.kv.totals("ship/", where=where)[0].count, len(want))
                self.assertEqual(self.kv.totals(index="shipments", where=where)[0].count, len(want))

    def test_refusals_name_their_cause(self):
        _, cursor = self.kv.query_page("shipments", where=[Exists("/kg")], limit=1)
        for text, call in [
            ("/kg, whose type is number", lambda: self.kv.totals(where=[In("/kg:number", "2")])),
            ("delimiter", lambda: list(self.kv.list(delimiter="/", where=[Exists("/kg")]))),
            ("cursor", lambda: self.kv.query_page("shipments", cursor=cursor)),
        ]:
            with self.subTest(text), self.assertRaisesRegex(ringkv.InvalidRequestError, text):
                call()

    def test_misfits_fail(self):
        for call in (
            lambda: self.kv.totals("bill/", of=["/total"]),
            lambda: self.kv.totals(index="bills", start=0),
            lambda: list(self.kv.list("bill/", where=ANY_TOTAL, on_misfits="fail")),
            lambda: self.kv.query_page("bills", start=0, on_misfits="fail"),
        ):
            with self.assertRaisesRegex(ringkv.MisfitsError, "3 records, such as 'bill/[145]', might match") as caught:
                call()
            self.assertEqual((caught.exception.count, caught.exception.code), (3, "misfits"))
            self.assertIn(caught.exception.key, ("bill/1", "bill/4", "bill/5"))

    def test_misfits_are_reported(self):
        for name, call in {
            "totals": lambda: self.kv.totals("bill/", of=["/total"], on_misfits="report")[0].count,
            "list": lambda: len(list(self.kv.list("bill/", where=ANY_TOTAL))),
            "snapshot": lambda: len(list(self.kv.list("bill/", where=ANY_TOTAL, snapshot=True))),
            "query": lambda: len(list(self.kv.query("bills", start=0))),
            "query_page": lambda: len(self.kv.query_page("bills", start=0, limit=2)[0]) + 4,
        }.items():
            with self.subTest(name), mock.patch.object(ringkv, "_PAGE", 1), mock.patch.object(ringkv, "_LARGEST_PAGE", 1):
                with misfit_warnings() as found:
                    self.assertEqual(call(), 5)
                count, key, file = found[-1]
                self.assertEqual((count, file), (3, __file__))
                self.assertIn(key, ("bill/1", "bill/4", "bill/5"))

    def test_misfits_fail_a_snapshot_stream(self):
        with ringkv.Client(*testcluster.shared().addresses, timeout=PATIENCE).with_prefix("streamed/") as kv:
            kv.put_many({**{f"{n:04}": '{"total":1}' for n in range(8100)}, "last": "no JSON"})  # more than the node sends at once
            with self.assertRaises(ringkv.MisfitsError) as caught:
                list(kv.list(where=ANY_TOTAL, snapshot=True, on_misfits="fail", keys_only=True))
        self.assertEqual((caught.exception.count, caught.exception.key, caught.exception.code), (1, "last", "misfits"))

    def test_snapshot_stream_ends_at_the_limit(self):
        with misfit_warnings() as found:  # The misfit bill/1 leaves the first page short.
            listed = list(self.kv.list("bill/", where=ANY_TOTAL, snapshot=True, limit=3))
        self.assertEqual((keys(listed), found), ("bill/0 bill/2 bill/3", [(1, "bill/1", __file__)]))

    def test_key_that_is_the_prefix_alone_is_no_misfit(self):
        self.assertEqual(keys(list(self.kv.list(where=[In("/state", "new")], on_misfits="fail"))), "ship/4")

    def test_misfits_beyond_the_prefix_of_the_client_are_not_counted(self):
        with ringkv.Client(*testcluster.shared().addresses, timeout=PATIENCE) as whole:
            stored = next(index.name for index in whole.indexes() if index.prefix == "totaled/bill/")
        with self.assertRaisesRegex(ringkv.InvalidRequestError, "beyond the client's prefix"):
            self.kv.with_prefix("ship/").totals(index=stored, of=["/total"])

    def test_listing_in_a_transaction_takes_no_filter(self):
        self.assertRaisesRegex(TypeError, "where", self.kv.txn().list, "{a}", where=ANY_TOTAL)
        self.assertRaisesRegex(TypeError, "where", self.kv.run_transaction, lambda tx: tx.list("{a}", where=ANY_TOTAL))


def counted(count):
    return say(200, {"groups": [{"by": [], "count": count, "of": []}], "prefix": ""})


def with_misfits(count, key, cursor=""):
    return say(200, {"items": [{"key": "k" + key, "version": 1}], "next_cursor": cursor, "misfits": {"count": count, "key": key}})


UNAVAILABLE = problem(503, "unavailable", "", True, detail="scanned 7 records")


class TestPreparedAnswers(unittest.TestCase):
    def client(self, *answers, timeout=PATIENCE):
        self.node = Fake(self, *answers)
        kv = ringkv.Client(self.node.address, timeout=timeout)
        self.addCleanup(kv.close)
        return kv

    def paths(self):
        return [request[1].partition("?")[0] for request in self.node.requests]

    def after(self, seconds, answer):
        """Answers when the clock has advanced. The node passes its health checks, and answers only after one of them."""
        monotonic, skipped, checked = time.monotonic, [], threading.Semaphore(0)
        for patch in (
            mock.patch.object(time, "monotonic", lambda: monotonic() + sum(skipped)),
            mock.patch.object(ringkv, "_SILENCE", 0.2),
            mock.patch.object(ringkv._Node, "check", lambda *_: skipped and checked.release()),
        ):
            patch.start()
            self.addCleanup(patch.stop)

        def late(handler):
            skipped.append(seconds)
            self.assertTrue(checked.acquire(timeout=PATIENCE))
            answer(handler)

        return late

    def test_bad_arguments_are_not_sent(self):
        kv, invalid = self.client(counted(0)), ringkv.InvalidRequestError
        for kind, text, call in [
            (TypeError, r"write In\('/a', \*values\)", lambda: In("/a")),
            (TypeError, r"write In\('/a', \*values\)", lambda: In("/a", ["x", "y"])),
            (TypeError, "a value of '/a' is of type date", lambda: In("/a", date(2027, 1, 1))),
            (invalid, "types number and text", lambda: In("/a", 1, "1")),
            (invalid, "give the field the type time", lambda: In("/a:text", MARCH)),
            (invalid, "without a time zone", lambda: Between("/a", datetime(2027, 1, 1))),
            (invalid, "has no bound", lambda: Between("/a")),
            (invalid, "end is None", lambda: Between("/a", 1, None)),
            (invalid, "unknown type 'tiem'", lambda: Exists("/a:tiem")),
            (invalid, "unknown type 'float'", lambda: kv.totals(of=["/a:float"])),
            (TypeError, "^where is of type In", lambda: kv.totals(where=In("/a", 1))),
            (TypeError, "^where is of type NoneType", lambda: list(kv.list(where=None))),
            (TypeError, r"^where\[0\] is of type dict", lambda: kv.query_page("x", where=[{"field": "/a"}])),
            (TypeError, "^group_by is of type str", lambda: kv.totals(group_by="/a")),
            (TypeError, "^of is of type str", lambda: kv.totals(of="/a")),
            (TypeError, "^the index name is of type NoneType", lambda: kv.totals(index=None)),
            (TypeError, "^start is of type datetime: pass a whole key", lambda: kv.totals("p/", start=MARCH)),
            (invalid, "^end is None", lambda: kv.totals("p/", end=None)),
            (invalid, "equal needs an index", lambda: kv.totals("p/", equal=["a"])),
            (invalid, "either prefix or index", lambda: kv.totals("p/", index="x")),
            (invalid, "^on_misfits is 'ignore'", lambda: kv.totals(on_misfits="ignore")),
        ]:
            with self.subTest(text):
                self.assertRaisesRegex(kind, text, call)
        self.assertEqual(self.node.requests, [])

    def test_total_gets_a_minute_in_one_attempt(self):
        kv = self.client(self.after(31, counted(7)), timeout=5)
        self.assertEqual((kv.totals()[0].count, self.paths()), (7, ["/v1/totals"]))

    def test_node_hears_how_much_time_it_has(self):
        kv = self.client(counted(7), timeout=5)
        with mock.patch.object(time, "monotonic", return_value=1000.0):
            for timeout in (None, 3600, 10):
                kv.totals(timeout=timeout)
        self.assertEqual([request[2]["Ringkv-Timeout-Ms"] for request in self.node.requests], ["60000", "60000", "8000"])

    def test_total_is_retried_after_faults_and_builds(self):
        self.assertEqual(self.client(BUILDING, cut, UNAVAILABLE, counted(7)).totals(index="x")[0].count, 7)

    def test_total_that_outlasts_its_minute_is_not_repeated(self):
        kv = self.client(self.after(55, UNAVAILABLE), counted(7))
        self.assertRaisesRegex(ringkv.UnavailableError, "scanned 7 records", kv.totals, timeout=3600)

    def test_count_lists_if_a_total_is_not_possible(self):
        self.assertEqual((self.client(counted(7)).count("p/"), self.paths()), (7, ["/v1/totals"]))
        refusals = [(409, "upgrade_pending"), (404, "no_route"), (405, "method_not_allowed"), (403, "forbidden")]
        for refusal in [*(problem(*refusal, "") for refusal in refusals), self.after(55, UNAVAILABLE)]:
            self.assertEqual((self.client(refusal, page("1", "2")).count(), self.paths()), (2, ["/v1/totals", "/v1/kv"]))

    def test_count_lists_if_a_total_has_no_turn(self):
        kv = self.client(self.after(55, problem(503, "overloaded", "", True)), page("1", "2"))
        self.assertEqual((kv.count(), self.paths()), (2, ["/v1/totals", "/v1/kv"]))

    def test_old_node_is_named(self):
        for refusal, call in [
            (problem(404, "no_route", ""), lambda kv: kv.totals()),
            (problem(405, "method_not_allowed", ""), lambda kv: list(kv.list(where=ANY_TOTAL))),
            (problem(400, "invalid_request", "", where="/where"), lambda kv: kv.query_page("x", where=ANY_TOTAL)),
        ]:
            self.assertRaisesRegex(ringkv.InvalidRequestError, "too old for totals and filters: upgrade", call, self.client(refusal))

    def test_time_beyond_datetime_stays_text(self):
        times = ["0000-12-31T23:00:00Z", "0001-01-01T00:00:00Z", "10000-01-01T04:00:00Z"]
        kv = self.client(say(200, {"groups": [{"by": times, "count": 1, "of": []}]}))
        self.assertEqual(kv.totals(group_by=["/a:time"] * 3)[0].by, (times[0], datetime.min.replace(tzinfo=timezone.utc), times[2]))

    def test_warning_comes_at_once_and_with_the_sum(self):
        pages = page("0", cursor="a"), with_misfits(2, "a", "b"), with_misfits(900, "b", "c"), with_misfits(900, "c")
        for call in (lambda kv: kv.query("x"), lambda kv: kv.list(where=ANY_TOTAL)):
            with misfit_warnings() as found:
                self.assertEqual(keys(list(call(self.client(*pages)))), "0 ka kb kc")
                next(call(self.client(*pages[2:])))
            self.assertEqual(found, [(2, "a", __file__), (1000, "a", __file__), (900, "b", __file__)])


class TestAsync(test_async.LoopTest):
    async def test_all_calls(self):
        kv = self.client(*testcluster.shared().addresses).with_prefix("totaled/")
        with misfit_warnings() as found:
            [group] = await kv.totals("bill/", of=["/total"], on_misfits="report")
            listed = [item async for item in kv.list("bill/", where=ANY_TOTAL)]
            queried = [item async for item in kv.query("bills", where=ANY_TOTAL)]
            paged, _ = await kv.query_page("bills", start=0)
        self.assertEqual((group.of[0].sum, keys(listed), queried, paged), (18, "bill/0 bill/2 bill/3 bill/6 bill/7", listed, listed))
        self.assertEqual([(count, file) for count, _, file in found], [(3, __file__)] * 4)
        with self.assertRaises(ringkv.MisfitsError):
            await kv.totals(index="bills", of=["/total"])

    async def test_timeout_of_the_client_does_not_shorten_a_total(self):
        kv = ringkv.AsyncClient(Fake(self, counted(7)).address, timeout=0)
        self.addAsyncCleanup(kv.close)
        self.assertEqual((await kv.totals())[0].count, 7)


if __name__ == "__main__":
    unittest.main()
