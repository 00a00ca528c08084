"""Tests of update_all in both clients, and of the rests of bulk work."""

# mypy: ignore-errors

import asyncio
import contextlib
import itertools
import json
import threading
import unittest
from datetime import datetime, timezone
from decimal import Decimal
from unittest import mock

import ringkv
import testcluster
from ringkv import Between, InvalidRequestError, UpdateAllStatus
from testcluster import PATIENCE, eventually, in_threads


def bump(item):
    return {"runs": item.json().get("runs", 0) + 1}


@contextlib.contextmanager
def exchanges(other_clients, after=lambda request: None):
    """Replaces what the nodes say about other clients. It yields the node, the request and the headers of each exchange."""
    exchange, sent = ringkv._exchange, []

    def recorded(connection, node, request, headers, deadline):
        answer = exchange(connection, node, request, headers, deadline)
        answer.headers.pop("ringkv-other-clients", None)
        if other_clients:
            answer.headers["ringkv-other-clients"] = "true"
        if request.target != "/v1/cluster":
            sent.append((node, request, headers))
            after(request)
        return answer

    with mock.patch.object(ringkv, "_exchange", recorded):
        yield sent


class Records:
    """Gives each test a client with a prefix of its own."""

    def setUp(self):
        self.kv = self.connect(ringkv.Client)
        self.addCleanup(self.kv.close)

    def connect(self, kind):
        return kind(*testcluster.shared().addresses, timeout=PATIENCE).with_prefix(self.id() + "/")

    def fill(self, count):
        self.kv.put_many({f"r/{n:04}": '{"n":%d,"writes":0}' % n for n in range(count)})

    def update(self, fn=bump, **options):
        return self.kv.update_all("r/", fn, **{"progress_key": "progress", **options})

    def assert_changed_once(self, count):
        self.assertEqual([item.json().get("runs") for item in self.kv.list("r/")], [1] * count)


class TestContinuing(Records, unittest.TestCase):
    def test_own_misfits_do_not_stop_a_long_page(self):
        self.fill(500)
        self.kv.put("r/0200x", "text")
        commits = itertools.count(1)

        def lose_a_response(request):
            if request.target == "/v1/txn" and next(commits) == 2:
                raise ringkv.OutcomeUnknownError("lost")

        with exchanges(False, lose_a_response), self.assertWarns(ringkv.MisfitWarning) as warned:
            status = self.update(lambda item: {"n": "none"}, where=[Between("/n", 0)], on_misfits="report")
        self.assertEqual((status.changed, warned.warning.count, warned.warning.key), (500, 1, "r/0200x"))

    def test_entries_of_journals_stay(self):
        self.kv.put("r/1234567824702058497", "{}")
        self.kv.txn().append("r/{j}", "{}").commit()
        self.assertEqual(self.update().changed, 1)
        self.assertEqual(self.kv.get("r/1234567824702058497").json(), {"runs": 1})

    def test_after_the_longest_key(self):
        self.fill(99)
        self.kv.put_many({"r/".ljust(1024 - len(self.id() + "/"), "k"): "{}", "r/z": "text"})
        self.assertRaises(ringkv.MisfitsError, self.update)
        self.kv.put("r/z", "{}")
        self.update()
        self.assert_changed_once(101)


class TestFormat(unittest.TestCase):
    """The Go SDK has computed these values."""

    def test_hash_of_a_change(self):
        want = "c8fb29d3e59643fe4bcb8099155fd713e7daf4a8a77cb08217290db011235c6a"
        self.assertEqual(ringkv._identify_change("é/".encode(), "[]", b"rename"), want)

    def test_places(self):
        keys = b"r/1", b"r/{7}/a", b"r/\xff" + 40 * b"x"
        self.assertEqual([ringkv._commit_place(b"shop/", key)[0] for key in keys], [1239, 3109, 15632])

    def test_progress(self):
        text = b'{"update_all":"c","after_b64":"ci//","until_b64":"ci85","last_b64":"ci81","passed":3,"changed":2,"complete":false}'
        progress = ringkv._UpdateProgress("c", b"r/\xff", b"r/9", b"r/5", 3, 2)
        self.assertEqual((progress.encode(), ringkv._decode_progress(text)), (text, progress))


