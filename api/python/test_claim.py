"""Tests of claim and put_json in both clients."""

# mypy: ignore-errors

import asyncio
import contextlib
import threading
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock

import ringkv
import testcluster
from testcluster import PATIENCE, eventually, in_threads

PAST = datetime(2020, 1, 1, tzinfo=timezone.utc)


class Jobs:
    """Gives each test a prefix with an index of jobs."""

    def setUp(self):
        self.kv = self.connect(ringkv.Client)
        self.addCleanup(self.kv.close)
        self.kv.create_index("jobs", "job/", ["/state", "/due:time"])
        self.addCleanup(self.kv.drop_index, "jobs")

    def connect(self, kind):
        return kind(*testcluster.shared().addresses, timeout=PATIENCE).with_prefix(self.id() + "/")

    def add_jobs(self, count):
        txn = self.kv.txn()
        for n in range(count):
            txn.put_json(f"job/{n}", {"state": "ready", "due": PAST, "n": n})
        txn.commit()


class TestClaim(Jobs, unittest.TestCase):
    def test_put_json(self):
        written = self.kv.put_json("doc", {"at": PAST, "é": [1]}, if_absent=True, ttl=3600)
        item = self.kv.get("doc")
        self.assertEqual((item.text, item.content_type), ('{"at":"2020-01-01T00:00:00+00:00","é":[1]}', "application/json"))
        self.assertEqual((item.version, item.ttl > 0), (written.version, True))
        self.assertRaises(ringkv.ConditionFailedError, self.kv.put_json, "doc", {}, if_absent=True)

    def test_threads_claim_no_version_twice_and_end_with_the_client(self):
        self.add_jobs(60)
        self.kv.put_json("job/later", {"state": "ready", "due": datetime.now(timezone.utc) + timedelta(days=1)})
        self.kv.put_json("job/other", {"state": "held", "due": PAST})
        claimed = []

        def dispatch(jobs):
            for job in jobs:
                self.kv.delete(job.key, if_version=job.version)
                claimed.append(job.json()["n"])
                if len(claimed) >= 60:
                    self.kv.close()

        loops = [self.kv.claim("jobs", equal=["ready"], lease=3600) for _ in range(4)]
        in_threads(*(lambda jobs=jobs: dispatch(jobs) for jobs in loops))
        self.assertEqual(sorted(claimed), list(range(60)))

    def test_nothing_is_claimed_ahead(self):
        self.add_jobs(5)
        for job in self.kv.claim("jobs", equal=["ready"], lease=timedelta(hours=1)):
            break
        stored = self.kv.get(job.key)
        self.assertEqual((job.value, job.version), (stored.value, stored.version))
        self.assertEqual(len(list(self.kv.query("jobs", equal=["ready"], end=datetime.now(timezone.utc)))), 4)

    def test_a_lease_expires(self):
        self.add_jobs(1)
        jobs = self.kv.claim("jobs", equal=["ready"], lease=0.2)
        first, second = next(jobs), next(jobs)
        self.assertGreaterEqual(datetime.now(timezone.utc), datetime.fromisoformat(first.json()["due"].replace("Z", "+00:00")))
        self.assertRaises(ringkv.ConditionFailedError, self.kv.delete, first.key, if_version=first.version)
        self.kv.delete(second.key, if_version=second.version)

    def test_nested_time(self):
        self.kv.create_index("nested", "n/", ["/a~1b/at:time"])
        self.addCleanup(self.kv.drop_index, "nested")
        self.kv.put_json("n/1", {"a/b": {"at": PAST, "kept": 1}})
        inner = next(self.kv.claim("nested")).json()["a/b"]
        self.assertEqual((inner["kept"], inner["at"] > "2021"), (1, True))

    def test_it_follows_an_index_that_is_created_again(self):
        self.kv.put_json("job/1", {"state": "ready", "due": PAST, "next": PAST})
        jobs = self.kv.claim("jobs", equal=["ready"], lease=3600)
        first = next(jobs).json()
        self.kv.drop_index("jobs")
        self.kv.create_index("jobs", "job/", ["/state", "/next:time"])
        second = next(jobs).json()
        self.assertEqual(second["due"], first["due"])
        self.assertGreater(second["next"], first["next"])

    def test_a_time_in_a_list_is_refused(self):
        self.kv.create_index("listed", "l/", ["/at/0:time"])
        self.addCleanup(self.kv.drop_index, "listed")
        self.kv.put_json("l/1", {"at": [PAST]})
        self.assertRaises(ringkv.ConditionFailedError, next, self.kv.claim("listed"))

    def test_refusals(self):
        self.assertRaisesRegex(ringkv.InvalidRequestError, "lease is 0", self.kv.claim, "jobs", lease=0)
        self.assertRaises(TypeError, self.kv.claim, "jobs", equal="ready")
        self.assertRaises(ringkv.IndexNotFoundError, next, self.kv.claim("absent"))
        self.assertRaisesRegex(ringkv.InvalidRequestError, "type time", next, self.kv.claim("jobs"))

    def test_it_outlasts_an_outage(self):
        self.add_jobs(1)
        errors = [ringkv.UnavailableError(), ringkv.OutcomeUnknownError()]
        send = ringkv.Client._send

        def failing(*args):
            if errors:
                raise errors.pop()
            return send(*args)

        with mock.patch.object(ringkv.Client, "_send", failing):
            self.assertEqual(next(self.kv.claim("jobs", equal=["ready"])).key, "job/0")

    def test_close_ends_the_retries_of_an_outage(self):
        tried = threading.Event()

        def broken(*args):
            tried.set()
            raise ConnectionResetError()

        jobs = self.kv.claim("jobs", equal=["ready"])
        with mock.patch.object(ringkv, "_exchange", broken):
            loop = threading.Thread(target=list, args=(jobs,))
            loop.start()
            eventually("a request has failed", tried.is_set)
            self.kv.close()
            loop.join(PATIENCE / 2)
            self.assertFalse(loop.is_alive())


class TestAsyncClaim(Jobs, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.akv = self.connect(ringkv.AsyncClient)
        self.addAsyncCleanup(self.akv.close)

    async def test_tasks_claim_no_version_twice_and_end_with_the_client(self):
        self.add_jobs(40)
        claimed = []

        async def dispatch():
            async for job in self.akv.claim("jobs", equal=["ready"], lease=3600):
                await self.akv.put_json(job.key, {"state": "done"}, if_version=job.version)
                claimed.append(job.json()["n"])
                if len(claimed) == 40:
                    await self.akv.close()

        await asyncio.gather(*(dispatch() for _ in range(4)))
        self.assertEqual(sorted(claimed), list(range(40)))

    async def test_a_task_rests_on_the_loop_and_can_be_canceled_there(self):
        resting = asyncio.Event()

        async def rest(seconds):
            resting.set()
            await asyncio.Event().wait()

        with mock.patch.object(asyncio, "sleep", rest):
            task = asyncio.ensure_future(self.akv.claim("jobs", equal=["ready"]).__anext__())
            await resting.wait()
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        self.assertTrue(task.cancelled())


if __name__ == "__main__":
    unittest.main()
