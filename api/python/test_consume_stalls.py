"""Consumer groups that could stall, double or skip in silence, against real nodes."""

# mypy: ignore-errors

import json
import os
import subprocess
import threading
import time
import unittest
from datetime import datetime, timedelta, timezone
from unittest import mock

import ringkv
import testcluster
from test_consume import HERE, GroupTest, record
from testcluster import PATIENCE, eventually


def count(tx, entry):
    tx.add("points/" + entry.name, 1)


class CommandTest(GroupTest):
    directory = None  # in which commands run, and leave their files

    def command(self, *args):
        env = {**os.environ, "RINGKV_NODES": ",".join(self.cluster.addresses)}
        return subprocess.run([testcluster.binary(), *args], env=env, cwd=self.directory, capture_output=True, text=True)

    def must(self, *args):
        done = self.command(*args)
        self.assertEqual(done.returncode, 0, done.stderr[-500:])
        return done.stdout

    def points(self):
        return sum(item.number for item in self.kv.list("points/"))


class TestStalls(CommandTest):
    def test_shared_transaction_that_keeps_losing(self):
        """handle takes 2 ms and reads a balance that changes every 20 ms, so most entries would commit alone."""
        done = threading.Event()
        self.addCleanup(done.set)

        def pay():
            while not done.wait(0.02):
                self.kv.add("balance", 1)

        def handle(tx, entry):
            tx.get("balance")
            time.sleep(0.002)
            count(tx, entry)

        txn = self.kv.txn()
        for _ in range(120):
            txn.append("j/{1}", "60")
        txn.commit()
        payer = threading.Thread(target=pay)
        payer.start()
        self.start(handle, timeout=30)  # the default
        time.sleep(20)
        handled = self.points()
        done.set()
        payer.join()
        self.assertGreater(handled, 0)

    def test_worker_that_cannot_watch_again_lets_its_key_expire(self):
        self.append("{1}", "a")
        self.start(takeover=6)
        self.await_seen({"{1}": "a"})
        [worker] = self.kv._workers

        def refuse(*_):
            time.sleep(0.1)
            raise ringkv.UnavailableError("too many watches")

        with mock.patch.object(ringkv.Watch, "_connect", refuse):
            worker._watches["j/"]._stream.close()  # its node restarts
            time.sleep(1)
            self.append("{1}", "b")
            time.sleep(15)
            self.assertEqual(self.values("seen/"), {"{1}": "a"})
            self.assertEqual(self.kv.count("at/live/workers/"), 0, "the worker sees no appends, but keeps its journals")

    def test_worker_that_returns_reports_no_exact_lag_until_it_has_caught_up(self):
        called, may_return = threading.Event(), threading.Event()

        def handle(tx, entry):
            called.set()
            may_return.wait(PATIENCE)
            record(tx, entry)

        def refuse(*_):
            time.sleep(0.1)
            raise ringkv.UnavailableError("too many watches")

        def has_key():
            return self.kv.count("at/live/workers/") == 1

        self.define()
        self.start(handle, takeover=3)
        self.addCleanup(may_return.set)
        eventually("the worker has joined", has_key)
        [worker] = self.kv._workers
        eventually("it has scanned", lambda: worker._is_watching() and worker._phase()[1] == ringkv._CURRENT)
        with mock.patch.object(worker, "_send_report") as send:
            with mock.patch.object(ringkv.Watch, "_connect", refuse):
                worker._watches["j/"]._stream.close()
                eventually("its key has expired", lambda: not has_key())
                self.append("{1}", "a")
                send.reset_mock()
            eventually("it is back", lambda: called.is_set() and has_key() and send.call_count >= 4)
            self.assertNotIn(ringkv._CURRENT, [call.args[0]["phase"] for call in send.call_args_list])
            may_return.set()
            eventually("its lag is exact again", lambda: send.call_args.args[0]["phase"] == ringkv._CURRENT)
        self.await_seen({"{1}": "a"})

    def test_worker_with_another_folder_is_refused(self):
        self.kv.txn().append("j/{7}", "a").append("k/{7}", "b").commit()
        self.start()
        self.await_seen({"{7}": "a"})
        self.assertEqual(self.kv.get("at/group/journals").json()["journals"], "../j/")
        refused = "'at/' consumes the journals in 'j/', not those in 'k/'"
        self.assertRaisesRegex(ringkv.InvalidRequestError, refused, self.start(journals="k/").result, PATIENCE)
        self.assertRaisesRegex(ringkv.InvalidRequestError, refused, self.kv.trim, "k/{7}", keep=1, positions="at/")
        self.assertRaisesRegex(ringkv.InvalidRequestError, refused, self.kv.delete_journal, "k/{7}", positions="at/")
        self.assertEqual(self.command("journal", "list", self.at + "j/", "--positions", self.at + "at/").returncode, 0)

    def test_many_journals_share_their_reads(self):
        names = [f"{{{i}}}" for i in range(40)]
        for name in names:
            self.append(name, "ab")
        self.define()
        self.place("{0}", 1).put("at/{1}", "1@other", content_type=ringkv._POSITION_TYPE).commit()
        self.kv.delete(f"j/{{2}}/{2:019}")
        with mock.patch.object(ringkv, "_SHARED_READ", PATIENCE), mock.patch.object(ringkv, "Follower", wraps=ringkv.Follower) as listings:
            self.start(concurrency=1)
            self.await_seen({**dict.fromkeys(names[3:], "ab"), "{0}": "b", "{2}": "a"})
            self.await_problems({"{1}": "changed", "{2}": "trimmed"})
        self.assertLess(listings.call_count, 20)

    def test_slow_handle_reads_each_entry_about_once(self):
        txn, listed, listing = self.kv.txn(), [], self.kv.list
        for _ in range(30):
            txn.append("j/{1}", "a").append("j/{2}", "b")
        txn.commit()

        def counting(prefix, **options):
            return (listed.append(item) or item for item in listing(prefix, **options)) if isinstance(prefix, bytes) else listing(prefix, **options)

        with mock.patch.multiple(ringkv, _JOURNAL_TURN=0, _SHARED_TIME=0), mock.patch.object(self.kv, "list", counting):
            self.start(concurrency=1)
            self.await_seen({"{1}": "a" * 30, "{2}": "b" * 30})
        self.assertLessEqual(len(listed), 5 * 60)

    def test_entry_that_kills_its_worker_is_reached(self):
        def fatal(tx, entry):
            if entry.number == 40:
                raise SystemExit
            count(tx, entry)

        self.append("{1}", "x" * 50)
        for _ in range(6):
            self.assertRaises(SystemExit, self.start(fatal).result, PATIENCE)
        self.assertEqual(self.points(), 39)

    def test_worker_says_once_that_the_cluster_takes_no_reports(self):
        tried, send = [], self.kv._send

        def noted(request, timeout):
            if request.target.startswith("/v1/unknown"):
                tried.append(request)
            return send(request, timeout)

        self.append("{1}", "a")
        unknown = mock.patch.object(ringkv, "_GROUPS", "/v1/unknown")
        with unknown, mock.patch.object(self.kv, "_send", noted), self.assertLogs("ringkv") as logs:
            self.start(max_lag=3, takeover=3)
            self.await_seen({"{1}": "a"})
            eventually("it has tried again", lambda: len(tried) > 2)
        self.assertEqual(sum("takes no report" in line for line in logs.output), 1)

    def test_wait_for_a_place_leaves_time_for_another_run(self):
        """Eight calls of 2.5 s take all places during the first commit of {fast}. Its second commit then meets one conflict."""
        send, commits, fast, busy = self.kv._send, [], threading.local(), threading.Semaphore(0)

        def handle(tx, entry):
            fast.now = entry.name == "{fast}"
            if not fast.now:
                busy.release()
            time.sleep(0.11 if fast.now else 2.5)
            count(tx, entry)

        def held(request, timeout):
            if request.op == "transaction" and getattr(fast, "now", False) and b"points/{fast}" in (request.body or b""):
                commits.append(request)
                if len(commits) == 1:
                    for worker in self.kv._workers:
                        worker.add_turn_threads()  # as after any earlier backlog
                    for i in range(8):
                        self.append(f"{{{i}}}", "a")
                    for _ in range(8):
                        busy.acquire(timeout=0.3)
                if len(commits) == 2:
                    raise ringkv.ConflictError("transaction: a key was locked")
            return send(request, timeout)

        self.append("{fast}", "abc")
        with mock.patch.object(self.kv, "_send", held):
            self.start(handle, timeout=4)
            eventually("all are handled", lambda: self.points() == 11)
        self.assertEqual([p.reason for p in self.problems], [])

    def test_found_journals_do_not_wait_for_the_next_page(self):
        """The second page of the journals takes 5 s."""
        send, called, during = self.kv._send, threading.Event(), []

        def held(request, timeout):
            if request.method == "GET" and request.target.startswith("/v1/kv?") and "cursor=" in request.target and not during:
                during.append(called.wait(5))
            return send(request, timeout)

        self.define()
        self.kv.append("j/{0}", "a")
        for first in range(1, 601, 100):
            txn = self.kv.txn()
            for i in range(first, first + 100):
                txn.append(f"j/{{{i}}}", "a")
            txn.commit()
        with mock.patch.object(self.kv, "_send", held):
            self.start(lambda tx, entry: called.set())
            eventually("the second page is sent", lambda: during)
        self.assertEqual(during, [True])

    def test_worker_outlasts_a_limit_at_its_start(self):
        refusal = ringkv.UnavailableError("too many requests")
        refusal.code = "too_many_requests"
        self.append("{1}", "a")
        with mock.patch.object(self.kv, "get", side_effect=refusal), self.assertLogs("ringkv") as logs:
            self.start()
            eventually("it has tried", lambda: logs.output)
        self.await_seen({"{1}": "a"})