class TestUpdateAll(Records, unittest.TestCase):
    def test_a_change_happens_once(self):
        self.fill(250)
        reports = []
        self.assertEqual(self.update(dry_run=True), UpdateAllStatus(250, 0, False))
        self.assertFalse(self.kv.exists("progress"))
        self.assertEqual(self.update(on_progress=reports.append), UpdateAllStatus(250, 0, False))
        self.assertEqual((reports[0].left, reports[0].time_left > 0, reports[-1]), (150, True, UpdateAllStatus(250, 0, False, 0, 0)))
        self.assertEqual(self.update(), UpdateAllStatus(0, 250, True))
        self.assert_changed_once(250)

    def test_two_runners_beside_writers(self):
        self.fill(400)
        done, written = threading.Event(), []

        def write(step):
            for n in itertools.takewhile(lambda _: not done.is_set(), itertools.count(0, step)):
                written.append(self.kv.add(f"r/{n % 400:04}", field="/writes"))

        def run():
            try:
                self.update(lambda item: {**item.json(), **bump(item)})
            finally:
                done.set()

        in_threads(run, run, lambda: write(7), lambda: write(13))
        self.assert_changed_once(400)
        self.assertEqual(sum(item.json()["writes"] for item in self.kv.list("r/")), len(written))

    def test_resume_in_the_middle_of_a_long_page(self):
        self.fill(800)
        commits = itertools.count(1)

        def interrupt(request):
            if request.write and next(commits) == 5:
                raise KeyboardInterrupt()

        with exchanges(False, interrupt):
            self.assertRaises(KeyboardInterrupt, self.update)
        self.assertIn("until_b64", self.kv.get("progress").json())
        self.assertEqual(self.update(), UpdateAllStatus(300, 500, False))
        self.assert_changed_once(800)

    def test_a_lost_response_changes_nothing_twice(self):
        self.fill(350)

        def lose(request):
            if request.write:
                raise ConnectionResetError()

        with exchanges(False, lose):
            self.assertEqual(self.update().changed, 350)
        self.assert_changed_once(350)

    def test_exceptions_of_the_function_pass(self):
        self.fill(150)
        for error in (ringkv.UnavailableError(), ringkv.ConditionFailedError(), ringkv.ConflictError(), StopIteration()):

            def fail(item):
                if item.key == "r/0120":
                    raise error
                return bump(item)

            with self.subTest(error), self.assertRaises(type(error)) as caught:
                self.update(fail)
            self.assertIs(caught.exception, error)
        self.assertEqual(self.update(), UpdateAllStatus(50, 100, False))
        self.assert_changed_once(150)

    def test_refusals(self):
        async def coroutine(item):
            pass

        self.fill(1)
        self.assertRaisesRegex(InvalidRequestError, "prefix is empty", self.kv.update_all, "", bump, progress_key="p")
        self.assertRaisesRegex(InvalidRequestError, "progress_key is empty", self.update, progress_key="")
        self.assertRaisesRegex(InvalidRequestError, "within the prefix", self.update, progress_key="r/p")
        self.assertRaisesRegex(TypeError, "async def", self.update, coroutine)
        self.assertRaisesRegex(TypeError, "r/0000.*return a dict", self.update, lambda item: "{}")
        self.assertRaisesRegex(InvalidRequestError, "r/0000", self.update, lambda item: {"n": float("nan")})
        self.assertRaisesRegex(ringkv.Error, "r/0000", self.update, lambda item: {"n": "x" * 9_000_000})
        self.update(change="one")
        self.assertRaisesRegex(InvalidRequestError, "another change", self.update, change="two")
        self.assertRaisesRegex(InvalidRequestError, "another change", self.update, change="one", where=[Between("/n", 0)])
        for other in ("", "7", "{}", b"\xff"):
            self.kv.put("data", other)
            self.assertRaisesRegex(InvalidRequestError, "other data", self.update, progress_key="data")

    def test_a_deleted_progress_key_ends_it(self):
        self.fill(150)
        self.assertRaisesRegex(InvalidRequestError, "was deleted", self.update, on_progress=lambda _: self.kv.delete("progress"))

    def test_close_ends_it(self):
        self.fill(150)
        self.assertRaisesRegex(ringkv.UnavailableError, "closed", self.update, on_progress=lambda _: self.kv.close())
        self.assertEqual(self.update().earlier, 100)

    def test_a_transaction_that_is_too_large_is_halved(self):
        self.fill(40)
        self.update(lambda item: {**bump(item), "text": "x" * 250_000})
        self.assert_changed_once(40)

    def test_a_hot_record_is_reserved(self):
        self.fill(1)
        with exchanges(True) as sent:

            def lose_unless_reserved(item):
                if not any("/reservations" in request.target for _, request, _ in sent):
                    self.kv.add(item.key, field="/writes")
                return bump(item)

            self.update(lose_unless_reserved)
        self.assertIn("Ringkv-Reservation", sent[-1][2])
        self.assert_changed_once(1)

    def test_misfits_and_protected_keys(self):
        self.fill(3)
        self.kv.put_many({"r/text": "[1]", "r/word": '{"n":"seven"}'})
        with self.assertRaises(ringkv.MisfitsError) as caught:
            self.update()
        self.assertEqual(caught.exception.key, "r/text")
        self.kv.delete("r/text")
        self.assertRaises(ringkv.MisfitsError, self.update, where=[Between("/n", 1)])
        with self.assertWarns(ringkv.MisfitWarning) as warned:
            self.assertEqual(self.update(where=[Between("/n", 1)], on_misfits="report").changed, 2)
        self.assertEqual((warned.warning.key, warned.filename), ("r/word", __file__))
        self.kv.append("r/{journal}", "no object")
        self.kv.put("r/text", "no object")
        with self.assertWarns(ringkv.MisfitWarning) as warned:
            self.assertEqual(self.update(on_misfits="report", progress_key="second").changed, 4)
        self.assertEqual(warned.warning.count, 1)

    def test_copied_numbers_keep_their_digits(self):
        numbers = "[0.12345678901234567890123,19.90,1e400,123456789012345678901234567890,0.5]"
        self.kv.put(b"r/\xff", '{"weight":%s}' % numbers)
        at = datetime(2027, 1, 1, tzinfo=timezone.utc)

        def rename(item):
            weight = item.json()["weight"]
            return {"weight": None, "grams": weight, "twice": str(2 * Decimal(str(weight[1]))), "é": {1: at}}

        self.update(rename)
        want = '{"grams":%s,"twice":"39.80","é":{"1":"2027-01-01T00:00:00+00:00"}}' % numbers
        self.assertEqual(json.loads(self.kv.get(b"r/\xff").value, parse_float=str), json.loads(want, parse_float=str))


