"""Consumer groups that could stall, double or skip in silence, against real nodes."""

# mypy: ignore-errors

import json
import os
import subprocess
import tempfile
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
    def command(self, *args):
        env = {**os.environ, "RINGKV_NODES": ",".join(self.cluster.addresses)}
        done = subprocess.run([testcluster.binary(), *args], env=env, capture_output=True, text=True)
        return done

    def must(self, *args):
        done = self.command(*args)
        self.assertEqual(done.returncode, 0, done.stderr[-500:])
        return done.stdout

    def points(self):
        return sum(item.number for item in self.kv.list("points/"))


class TestStalls(CommandTest):
    def test_restore_of_database_0_beside_a_worker(self):
        """The steps of docs/roll-back-a-group.md. Nobody appends, as its first step demands."""
        journals, entries = 200, 5
        for j in range(journals):
            txn = self.kv.txn()
            for _ in range(entries):
                txn.append(f"j/{{{j}}}", "60")
            txn.commit()
        self.start(count)
        eventually("all entries are handled", lambda: self.points() == journals * entries)
        with tempfile.TemporaryDirectory() as directory:
            file = os.path.join(directory, "backup")
            self.command("backup", file, "--prefix", self.at)
            self.command("delete", "--prefix", self.at, "--yes")
            time.sleep(2)
            self.assertEqual(self.points(), 0)
            self.assertEqual(self.command("restore", file, "--database", "0").returncode, 0)
        time.sleep(5)
        group = [self.at + "j/", "--positions", self.at + "at/"]
        self.command("journal", "resume", *group, "--yes")  # as the restore advises
        eventually("no backlog", lambda: "backlog 0," in self.command("journal", "list", *group).stdout or time.sleep(2))
        self.assertEqual(self.points(), journals * entries)

    def test_worker_waits_while_the_positions_are_deleted(self):
        """A mistaken delete removes the positions and the effects. Then appends wake the journals, most of which share their reads."""
        names = [f"{{{i}}}" for i in range(12)]
        for name in names:
            self.append(name, "ab")
        self.addCleanup(self.command, "journal", "forget", "--positions", self.at + "at/")
        self.start(concurrency=1, takeover=1, max_lag=1)
        self.await_seen(dict.fromkeys(names, "ab"))
        self.kv.delete(f"j/{{0}}/{1:019}")  # without a position it would stop at "start"
        delete, restore, appends = self.kv.txn(), self.kv.txn(), self.kv.txn()
        for item in [*self.kv.list("at/{"), *self.kv.list("at/group/"), *self.kv.list("seen/")]:
            delete.delete(item.key)
            restore.put(item.key, item.value)
        for name in [*names, "{new}"]:
            appends.append("j/" + name, "c")
        delete.commit()
        appends.commit()
        self.await_problems({"": "failing"})
        self.assertIn("'at/group/journals' is gone", self.problems[0].reason)
        eventually("health warns", lambda: f"{self.at}at/ is " in " ".join(self.command("status").stdout.split()))
        self.assertEqual((self.values("at/"), self.values("seen/")), ({}, {}))
        restore.commit()
        self.await_seen({**dict.fromkeys(names, "abc"), "{new}": "c"})

    def test_takeover_while_the_folder_key_is_gone(self) -> None:
        """Only journals without a position wait. These have positions, and their worker leaves without handling the second entry."""

        def fail_at_the_second(tx: ringkv.Tx, entry: ringkv.GroupEntry) -> None:
            if entry.text == "b":
                raise ValueError("this worker is broken")
            count(tx, entry)

        names = [f"{{{i}}}" for i in range(20)]
        broken = self.start(fail_at_the_second)
        self.start(count)
        eventually("two workers", lambda: len(self.values("at/live/workers/")) == 2)
        for name in names:
            self.append(name, "a")
        eventually("the first entries are handled", lambda: self.points() == len(names))
        self.kv.delete("at/group/journals")
        for name in ["{new}", *names]:
            self.append(name, "b")
        eventually("a journal waits, and another fails", lambda: {bool(p.name) for p in self.problems} == {False, True})
        broken.stop.set()
        broken.result(60)
        eventually("the other worker takes over", lambda: self.points() == 2 * len(names))
        self.assertIsNone(self.kv.get("points/{new}"))

    def test_delete_prefix_begins_a_group_with_the_key_of_its_folder(self):
        self.kv.put_many({"at/group/journals": "../j/", "at/live/workers/a": "", "at/{1}": "1.0"})
        many, folders = ringkv._many, []
        with mock.patch.object(ringkv, "_many", lambda *args: folders.append(self.values("at/group/")) or many(*args)):
            self.assertEqual(self.kv.delete_prefix("at/"), 3)
        self.assertEqual(folders, [{}])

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

    def test_worker_with_another_folder_is_refused(self):
        self.kv.txn().append("j/{7}", "a").append("k/{7}", "b").commit()
        self.start()
        self.await_seen({"{7}": "a"})
        self.assertEqual(self.kv.get("at/group/journals").text, "../j/")
        refused = "'at/' consumes the journals in 'j/', not those in 'k/'.*delete the key 'at/group/journals'"
        self.assertRaisesRegex(ringkv.InvalidRequestError, refused, self.start(journals="k/").result, PATIENCE)
        self.assertRaisesRegex(ringkv.InvalidRequestError, refused, self.kv.trim, "k/{7}", keep=1, positions="at/")
        self.assertRaisesRegex(ringkv.InvalidRequestError, refused, self.kv.delete_journal, "k/{7}", positions="at/")
        self.assertEqual(self.command("journal", "list", self.at + "j/", "--positions", self.at + "at/").returncode, 0)

    def test_many_journals_share_their_reads(self):
        names = [f"{{{i}}}" for i in range(40)]
        for name in names:
            self.append(name, "ab")
        self.kv.put_many({"at/{0}": "1.0", "at/{1}": f"1.{2**50}"})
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

    def test_emptied_journal_has_no_backlog_from_first_left(self):
        self.append("{1}", "abc")
        self.kv.delete_prefix("j/{1}/")
        self.start(from_first_left=True)
        eventually("it has a position", lambda: self.values("at/") == {"{1}": "3.0"})
        self.append("{1}", "d")
        self.await_seen({"{1}": "d"})

    def test_mark_of_an_emptied_journal_is_no_problem(self):
        """A worker of 0.8.0 has begun at the end of a journal without entries, and has stored a mark in place of a problem."""
        self.kv.put_many({"j/{1}": "2", "at/{1}": "2.0", "at/problems/{1}": '{"emptied":true}'})
        self.append("{2}", "a")
        with mock.patch.object(ringkv, "_JournalTurn", wraps=ringkv._JournalTurn) as turns:
            self.start(from_first_left=True, concurrency=1)
            self.await_seen({"{2}": "a"})
        self.assertEqual({call.args[1].name for call in turns.call_args_list}, {"{2}"})
        self.append("{1}", "c")
        self.await_seen({"{1}": "c", "{2}": "a"})
        self.assertEqual((self.problems, self.values("at/problems/")), ([], {}))

    def test_append_during_a_restore_hides_no_entry(self):
        """A restore commits the counter with the first entries. An append and a restart of the worker precede the other entries."""
        worker = self.start(from_first_left=True)
        self.kv.txn().put("j/{1}", "2").put(f"j/{{1}}/{1:019}", "a").commit()
        self.await_problems({"{1}": "trimmed"})
        self.append("{1}", "c")
        worker.stop.set()
        worker.result(PATIENCE)
        self.kv.put(f"j/{{1}}/{2:019}", "b")
        self.start(from_first_left=True)
        self.assertEqual(self.kv.delete_journal("j/{1}", positions="at/").held_by, "at/")
        self.must("journal", "resume", self.at + "j/", "--positions", self.at + "at/", "--yes")
        self.await_seen({"{1}": "abc"})

    def test_counter_below_the_position_is_noted_from_the_watch(self):
        released = threading.Event()
        self.addCleanup(released.set)
        self.append("{1}", "ab")
        self.start(lambda tx, entry: (entry.text == "!" and released.wait(), record(tx, entry)), concurrency=1)
        self.await_seen({"{1}": "ab"})
        [worker] = self.kv._workers
        self.append("{busy}", "!")
        eventually("its only turn is taken", lambda: list(worker.due._journals) == ["{busy}"])
        self.kv.delete_prefix("j/{1}")
        self.append("{1}", "xyz")
        eventually("the watch has shown the counter", lambda: getattr(worker.due._journals.get("{1}"), "low_counter", None))
        released.set()
        self.await_problems({"{1}": "changed"})
        self.assertTrue(self.kv.get("at/problems/{1}").json()["restarted"])

    def test_entry_that_kills_its_worker_is_reached(self):
        def fatal(tx, entry):
            if entry.number == 40:
                raise SystemExit
            count(tx, entry)

        self.append("{1}", "x" * 50)
        for _ in range(6):
            self.assertRaises(SystemExit, self.start(fatal).result, PATIENCE)
        self.assertEqual(self.points(), 39)

    def test_counter_below_the_position_is_noted_in_a_stopped_journal(self):
        self.append("{1}", "abc")
        self.start()
        self.await_seen({"{1}": "abc"})
        self.kv.delete_prefix("j/")
        eventually("it has stopped", lambda: self.values("at/problems/"))
        self.assertNotIn("restarted", self.kv.get("at/problems/{1}").json())
        self.append("{1}", "x")
        eventually("the worker has seen the counter", lambda: self.kv.get("at/problems/{1}").json().get("restarted"))
        self.append("{1}", "yzw")
        self.assertEqual(self.command("journal", "resume", self.at + "j/", "--positions", self.at + "at/", "--yes").returncode, 4)

    def test_worker_says_once_that_the_cluster_takes_no_reports(self):
        tried = []
        self.append("{1}", "a")
        with mock.patch.object(self.kv, "_group_target", lambda _: tried.append(1) or "/v1/unknown"), self.assertLogs("ringkv") as logs:
            self.start(max_lag=3, takeover=3)
            self.await_seen({"{1}": "a"})
            eventually("it has tried again", lambda: len(tried) > 2)
        self.assertEqual(sum("takes no report" in line for line in logs.output), 1)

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
        self.append("{2}", "a")
        self.start(self.hang, concurrency=1)
        eventually("it is reported twice", lambda: len(self.problems) > 1)
        self.assertIn("all its other journals wait", self.problems[0].reason)
        self.assertEqual(len(self.calls), 1)

    def test_hanging_entry_can_be_skipped_and_holds_up_no_stop(self):
        self.append("{1}", "!a")
        worker = self.start(self.hang)
        self.await_problems({"{1}": "failing"})
        skip = self.command("journal", "resume", self.at + "j/", "--positions", self.at + "at/", "--name", "{1}", "--skip", "--yes")
        self.assertEqual(skip.returncode, 0, skip.stdout)
        self.await_seen({"{1}": "a"})
        worker.stop.set()
        worker.result(PATIENCE)

    def test_timeout_of_the_program_ends_a_call(self):
        self.append("{1}", "a")
        self.start(lambda tx, entry: time.sleep(3.1), timeout=3)
        eventually("the reason names the limit", lambda: any("consume has timeout=3" in p.reason for p in self.problems))
        self.assertEqual(self.values("at/"), {"{1}": "start"})

    def test_slow_worker_does_not_repeat_the_first_entry_of_a_deleted_journal(self):
        self.append("{1}", "!")
        with mock.patch.object(ringkv, "_STALL", PATIENCE):
            self.start(self.hang)
            eventually("the call has begun", lambda: self.calls)
            self.kv.put("at/{1}", "1.0")  # another worker has handled it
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

    def test_positions_of_many_deleted_journals_can_be_removed(self):
        """The journals were deleted as ordinary keys, which was the only way in 0.7.0."""
        for j in range(50):
            self.kv.append(f"j/{{{j}}}", {"paid": 60}, stamp="at")
        self.start(count)
        eventually("all entries are handled", lambda: self.points() == 50)
        self.must("delete", "--prefix", self.at + "j/", "--yes")
        said = self.must("journal", "delete", "--prefix", self.at + "j/", "--positions", self.at + "at/", "--yes")
        self.assertEqual(len(self.values("at/")), 0, f"positions are left; the command has said: {said}")

    def test_journal_delete_keeps_a_balance(self):
        """The group does not use from_first_left. The operator follows the advice of the warning group_stopped."""
        group = [self.at + "j/", "--positions", self.at + "at/"]
        self.kv.txn().append("j/{7}", "60").add("j/{7}:balance", 90).commit()
        self.start(count)
        self.await_problems({"{7}:balance": "trimmed"})
        self.must("journal", "resume", *group, "--yes")
        self.command("journal", "delete", "--prefix", *group, "--yes")
        self.assertIsNotNone(self.kv.get("j/{7}:balance"), "the balance is gone")
        self.assertRaisesRegex(ringkv.InvalidRequestError, "may be a balance", self.kv.delete_journal, "j/{7}:balance", positions="at/")

    def test_journal_whose_handled_entries_have_expired_can_be_deleted(self):
        self.kv.put("at/{1}", str(self.append("{1}", "ab")))
        self.kv.delete_prefix("j/{1}/")
        self.assertTrue(self.kv.delete_journal("j/{1}", positions="at/").deleted)

    def test_journal_with_a_long_name_needs_an_operator(self):
        """The key of the journal is allowed, but that of its problem is too long."""
        name, others = "{" + "x" * (995 - len(self.at)) + "}", [f"{{{i}}}" for i in range(20)]
        group = [self.at + "j/", "--positions", self.at + "billing/notifier/at/"]
        for journal in (name, *others):
            self.append(journal, "a")
        self.start(positions="billing/notifier/at/")
        self.await_seen(dict.fromkeys(others, "a"))
        self.await_problems({name: "invalid"})
        listed = self.command("journal", "list", *group, "--problems")
        self.assertEqual(listed.returncode, 4)
        self.assertRegex(listed.stdout, r"invalid: for the keys of the group, the journal's name of \d+ bytes is larger")
        self.assertIn("give the journal a shorter name", self.command("journal", "resume", *group, "--yes").stdout)
        self.assertEqual(self.command("journal", "delete", "--prefix", *group, "--yes").stdout, "deleted 20 journals with 20 entries\n")

    def test_monitor_notices_entries_that_no_worker_will_handle(self):
        self.append("{DE/1}", "a")
        self.append("{Z}", "b")
        self.start()
        self.await_problems({"{DE/": "invalid"})
        self.assertEqual(self.command("journal", "list", self.at + "j/", "--positions", self.at + "at/").returncode, 4)

    def test_totals_say_that_a_group_has_no_worker(self):
        self.append("{1}", "a")
        self.assertIn("0 workers", self.command("journal", "list", self.at + "j/", "--positions", self.at + "at/").stdout)

    def test_delete_journal(self):
        result, age = ringkv.DeleteJournalResult, {"older_than": timedelta(days=90), "stamp": "at"}
        self.old("j/{1}", "2020-01-01T00:00:00Z", "2020-01-02")
        self.old("j/{2}", "2020-01-01T00:00:00Z", datetime.now(timezone.utc).isoformat(), "2020-01-01T00:00:00Z")
        self.kv.put_many({"a/{1}": "2.0", "a/problems/{1}": "{}", "b/{1}": "1.0", "a/{gone}": "3.0", "j/{balance}": "150"})
        for key, options, want in (
            ("j/{1}", {"positions": ["a/", "b/"]}, result(False, 0, held_by="b/")),
            ("j/{1}", {"positions": "new/"}, result(False, 0, held_by="new/")),
            ("j/{2}", {"no_consumers": True, **age}, result(False, 0, active=True)),
            ("j/{1}", {"positions": "a/", "dry_run": True}, result(True, 2)),
            ("j/{1}", {"positions": "a/", **age}, result(True, 2)),
            ("j/{1}", {"positions": "a/"}, result(False, 0)),
            ("j/{gone}", {"positions": "a/", **age}, result(False, 0)),
            ("j/{gone}", {"positions": "a/"}, result(True, 0)),
        ):
            self.assertEqual(self.kv.delete_journal(key, **options), want, (key, options))
        self.assertRaisesRegex(ringkv.InvalidRequestError, "may be a balance", self.kv.delete_journal, "j/{balance}", no_consumers=True)
        self.assertRaises(ringkv.InvalidRequestError, self.kv.delete_journal, "j/{2}")
        self.assertEqual([item.key for item in self.kv.list(delimiter="}")], ["b/{1}", "j/{2}", "j/{balance}"])

    def test_append_during_a_delete_keeps_the_journal(self):
        self.append("{1}", "ab")
        step = ringkv._Retention._delete_step

        def raced(retention, entries, others):
            if others:
                self.append("{1}", "c")
            step(retention, entries, others)

        with mock.patch.object(ringkv._Retention, "_delete_step", raced):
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
