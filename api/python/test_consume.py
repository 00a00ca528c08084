"""Tests of consumer groups, trim and seek, against real nodes. internal/test/systemtest has a group of Go and Python workers under faults."""

# mypy: ignore-errors

import collections
import contextlib
import json
import os
import signal
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from unittest import mock

import ringkv
import testcluster
from ringkv import Position
from test_journals import KEY, ConfinedTest, entry_key
from testcluster import PATIENCE, eventually

HERE = os.path.dirname(os.path.abspath(__file__))


def record(tx, entry):
    """Adds the entry's text to those of its journal, so that a lost, repeated or reordered entry shows."""
    seen = tx.get("seen/" + entry.name)
    tx.put("seen/" + entry.name, (seen.text if seen else "") + entry.text)


class GroupTest(ConfinedTest):
    def setUp(self):
        super().setUp()
        self.problems = []

    def start(self, handle=record, kv=None, **options):
        """Starts a worker. Its result has the event stop."""
        options = {"journals": "j/", "positions": "at/", "on_problem": self.problems.append, "stop": threading.Event(), **options}
        pool = ThreadPoolExecutor(1)
        worker = pool.submit((kv or self.kv).consume, handle=handle, **options)
        worker.stop = options["stop"]
        self.addCleanup(pool.shutdown)
        self.addCleanup(worker.stop.set)
        return worker

    def append(self, name, texts):
        return [self.kv.append("j/" + name, text) for text in texts][-1]

    def values(self, folder):
        return {item.key[len(folder) :]: item.text for item in self.kv.list(folder, delimiter="/") if not item.folded}

    def numbers(self, folder="at/"):
        """The number of each position."""
        return {name: int(text.partition("@")[0]) for name, text in self.values(folder).items()}

    def place(self, name, number, positions="at/"):
        """Moves a position, as another worker or a command does. Returns the transaction, which is not committed yet."""
        journal = ringkv._journal_id(self.kv.get("j/" + name)) or "0"
        return self.managed().put(positions + name, f"{number}@{journal}", content_type=ringkv._POSITION_TYPE)

    def define(self, positions="at/", **members):
        """Creates a group without positions, or changes its definition."""
        stored = self.kv.get(positions + "group/journals")
        members = {**(stored.json() if stored else {"id": "g", "journals": "../j/", "state": "active"}), **members}
        txn = self.managed().put(positions + "group/journals", json.dumps(members), content_type=ringkv._GROUP_TYPE)
        if not stored:
            txn.put(positions + "group/ended", "0", content_type=ringkv._GROUP_TYPE)
        txn.commit()

    def await_seen(self, want):
        eventually(f"the group has seen {want}", lambda: self.values("seen/") == want)

    def await_problems(self, want):
        eventually(f"the problems are {want}", lambda: {p.name: p.kind for p in self.problems} == want)

    def skip(self, name, number):
        """Writes what "ringkv group skip" writes."""
        self.place(name, number).delete("at/problems/" + name).put("at/live/resumed/" + name, "", ttl=60).commit()