class TestRests(Records, unittest.TestCase):
    def test_bulk_work_rests_only_for_other_clients(self):
        seconds = ringkv._Rester.seconds
        for shared in (False, True):
            self.fill(1100)
            calls = {"update": lambda: self.update(progress_key=f"p{shared}"), "delete": lambda: self.kv.delete_prefix("r/")}
            for name, call in calls.items():
                rests = []

                def noted(rester):
                    rests.append(seconds(rester))
                    return 0.0

                # With this factor, no rest is over before the client asks for it.
                with self.subTest(name, shared=shared), mock.patch.multiple(ringkv, _REST_FACTOR=10_000, _LONGEST_REST=PATIENCE):
                    with mock.patch.object(ringkv._Rester, "seconds", noted), exchanges(shared) as sent:
                        call()
                    self.assertEqual(any(rests), shared)
                    self.assertEqual({headers.get("Priority") for _, _, headers in sent}, {"u=7"})

    def test_it_notices_a_client_of_any_node(self):
        self.fill(1)
        for address in testcluster.shared().addresses:
            with ringkv.Client(address, direct=True) as service, self.connect(ringkv.Client) as job:

                def noticed():
                    service.get("k")
                    job.update_all("r/", bump, progress_key="progress", dry_run=True)
                    return job._cluster.known[address].other_clients_at > 0

                eventually(f"the job has noticed the client of {address}", noticed)


class TestAsyncUpdateAll(Records, unittest.IsolatedAsyncioTestCase):
    async def test_cancel_and_resume(self):
        self.fill(250)
        reached, reports = asyncio.Event(), []

        async def hang(item):
            if item.key == "r/0120":
                reached.set()
                await asyncio.Event().wait()
            return bump(item)

        async def report(status):
            reports.append(status.left)

        async with self.connect(ringkv.AsyncClient) as kv:
            task = asyncio.create_task(kv.update_all("r/", hang, progress_key="progress"))
            await reached.wait()
            task.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await task
            self.assertEqual(await kv.update_all("r/", bump, progress_key="progress", on_progress=report), UpdateAllStatus(150, 100, False))
        self.assertEqual(reports, [50, 0])
        self.assert_changed_once(250)


if __name__ == "__main__":
    unittest.main()