class TestSlowCalls(CommandTest):
    def setUp(self):
        super().setUp()
        patch = mock.patch.object(ringkv, "_STALL", 0.3)
        patch.start()
        self.addCleanup(patch.stop)
        self.released, self.calls = threading.Event(), []
        self.addCleanup(self.released.set)

    def hang(self, tx, entry):
        self.calls.append(entry.id)
        if entry.text == "!":
            self.released.wait()
        record(tx, entry)

    def test_hanging_calls_are_reported_and_still_commit(self):
        names = [f"{{{i}}}" for i in range(10)]
        for name in names:
            self.append(name, "!")
        with ringkv.Client(*self.cluster.addresses, timeout=5) as impatient:
            self.start(self.hang, kv=impatient.with_prefix(self.at))
            self.await_problems(dict.fromkeys(names, "failing"))
            self.append("{fine}", "a")
            self.await_seen({"{fine}": "a"})
            self.assertRegex(self.kv.get("at/problems/{0}").json()["reason"], r"^entry 1: handle has run for \d+ s$")
            time.sleep(5)  # longer than the client's limit
            self.released.set()
            self.await_seen({**dict.fromkeys(names, "!"), "{fine}": "a"})
        self.assertEqual((len(self.calls), self.values("at/problems/")), (11, {}))

    def test_concurrency_of_the_program_is_never_exceeded(self):
        self.append("{1}", "!")
        self.append("{2}", "!")
        self.start(self.hang, concurrency=1)
        eventually("it is reported twice", lambda: len(self.problems) > 1)
        self.assertIn("all its other journals wait", self.problems[0].reason)
        self.assertEqual(len(self.calls), 1)

    def test_commits_leave_the_default_concurrency_to_other_calls(self):
        """The first commits wait until 20 have begun. That takes further turns, whose next calls must still keep to the limit."""
        names, send, counting = [f"{{{i}}}" for i in range(40)], self.kv._send, threading.Lock()
        counts = {"calls": 0, "most": 0, "commits": 0}

        def handle(tx, entry):
            with counting:
                counts["calls"] += 1
                counts["most"] = max(counts["most"], counts["calls"])
            time.sleep(0.02)
            with counting:
                counts["calls"] -= 1
            count(tx, entry)

        def held(request, timeout):
            if request.op == "transaction" and counts["most"]:
                with counting:
                    counts["commits"] += 1
                if counts["commits"] >= 20:
                    self.released.set()
                self.released.wait()
            return send(request, timeout)

        for name in names:
            self.append(name, "abc")
        with mock.patch.object(ringkv, "_STALL", 30), mock.patch.object(self.kv, "_send", held):
            self.start(handle)
            eventually("all are handled", lambda: self.points() == 3 * len(names))
        self.assertLessEqual(counts["most"], 8)

    def test_hanging_entry_can_be_skipped_and_holds_up_no_stop(self):
        self.append("{1}", "!a")
        worker = self.start(self.hang)
        self.await_problems({"{1}": "failing"})
        self.must("group", "skip", self.at + "at/", "{1}", "--yes")
        self.await_seen({"{1}": "a"})
        worker.stop.set()
        worker.result(PATIENCE)

    def test_timeout_of_the_program_ends_a_call(self):
        self.append("{1}", "a")
        self.start(lambda tx, entry: time.sleep(3.1), timeout=3)
        eventually("the reason names the limit", lambda: any("consume has timeout=3" in p.reason for p in self.problems))
        self.assertEqual(self.numbers(), {"{1}": 0})

    def test_slow_worker_does_not_repeat_the_first_entry_of_a_deleted_journal(self):
        self.define()
        self.append("{1}", "!")
        with mock.patch.object(ringkv, "_STALL", PATIENCE):
            self.start(self.hang)
            eventually("the call has begun", lambda: self.calls)
            self.place("{1}", 1).commit()  # another worker has handled it
            self.assertTrue(self.kv.delete_journal("j/{1}", positions="at/").deleted)
            self.append("{1}", "a")
            self.released.set()
            self.await_seen({"{1}": "a"})
        self.assertEqual(self.problems, [])

    def test_lasting_failure_of_a_read_is_reported(self):
        self.append("{1}", "a")
        with mock.patch.object(ringkv.Follower, "_list", side_effect=ringkv.UnavailableError("corrupt")), self.assertLogs("ringkv") as logs:
            self.start()
            self.await_problems({"{1}": "failing"})
            eventually("the first failure is logged", lambda: logs.output)
        self.await_seen({"{1}": "a"})