class TestConsume(GroupTest):
    def test_old_and_new_journals(self):
        last = self.append("{1}", "abc")
        self.append("{1}-old", "d")  # sorts between the first journal and its entries
        self.append("{\udcff}", "e")
        ids = []
        worker = self.start(lambda tx, entry: (ids.append(entry.id), record(tx, entry)))
        self.await_seen({"{1}": "abc", "{1}-old": "d", "{\udcff}": "e"})
        position, counter = self.kv.get_many(["at/{1}", "j/{1}"])
        self.assertEqual((position.text, position.content_type), ("3@" + counter.content_type.partition(";id=")[2], ringkv._POSITION_TYPE))
        self.assertIn(f"j/{{1}}@{last}", ids)
        self.append("{2}", "fg")
        self.append("{1}", "h")
        self.await_seen({"{1}": "abch", "{1}-old": "d", "{\udcff}": "e", "{2}": "fg"})
        worker.stop.set()
        self.assertEqual((worker.result(PATIENCE), self.problems, self.kv.count("at/live/")), (None, [], 0))

    def test_long_backlog_delays_no_other_journal(self):
        self.kv.put_many({KEY: "1200", **{entry_key(n): "x" for n in range(1, 1201)}})
        self.append("{8}", "a")
        order = []
        with mock.patch.object(ringkv, "_MAX_DUE", 1):
            self.append("{9}", "b")
            self.start(lambda tx, entry: (order.append(entry.name), record(tx, entry)), concurrency=1)
            self.await_seen({"{7}": "x" * 1200, "{8}": "a", "{9}": "b"})
        self.assertLessEqual(order.index("{8}"), 1000)

    def test_entries_that_cannot_share_a_transaction(self):
        def withdraw(tx, entry):
            if entry.text == "checked":
                tx.if_number("money", min=100)
            tx.add("money", -100)

        def count(tx, entry):
            with contextlib.suppress(ValueError):
                tx.get("count")
                tx.add("count")

        self.kv.put("money", "200")
        self.append("{1}", ["unchecked", "unchecked", "checked"])  # after a start, the first entry has a transaction of its own
        self.start(withdraw)
        self.await_problems({"{1}": "failing"})
        self.assertEqual((self.kv.get("money").number, self.numbers()["{1}"]), (0, 2))
        self.start(count, positions="at2/")
        eventually("all entries are handled", lambda: self.numbers("at2/") == {"{1}": 3})
        self.assertEqual(self.kv.get("count").number, 3)

    def test_transactions_double_after_a_start_and_after_a_failure(self):
        numbers = collections.defaultdict(list)

        def handle(tx, entry):
            numbers[tx].append(entry.number)
            if entry.number == 12:
                raise ValueError("no such parcel")

        self.append("{1}", "x" * 20)
        with mock.patch.object(ringkv, "_SHARED_TIME", PATIENCE):
            self.start(handle)
            self.await_problems({"{1}": "failing"})
        spans = [(shared[0], shared[-1]) for shared in list(numbers.values())]
        self.assertEqual(spans[:9], [(1, 1), (2, 3), (4, 7), (8, 12), (8, 8), (9, 10), (11, 12), (11, 11), (12, 12)])

    def test_problems_are_contained_and_stored(self):
        broken = {"!"}

        def handle(tx, entry):
            if entry.text in broken:
                raise KeyError("no such account")
            record(tx, entry)

        self.define()
        self.append("{fails}", "a!b")
        for name in ("{trimmed}", "{restored}", "{ahead}", "{other}", "{good}"):
            self.append(name, "cd")
        self.kv.txn().delete(f"j/{{trimmed}}/{1:019}").delete(f"j/{{restored}}/{1:019}").commit()
        kind = {"content_type": ringkv._POSITION_TYPE}
        self.place("{ahead}", 3).put("at/{gone}", "3@0", **kind).put("at/{other}", "1@0", **kind).commit()
        self.kv.put_many({"at/{bad}": "x", "j/{text}": "x", "j/untagged": "1", "j/{balance}": "150", "j/deeper/{1}": "1"})
        worker = self.start(handle)
        stopped = {"{trimmed}": "trimmed", "{restored}": "trimmed", **dict.fromkeys(["{gone}", "{ahead}", "{other}"], "changed")}
        want = {"{fails}": "failing", **stopped, **dict.fromkeys(["{bad}", "{text}", "untagged", "{balance}", "deeper/"], "invalid")}
        self.await_problems(want)
        self.await_seen({"{fails}": "a", "{good}": "cd"})
        stored, positions = {name: json.loads(text) for name, text in self.values("at/problems/").items()}, self.values("at/")
        reason = "entry 2: KeyError: 'no such account'"
        self.assertEqual(stored["{fails}"], {"kind": "failing", "position": positions["{fails}"], "reason": reason})
        self.assertEqual(stored["{trimmed}"]["position"], "0@" + ringkv._journal_id(self.kv.get("j/{trimmed}")))
        self.assertEqual({p.name for p in self.problems if p.stopped}, set(stopped))

        self.append("{gone}", "wxyz")  # both pass their positions
        self.append("{ahead}", "ef")
        self.kv.append("j/{good}/gifts", "")
        self.await_problems({**want, "{good}/": "invalid"})
        broken.clear()
        self.skip("{trimmed}", 1)
        self.kv.put(f"j/{{restored}}/{1:019}", "c")
        self.await_seen({"{fails}": "a!b", "{good}": "cd", "{trimmed}": "d", "{restored}": "cd"})
        self.assertEqual((list(self.values("at/problems/")), worker.done()), (["{ahead}", "{gone}", "{other}"], False))

    def test_handlers_that_would_lose_entries(self):
        async def asynchronous(tx, entry):
            pass

        self.append("{7}", "a")
        with contextlib.closing(asynchronous(None, None)) as coroutine:
            self.start(lambda tx, entry: coroutine)
            self.start(lambda tx, entry: tx.add("at2/" + entry.name), positions="at2/")
            eventually("both fail", lambda: len({p.reason for p in self.problems}) == 2)
        self.assertEqual((self.numbers(), self.numbers("at2/")), ({"{7}": 0}, {"{7}": 0}))

    def test_position_that_another_worker_has_moved(self):
        self.append("{7}", "ab")

        def overtaken(tx, entry):
            if entry.number == 1:
                self.place("{7}", 1).commit()
            record(tx, entry)

        self.start(overtaken)
        self.await_seen({"{7}": "b"})
        self.assertEqual(self.problems, [])

    def test_workers_divide_the_journals_and_take_over(self):
        names, handled = [f"{{{i}}}" for i in range(60)], collections.defaultdict(set)
        self.define()
        self.kv.put("at/live/workers/dead", "")
        workers = [self.start(lambda tx, entry, i=i: (handled[entry.name].add(i), record(tx, entry))) for i in range(2)]
        eventually("each knows the others", lambda: [len(w._others or ()) for w in list(self.kv._workers)] == [2, 2])
        members = list(self.values("at/live/workers/"))
        for name in names:
            self.append(name, "a")
        self.await_seen({name: "a" for name in names if max(members, key=lambda member: ringkv._score(member, name)) != "dead"})
        self.assertEqual({tuple(by) for by in handled.values()}, {(0,), (1,)})
        self.kv.touch("at/live/workers/dead", 0.1)
        self.await_seen(dict.fromkeys(names, "a"))
        workers[0].stop.set()
        for name in names:
            self.append(name, "b")
        self.await_seen(dict.fromkeys(names, "ab"))

    def test_key_of_a_worker_is_renewed(self):
        self.define()
        with self.kv.watch("at/live/workers/") as events:
            self.start(takeover=3)
            puts = (event for event in iter(lambda: events.poll(PATIENCE), None) if event.kind == "put")
            first, second = next(puts), next(puts)
        self.assertEqual((first.key, round(first.ttl)), (second.key, 2))

    def test_scan_finds_what_the_watch_has_lost(self):
        event = ringkv.Watch._event

        def lossy(watch, block):
            found = event(watch, block)
            if found and found.key == "j/{lost}":
                raise ringkv.CursorTooOldError("too old")
            return None if found and found.key.startswith("j/{lost}/") else found

        with mock.patch.object(ringkv.Watch, "_event", lossy), self.assertLogs("ringkv") as logs:
            self.append("{7}", "a")
            self.start()
            self.await_seen({"{7}": "a"})
            self.append("{lost}", "b")
            self.await_seen({"{7}": "a", "{lost}": "b"})
            eventually("it is logged", lambda: any("too old" in line for line in logs.output))

    def test_outage_longer_than_the_timeout(self):
        self.append("{7}", "a")
        with ringkv.Client(*self.cluster.addresses, timeout=3) as impatient, self.assertLogs("ringkv") as logs:
            self.start(kv=impatient.with_prefix(self.at))
            self.await_seen({"{7}": "a"})
            ask = impatient._sender._ask
            with mock.patch.object(impatient._sender, "_ask", lambda call: ask(call) if call.request.exchange else None):  # only watches
                self.append("{7}", "b")
                eventually("a read has failed", lambda: logs.output)
            self.await_seen({"{7}": "ab"})

    def test_pauses_do_not_grow_while_a_journal_advances(self):
        runs, pauses, push = collections.Counter(), [], ringkv._DueJournals._push

        def flaky(tx, entry):
            runs[entry.text] += 1
            if runs[entry.text] == 1:
                raise KeyError("try again")
            record(tx, entry)

        self.append("{1}", "abcd")
        with mock.patch.object(ringkv._DueJournals, "_push", lambda due, name, pause: (pauses.append(pause), push(due, name, 0.0))):
            self.start(flaky)
            self.await_seen({"{1}": "abcd"})
        self.assertLessEqual(max(pauses), 0.2)

    def test_slow_failures_delay_no_other_journal(self):
        runs, timeout = collections.Counter(), threading.Event()

        def handle(tx, entry):
            runs[entry.name] += 1
            if entry.text == "!" and not timeout.is_set():
                if runs[entry.name] > 1:
                    timeout.wait()
                raise TimeoutError
            record(tx, entry)

        self.append("{1}", "!")
        self.append("{2}", "!")
        with mock.patch.object(ringkv.random, "uniform", lambda low, high: 0.0):  # no pauses
            self.start(handle, concurrency=2)
            self.addCleanup(timeout.set)
            self.await_problems({"{1}": "failing", "{2}": "failing"})
            self.append("{3}", "a")
            self.await_seen({"{3}": "a"})
            timeout.set()
            self.await_seen({"{1}": "!", "{2}": "!", "{3}": "a"})

    def test_worker_that_cannot_watch_lets_its_key_expire(self):
        self.define()
        refusal = ringkv.UnavailableError("too many watches")
        with self.kv.watch("at/live/workers/") as events, mock.patch.object(self.kv, "watch", side_effect=refusal):
            with self.assertLogs("ringkv") as logs:
                self.start(takeover=3)
                eventually("a watch has failed", lambda: logs.output)
            self.assertEqual([events.poll(PATIENCE).kind for _ in range(2)], ["put", "expire"])

    def test_scan_continues_after_an_error(self):
        listed = self.kv.list

        def limited(prefix, **options):
            for n, item in enumerate(listed(prefix, **options)):
                if prefix == "j/" and n == 3:
                    raise ringkv.UnavailableError("too many requests")
                yield item

        self.append("{1}", "a")
        self.append("{2}", "b")
        self.append("{3}", "c")
        with mock.patch.object(self.kv, "list", limited), self.assertLogs("ringkv"):
            self.start()
            self.await_seen({"{1}": "a", "{2}": "b", "{3}": "c"})
        self.assertEqual(self.problems, [])

    def test_ways_to_stop(self):
        self.append("{7}", "a")
        earlier = set(threading.enumerate())

        def interrupt(tx, entry):
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
            record(tx, entry)

        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        self.assertRaises(KeyboardInterrupt, self.kv.consume, journals="j/", positions="at/", handle=interrupt)
        self.assertEqual((self.values("seen/"), self.kv.count("at/live/")), ({"{7}": "a"}, 0))

        self.append("{7}", "b")
        self.assertIsNone(self.start(lambda tx, entry: self.kv.close()).result(PATIENCE))
        self.append("{7}", "c")
        self.assertRaises(SystemExit, self.start(mock.Mock(side_effect=SystemExit)).result, PATIENCE)
        self.assertRaises(OSError, self.start(mock.Mock(side_effect=KeyError), on_problem=mock.Mock(side_effect=OSError)).result, PATIENCE)
        eventually("no thread is left", lambda: "ringkv consume" not in [thread.name for thread in set(threading.enumerate()) - earlier])

    def test_bad_arguments(self):
        self.kv.append("j/eu/{1}", "a")
        for text, options in (
            ("overlaps", {"positions": "j/at/"}), ("overlaps", {"journals": "at/j/"}), ("must name a folder", {"journals": "j"}),
            ("must name a folder", {"positions": ""}), ("concurrency", {"concurrency": 0}), ("takeover", {"takeover": 0.5}),
            ("max_lag must be from takeover", {"max_lag": 14}), ("one folder deeper", {}),
            ("exclude each other", {"from_now": True, "from_first_left": True}), ("effects is empty", {"effects": ""}),
            ("below the positions", {"effects": ["at/sum/"]}), ("UTF-8", {"effects": [b"\xff/"]}), ("UTF-8", {"journals": "\udcff/"}),
            ('no folder ".."', {"effects": ["../sum/"]}),
        ):
            with self.subTest(options), self.assertRaisesRegex(ringkv.InvalidRequestError, text):
                self.start(**options).result(PATIENCE)
        self.assertRaises(TypeError, self.start(None).result, PATIENCE)
        self.assertRaises(TypeError, self.start(effects=[None]).result, PATIENCE)
        self.assertEqual(self.kv.count("at/"), 0)

    def test_hook_gets_each_transaction(self):
        calls = []

        @contextlib.contextmanager
        def hook(call):
            yield
            calls.append((call.op, call.outcome))

        self.append("{1}", "a")
        self.append("{2}", "b")
        with ringkv.Client(*self.cluster.addresses, timeout=PATIENCE, hook=hook) as kv:
            worker = self.start(kv=kv.with_prefix(self.at))
            self.await_seen({"{1}": "a", "{2}": "b"})
        worker.result(PATIENCE)
        self.assertEqual(sorted(calls), [("txn", "committed")] * 2 + [("txn get", "")] * 2)

    def test_token_that_only_reads_the_journals(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        secret, ca = os.path.join(directory.name, "secret"), os.path.join(directory.name, "ca.pem")

        def run(*args):
            return subprocess.run([testcluster.binary(), *args], check=True, stdout=subprocess.PIPE, text=True).stdout

        def connect(name, *permissions):
            token = run("token", "create", name, *permissions, "--secret-file", secret, "--node", node.http, "--timeout", "100s")
            kv = ringkv.Client(node.http, ca=ca, token=token.strip(), timeout=PATIENCE)
            self.addCleanup(kv.close)
            return kv

        run("secret", secret)
        with open(ca, "w", encoding="ascii") as file:
            file.write(run("ca", "--secret-file", secret))
        node = testcluster.Node("secured", directory.name, "--secret-file", secret)
        node.start()
        self.addCleanup(node.kill)
        eventually("the node listens", node.listens)
        self.kv = connect("shop", "--read", "j/", "--write", "j/", "--read", "seen/")
        points = connect("points", "--read", "j/", "--read", "at/", "--write", "at/", "--read", "seen/", "--write", "seen/")
        self.append("{7}", "a")
        self.start(kv=points, effects=["seen/", "unreadable/"])
        self.await_seen({"{7}": "a"})
        self.append("{7}", "b")
        self.await_seen({"{7}": "ab"})
        for options in ({"journals": "other/", "positions": "at/other/"}, {"positions": "other/"}):
            self.assertRaises(ringkv.AccessDeniedError, self.start(kv=points, **options).result, PATIENCE)
        self.assertRaisesRegex(ringkv.AccessDeniedError, "may not read the positions of the group 'at/'", self.kv.trim, "j/{7}", keep=1)


class TestHash(unittest.TestCase):
    def test_scores_of_the_go_sdk(self):
        with open(os.path.join(HERE, "..", "client", "testdata", "rendezvous.json"), encoding="utf-8") as file:
            vector = json.load(file)
        for journal in vector:
            scores = {worker: ringkv._score(worker, journal["name"]).hex() for worker in journal["scores"]}
            self.assertEqual(scores, journal["scores"])
            for name in scores:
                worker = mock.Mock(_id=name, _others=set(scores) - {name})
                self.assertEqual(ringkv._Worker.owns(worker, journal["name"]), name == journal["owner"])


class TestRetention(GroupTest):
    def day(self, number):
        return datetime(2020, 1, 1, tzinfo=timezone.utc) + timedelta(days=number)

    def fill(self, last):
        self.kv.put_many({KEY: str(last), **{entry_key(n): json.dumps({"at": self.day(n).isoformat()}) for n in range(1, last + 1)}})

    def test_list_with_a_delimiter(self):
        self.kv.put_many(dict.fromkeys(["d/a", "d/a-b", "d/a/1", "d/a/2", "d/b", "d/\udcff/1", *(f"e/{i}/x" for i in range(600))], ""))
        want = [("d/a", False), ("d/a-b", False), ("d/a/", True), ("d/b", False), ("d/\udcff/", True)]
        for options, part in (({}, want), ({"reverse": True}, want[::-1]), ({"limit": 3, "keys_only": True}, want[:3])):
            self.assertEqual([(item.key, item.folded) for item in self.kv.list("d/", delimiter="/", **options)], part)
        self.assertEqual([item.key for item in self.kv.list("e/", delimiter="/")], sorted(f"e/{i}/" for i in range(600)))

    def test_seek(self):
        self.assertEqual(self.kv.seek(KEY, "at", self.day(1)), Position.START)
        self.fill(9)
        self.kv.put(entry_key(5) + "x", "no entry")
        self.assertEqual(self.kv.seek(KEY, "at", self.day(1)), Position.START)
        for number in (1, 2, 5):
            self.kv.delete(entry_key(number))
        self.assertEqual([self.kv.seek(KEY, "at", self.day(n)).number for n in range(1, 12)], [2, 2, 2, 3, 5, 5, 6, 7, 8, 9, 9])
        self.kv.append(KEY, {}, stamp="at")
        self.assertEqual(self.kv.seek(KEY, "at", timedelta(hours=1)), Position(9, 0))
        self.assertRaisesRegex(ringkv.InvalidRequestError, "has no member 'time'", self.kv.seek, KEY, "time", self.day(1))

    def test_trim(self):
        def trim(want, left, **options):
            self.assertEqual((self.kv.trim(KEY, **options), self.kv.count(KEY + "/") - 1), (ringkv.TrimResult(*want), left))

        self.fill(600)
        self.kv.put(entry_key(3) + "x", "no entry")
        self.define("other/", journals="../k/")
        trim((2, 3, None), 598, before=3, no_consumers=True)
        self.define("a/")
        self.kv.put_many({"old/group/journals": "../j/", "old/{7}": f"500.{self.kv.get(entry_key(500)).version}"})
        trim((0, 1, "a/"), 598, keep=1)
        self.place("{7}", 400, "a/").commit()
        trim((7, 10, None), 591, older_than=self.day(10), stamp="at", positions="a/")
        trim((390, 400, "a/"), 591, keep=1, dry_run=True)
        trim((390, 400, "a/"), 201, keep=1, positions=["old/"])
        self.place("{7}", 600, "a/").commit()
        trim((51, 451, None), 150, keep=150)
        trim((49, 500, "old/"), 101, before=10**9)
        self.kv.put("old/{7}", "600.0")
        trim((100, 600, None), 1, before=10**9)

    def test_trim_keeps_recent_entries_before_backdated_ones(self):
        self.fill(9)
        self.kv.put_many({entry_key(2) + "x": json.dumps({"at": self.day(9).isoformat()})})
        for _ in range(12):
            self.kv.append(KEY, {"at": self.day(0).isoformat()})
        self.assertEqual(self.kv.trim(KEY, older_than=self.day(4), stamp="at", no_consumers=True), ringkv.TrimResult(3, 4, None))

    def test_trim_refuses_bad_arguments(self):
        self.fill(5)
        for options in (
            {}, {"keep": 0}, {"keep": 1, "before": 2}, {"keep": 1, "positions": [""]}, {"keep": 1, "stamp": "at"},
            {"older_than": self.day(9)}, {"older_than": datetime.now(), "stamp": "at"}, {"older_than": timedelta(), "stamp": "at"},
            {"older_than": self.day(9), "stamp": "time"},
        ):
            self.assertRaises(ringkv.InvalidRequestError, self.kv.trim, KEY, **options)
        self.assertRaisesRegex(ringkv.InvalidRequestError, "does not exist", self.kv.trim, "j/{8}", keep=1)
        self.assertEqual(self.kv.count(KEY + "/"), 5)

    def test_retention_refuses_what_a_group_may_need(self):
        def refused(error, text, kv=self.kv, key=KEY, **options):
            self.assertRaisesRegex(error, text, kv.trim, key, keep=1, **options)
            self.assertRaisesRegex(error, text, kv.delete_journal, key, **options)

        self.fill(5)
        self.define()
        self.place("{7}", 5).commit()
        refused(ringkv.InvalidRequestError, "'typo/' does not exist.*ringkv group create", positions=["at/", "typo/"])
        refused(ringkv.InvalidRequestError, "leave out no_consumers", no_consumers=True)
        refused(ringkv.InvalidRequestError, "beyond the client's prefix", self.kv.with_prefix("j/"), "{7}")
        for state in ("starting", "rolling_back", "deleting"):
            self.define(state=state)
            refused(ringkv.ConditionFailedError, "'at/' is " + state)
        self.define(state="active")
        for position in ("6@0", "4@other", "6.0", f"4.{2**50}"):
            self.managed().put("at/{7}", position).commit()
            refused(ringkv.JournalChangedError, "ringkv group skip")
        self.kv.put_many({"at/{7}": "4@0", "at/problems/{7}": '{"kind": "changed", "position": "4@0", "reason": "reset"}'})
        refused(ringkv.JournalChangedError, "reset")
        self.kv.put("at/{7}", "4")
        refused(ringkv.InvalidRequestError, "is damaged")
        self.assertEqual(self.kv.count(KEY + "/"), 5)

    def trim_beside(self, change):
        """Trims all but one entry, in steps of one. change runs between the plan and the first step."""
        commit, changes = ringkv._Retention._commit, [change]

        def raced(*args):
            while changes:
                changes.pop()()
            commit(*args)

        with mock.patch.object(ringkv._Retention, "_commit", raced), mock.patch.multiple(ringkv, _TRIM_STEP=1, _RELIST=2):
            return self.kv.trim(KEY, keep=1)

    def test_rollback_during_a_trim(self):
        self.fill(5)
        self.define()
        self.place("{7}", 5).commit()
        self.assertEqual(self.trim_beside(lambda: (self.define(), self.place("{7}", 1).commit())), ringkv.TrimResult(0, 1, "at/"))

    def test_new_group_during_a_trim(self):
        self.fill(5)
        self.assertEqual(self.trim_beside(self.define), ringkv.TrimResult(1, 1, "at/"))

    def test_journal_that_begins_again_during_a_trim(self):
        def begin_again():
            self.kv.delete_journal(KEY)
            self.append("{7}", "x")

        self.append("{7}", "abc")
        self.assertEqual((self.trim_beside(begin_again).deleted, self.kv.count(KEY + "/")), (0, 1))


if __name__ == "__main__":
    unittest.main()