class TestEndOfAJournal(CommandTest):
    def old(self, key, *stamps):
        for stamp in stamps:
            self.kv.append(key, {"at": stamp})

    def test_finished_journal_can_be_removed(self):
        self.append("{1}", "ab")
        self.start()
        self.await_seen({"{1}": "ab"})
        result = self.command("journal", "delete", self.at + "j/{1}", "--positions", self.at + "at/")
        self.assertEqual([item.key for item in self.kv.list() if "{1}" in item.key], ["seen/{1}"], result.stderr)
        self.append("{1}", "c")
        self.await_seen({"{1}": "abc"})
        self.assertEqual(self.problems, [])

    def test_balance_beside_the_journals_gets_no_position_and_is_kept(self):
        self.kv.txn().append("j/{7}", "60").add("j/{7}:balance", 90).commit()
        self.start(count, from_now=True)
        self.await_problems({"{7}:balance": "invalid"})
        self.assertEqual(self.numbers(), {"{7}": 1})
        self.assertRaisesRegex(ringkv.InvalidRequestError, "ringkv journal adopt", self.kv.delete_journal, "j/{7}:balance")

    def test_journal_whose_handled_entries_have_expired_can_be_deleted(self):
        self.append("{1}", "ab")
        self.kv.delete_prefix("j/{1}/")
        self.assertTrue(self.kv.delete_journal("j/{1}").deleted)

    def test_journal_with_a_long_name_needs_an_operator(self):
        """The key of the journal is allowed, but that of its problem is too long."""
        name, others = "{" + "x" * (995 - len(self.at)) + "}", [f"{{{i}}}" for i in range(20)]
        group = [self.at + "j/", "--positions", self.at + "billing/notifier/at/"]
        for journal in (name, *others):
            self.append(journal, "a")
        self.start(positions="billing/notifier/at/")
        self.await_seen(dict.fromkeys(others, "a"))
        self.await_problems({name: "invalid"})
        self.assertEqual(self.command("journal", "list", *group, "--problems").returncode, 4)

    def test_monitor_notices_entries_that_no_worker_will_handle(self):
        self.append("{DE/1}", "a")
        self.append("{Z}", "b")
        self.start()
        self.await_problems({"{DE/": "invalid"})
        self.assertEqual(self.command("journal", "list", self.at + "j/", "--positions", self.at + "at/").returncode, 4)

    def test_delete_journal(self):
        result, age = ringkv.DeleteJournalResult, {"older_than": timedelta(days=90), "stamp": "at"}
        self.old("j/{1}", "2020-01-01T00:00:00Z", "2020-01-02")
        self.old("j/{2}", "2020-01-01T00:00:00Z", datetime.now(timezone.utc).isoformat(), "2020-01-01T00:00:00Z")
        self.define("a/")
        self.kv.put_many({"a/problems/{1}": "{}", "a/{gone}": "3@0", "b/group/journals": "../j/", "b/{1}": "1.0", "b/{2}": "3.0"})
        self.assertEqual(self.kv.delete_journal("j/{1}"), result(False, 0, held_by="a/"))
        self.place("{1}", 2, "a/").commit()
        self.place("{2}", 3, "a/").commit()
        self.assertEqual(self.kv.delete_journal("j/{1}", positions="a/"), result(False, 0, held_by="b/"))
        self.kv.put("b/{1}", "2.0")
        for key, options, want in (
            ("j/{2}", age, result(False, 0, active=True)),
            ("j/{1}", {"dry_run": True}, result(True, 2)),
            ("j/{1}", age, result(True, 2)),
            ("j/{1}", {}, result(False, 0)),
            ("j/{gone}", age, result(False, 0)),
            ("j/{gone}", {}, result(True, 0)),
        ):
            self.assertEqual(self.kv.delete_journal(key, **options), want, (key, options))
        left = ["a/group/ended", "a/group/journals", "a/{2}", "b/group/journals", "b/{2}", "j/{2}"]
        self.assertEqual([item.key for item in self.kv.list(delimiter="}")], left)
        ended = self.kv.get("a/group/ended")
        self.assertEqual((ended.number, ended.content_type), (5, ringkv._GROUP_TYPE))

    def test_append_during_a_delete_keeps_the_journal(self):
        self.append("{1}", "ab")
        step = ringkv._Retention._commit

        def raced(retention, txn, entries):
            if txn._managed:
                self.append("{1}", "c")
            step(retention, txn, entries)

        with mock.patch.object(ringkv._Retention, "_commit", raced):
            self.assertEqual(self.kv.delete_journal("j/{1}", no_consumers=True), ringkv.DeleteJournalResult(False, 1, active=True))
        self.assertEqual(list(self.values("j/{1}/").values()), ["b", "c"])

    def test_stamps_that_are_not_old(self):
        age = {"older_than": timedelta(days=90), "stamp": "at", "no_consumers": True}
        self.old("j/{1}", "2020-01-01 13:00:00.25+01", "2999-01-01T00:00:00Z", "2020-01-01T00:00:00Z", "2020-01-01T00:00:00Z")
        self.assertEqual(self.kv.trim("j/{1}", **age), ringkv.TrimResult(1, 2, None, datetime(2999, 1, 1, tzinfo=timezone.utc)))
        self.old("j/{2}", "2020-01-01T00:00:00Z", "31.12.2998", "2020-01-01T00:00:00Z", "2020-01-01T00:00:00Z")
        self.assertRaisesRegex(ringkv.InvalidRequestError, "entry 2 has the unreadable stamp", self.kv.trim, "j/{2}", **age)
        self.assertEqual(self.kv.count("j/{2}/"), 3)


class TestStamps(unittest.TestCase):
    def test_spellings_of_the_go_sdk(self):
        with open(os.path.join(HERE, "..", "client", "testdata", "stamps.json"), encoding="utf-8") as file:
            for text, want in json.load(file).items():
                try:
                    got = ringkv._parse_time(text)[0].astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
                except ValueError:
                    got = ""
                self.assertEqual(got, want, text)


if __name__ == "__main__":
    unittest.main()
