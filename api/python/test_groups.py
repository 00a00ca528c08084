"""The life of a consumer group, against real nodes: its creation or adoption, its effects, and its rollback and delete."""

# mypy: ignore-errors

import json
import os
import tempfile
import time
import unittest
from unittest import mock

import ringkv
from test_consume import record
from test_consume_stalls import CommandTest
from testcluster import PATIENCE, eventually


class DefinitionTest(CommandTest):
    def group(self):
        """The group at/ in the cluster's list; None if it does not exist."""
        return next((group for group in self.kv.groups() if group.positions == self.at + "at/"), None)

    def await_active(self):
        eventually("the group is active", lambda: (group := self.group()) and group.id and group.state == "active")

    def old_journal(self, name, texts):
        """Writes a journal as nodes of 0.9.0 did. Returns the position of each entry, in the form of that release."""
        written = self.kv.put_many({f"j/{name}/{number:019}": text for number, text in enumerate(texts, 1)})
        self.kv.put("j/" + name, str(len(texts)))
        return [f"{number}.{entry.version}" for number, entry in enumerate(written, 1)]


class TestList(DefinitionTest):
    def test_names_may_be_any_bytes(self):
        key = b"\xff/group/journals"
        self.kv.put(key, b"../\xfe/")
        self.addCleanup(self.kv.delete, key)
        self.assertIn((self.at + "\udcff/", self.at + "\udcfe/"), [(group.positions, group.journals) for group in self.kv.groups()])


class TestCreation(DefinitionTest):
    def test_definition(self):
        self.start(effects=["seen/", b"sum"])
        self.await_active()
        stored, ended = self.kv.get_many(["at/group/journals", "at/group/ended"])
        members = stored.json()
        want = ringkv.ConsumerGroup(
            self.at + "at/", self.at + "j/", [self.at + "seen/", self.at + "sum"], members.pop("id"), "active", stored.version,
        )
        self.assertEqual((self.group(), members), (want, {"journals": "../j/", "effects": ["../seen/", "../sum"], "state": "active"}))
        self.assertEqual((stored.content_type, ended.content_type, ended.text), (ringkv._GROUP_TYPE, ringkv._GROUP_TYPE, "0"))
        self.assertRaises(ringkv.ProtectedError, self.kv.delete_prefix, "at/")

    def test_from_now(self):
        self.append("{1}", "ab")
        self.old_journal("{2}", "ab")
        first = self.start(from_now=True)
        self.await_active()
        first.stop.set()
        first.result(PATIENCE)
        for name in ("{1}", "{2}", "{later}"):
            self.append(name, "cd")
        self.start(from_now=True)
        self.await_seen({"{1}": "cd", "{2}": "cd", "{later}": "cd"})

    def test_from_now_keeps_the_appends_during_the_creation(self):
        def late(start, *args):
            self.kv.txn().append("j/{1}", "c").touch(f"j/{{1}}/{1:019}").append("j/{1}-new", "e").append("j/{1}", "d").commit()
            self.append("{1}", "f")
            eventually("the watch has shown them", lambda: len(start._before) == 2)
            finish(start, *args)

        finish = ringkv._GroupStart._finish
        self.append("{1}", "ab")
        with mock.patch.object(ringkv._GroupStart, "_finish", late):
            self.start(from_now=True)
            self.await_seen({"{1}": "cdf", "{1}-new": "e"})

    def test_worker_waits_for_another_creator_which_is_no_member(self):
        names = [f"{{{i}}}" for i in range(20)]
        for name in names:
            self.append(name, "a")
        self.kv.put("at/live/workers/creator", "")
        with mock.patch.object(self.kv, "put_ephemeral", wraps=self.kv.put_ephemeral) as claim:
            self.start()
            eventually("it has tried twice", lambda: claim.call_count > 1)
        self.assertEqual((self.values("at/"), self.group().state), ({}, "starting"))
        self.define(state="active")
        self.await_seen(dict.fromkeys(names, "a"))

    def test_from_first_left_holds_only_for_the_creation(self):
        for name in ("{whole}", "{trimmed}", "{emptied}"):
            self.append(name, "abc")
        self.kv.trim("j/{trimmed}", keep=2)
        self.kv.delete_prefix("j/{emptied}/")
        first = self.start(from_first_left=True)
        self.await_seen({"{whole}": "abc", "{trimmed}": "bc"})
        first.stop.set()
        first.result(PATIENCE)
        self.append("{emptied}", "d")
        self.append("{later}", "ab")
        self.kv.delete(f"j/{{later}}/{1:019}")
        self.start(from_first_left=True)
        self.await_seen({"{whole}": "abc", "{trimmed}": "bc", "{emptied}": "d"})
        self.await_problems({"{later}": "trimmed"})

    def test_any_worker_continues_a_creation(self):
        self.append("{1}", "ab")
        self.append("{2}", "ab")
        self.define(state="starting", **{"from": "now"})
        self.place("{1}", 1).commit()
        self.start()
        self.await_seen({"{1}": "b"})
        self.assertEqual((self.numbers(), self.group().state), ({"{1}": 2, "{2}": 2}, "active"))

    def test_workers_create_a_group_together(self):
        names = [f"{{{i}}}" for i in range(100)]
        for name in names:
            self.append(name, "a")
        with mock.patch.multiple(ringkv, _PLACED=7, _SORTED=30):
            workers = [self.start(effects="seen/") for _ in range(3)]
            self.await_seen(dict.fromkeys(names, "a"))
        self.assertEqual((self.problems, [worker.done() for worker in workers]), ([], [False] * 3))

    def test_journal_that_is_deleted_during_the_creation_gets_no_position(self):
        def deleted_first(*args):
            self.managed().delete("j/{1}").delete_range("j/{1}/").commit()
            place(*args)

        place = ringkv._GroupStart._place
        self.append("{1}", "a")
        self.append("{2}", "a")
        with mock.patch.object(ringkv._GroupStart, "_place", deleted_first):
            self.start(from_now=True)
            self.await_active()
        self.assertEqual(self.numbers(), {"{2}": 1})

    def test_keys_of_an_earlier_group_need_the_command(self):
        self.append("{1}", "a")
        self.kv.put_many({"seen/{1}": "", "at2/{1}": "1.0"})
        for options, used in (({"effects": "seen/"}, "seen/"), ({"positions": "at2/"}, "at2/")):
            refusal = f"does not exist, but '{used}' has keys: .*ringkv group create"
            self.assertRaisesRegex(ringkv.InvalidRequestError, refusal, self.start(**options).result, PATIENCE)
        self.must("group", "create", self.at + "at/", "--journals", self.at + "j/", "--from", "first", "--yes")
        self.start(effects="seen/")
        self.await_seen({"{1}": "a"})

    def test_effects_may_exist_before_the_first_journal(self):
        self.kv.put("seen/{1}", "a")
        self.start(effects="seen/")
        self.await_active()

    def test_nodes_of_the_last_release(self):
        def answer(request, timeout):
            error = ringkv.InvalidRequestError("refused")
            if request.target == "/v1/consumer-groups":
                error.code = "method_not_allowed"
            elif b'"managed"' in (request.body or b""):
                error.code, error._where = "invalid_request", "/managed"
            else:
                return send(request, timeout)
            raise error

        send = self.kv._send
        self.append("{1}", "ab")
        with mock.patch.object(self.kv, "_send", answer):
            kv = self.kv
            for call in (kv.groups, self.start().result, lambda: kv.trim("j/{1}", keep=1), lambda: kv.delete_journal("j/{1}")):
                with self.assertRaisesRegex(ringkv.InvalidRequestError, "upgrade finish") as caught:
                    call()
                self.assertEqual(caught.exception.code, "upgrade_pending")

    def test_order_of_keys_is_that_of_partitions(self):
        keys = ["k" * length for length in range(1, 100)] + ["at/{7}", "{}{a}", "a{" + "ü" * 20 + "}b"]
        hashes = [ringkv._ring_hash(ringkv._full(self.kv._prefix, key)) for key in keys]
        count = self.kv._send(ringkv._Request("cluster", "GET", "/v1/cluster"), None).json()["partitions"]
        self.kv.put_many(dict.fromkeys(keys, ""))
        partitions = [int(self.kv._read("get", key, False, {}, None).headers["ringkv-partition"]) for key in keys]
        self.assertEqual([value * count >> 64 for value in hashes], partitions)


class TestAdoption(DefinitionTest):
    def test_positions_are_converted_by_the_rules_of_their_release(self):
        at = {name: self.old_journal(name, "ab") for name in ("{1}", "{any}", "{start}", "{none}", "{replaced}", "{stopped}", "{ahead}")}
        self.kv.touch(f"j/{{replaced}}/{1:019}")
        self.kv.put_many({
            "at/group/journals": "../j/", "at/{1}": at["{1}"][0], "at/{any}": "1.0", "at/{start}": "start", "at/{ahead}": "3.0",
            "at/{replaced}": at["{replaced}"][0], "at/{gone}": "2.0", "at/{stopped}": "1.0",
            "at/problems/{stopped}": json.dumps({"kind": "changed", "position": "1.0", "reason": "reset"}),
            "j/{emptied}": "2", "at/{emptied}": "2.0", "at/problems/{emptied}": '{"emptied":true}', "seen/{1}": "a",
        })
        with self.kv.watch(key="at/live/workers/creator") as members:
            self.start(from_now=True, effects="seen/")
            self.assertIn("delete", (event.kind for event in iter(lambda: members.poll(PATIENCE), None)), "old workers must scan")
        self.await_seen({"{1}": "ab", "{any}": "b", "{start}": "ab", "{none}": "ab"})
        changed = {"{replaced}": "1@changed", "{stopped}": "1@changed", "{ahead}": "3@changed", "{gone}": "2@changed"}
        self.await_problems(dict.fromkeys(changed, "changed"))
        self.assertEqual(self.values("at/"), {**changed, **dict.fromkeys(["{1}", "{any}", "{start}", "{none}", "{emptied}"], "2@0")})
        self.assertEqual({item.content_type for item in self.kv.list("at/{")}, {ringkv._POSITION_TYPE})
        self.assertEqual(self.values("at/problems/"), {})
        self.assertTrue(self.kv.get("at/group/journals").json()["adopted"], "a rollback to the start must know that")

    def test_busy_old_worker_does_not_hold_up_the_adoption(self):
        def overtaken(group, statuses):
            if self.group().state == "starting":
                self.kv.put("at/{1}", "1.0")
            return converted(group, statuses)

        converted = ringkv._Group.converted
        self.old_journal("{1}", "ab")
        self.old_journal("{2}", "ab")
        self.kv.put_many({"at/group/journals": "../j/", "at/{1}": "start"})
        with mock.patch.object(ringkv._Group, "converted", overtaken):
            self.start()
            self.await_seen({"{1}": "b", "{2}": "ab"})

    def test_turn_converts_a_position_that_an_old_worker_has_written_late(self):
        self.define()
        self.kv.put_many({"at/{1}": str(self.append("{1}", "a")), "at/{2}": str(self.append("{2}", "a")), "at/{3}": f"1.{2**50}"})
        self.append("{2}", "b")
        self.append("{3}", "ab")
        self.start()
        self.await_seen({"{2}": "b"})
        self.await_problems({"{3}": "changed"})
        eventually("all are protected", lambda: {item.content_type for item in self.kv.list("at/{")} == {ringkv._POSITION_TYPE})

    def test_unmarked_counter_without_a_position_waits_for_its_adoption(self):
        self.define()
        self.old_journal("{1}", "ab")
        self.start()
        self.await_problems({"{1}": "invalid", "{1}/": "invalid"})
        self.assertIn("ringkv journal adopt", self.problems[0].reason)
        self.must("journal", "adopt", self.at + "j/{1}")
        self.await_seen({"{1}": "ab"})


class TestEffects(DefinitionTest):
    def test_every_kind_of_write_counts(self):
        writes = {
            "{put}": lambda tx: tx.put("x", ""), "{add}": lambda tx: tx.add("seen"), "{delete}": lambda tx: tx.delete("x"),
            "{append}": lambda tx: tx.append("x/{1}", ""), "{range}": lambda tx: tx.delete_range("a{1}"),
            "{touch}": lambda tx: tx.touch("x"), "{positions}": lambda tx: tx.put("at/{good}", "9@0"),
            "{good}": lambda tx: tx.append("a{1}/j", "").delete_range("a{1}/x"),
        }

        def handle(tx, entry):
            record(tx, entry)
            if entry.text == "!":
                writes[entry.name](tx)

        for name in writes:
            self.append(name, "ab!")
        self.start(handle, effects=(prefix for prefix in ("seen/", "a{1}/", "at")))
        self.await_problems(dict.fromkeys(writes.keys() - {"{good}"}, "failing"))
        self.await_seen({**dict.fromkeys(writes, "ab"), "{good}": "ab!"})
        self.assertEqual({p.name for p in self.problems if "outside effects" not in p.reason}, {"{positions}"})

    def test_empty_effects_allow_no_write(self):
        self.append("{1}", "a")
        self.start(effects=[])
        self.await_problems({"{1}": "failing"})
        self.assertEqual((self.group().effects, self.values("seen/")), ([], {}))

    def test_workers_add_their_effects_and_others_keep_to_them(self):
        self.append("{1}", "a")
        for effects, want in ((None, None), ("seen/", ["seen/"]), (["seen/{", "more/"], ["seen/", "more/"])):
            worker = self.start(effects=effects)
            eventually("it may handle entries", lambda: any(w.admitted.is_set() for w in list(self.kv._workers)))
            self.await_seen({"{1}": "a"})
            worker.stop.set()
            worker.result(PATIENCE)
            self.assertEqual(self.group().effects, want and [self.at + prefix for prefix in want])
        self.append("{1}", "b")
        self.append("{2}", "x")
        self.start(lambda tx, entry: record(tx, entry) if entry.text == "b" else tx.add("x"))
        self.await_seen({"{1}": "ab"})
        self.await_problems({"{2}": "failing"})

    def test_commit_does_not_lift_the_protection_for_the_handler(self):
        self.append("{1}", "a")
        self.start(lambda tx, entry: tx.put(entry.journal, "0"))
        self.await_problems({"{1}": "failing"})
        self.assertIsInstance(self.problems[0].error, ringkv.ProtectedError)


class TestOperations(DefinitionTest):
    def test_turns_wait_unless_the_group_is_active(self):
        """The worker does not read the definition again by itself. The first turn reads alone, and the second shares its reads."""
        names = [f"{{{i}}}" for i in range(12)]
        self.append("{0}", "a")
        with mock.patch.object(ringkv, "_REPORT", 10 * PATIENCE):
            self.start(concurrency=1)
            self.await_seen({"{0}": "a"})
        [worker] = self.kv._workers
        self.define(state="rolling_back")
        for woken in (names[:1], names[1:]):
            for name in woken:
                self.append(name, "b")
            eventually("the journals are due", lambda: worker.due._journals.keys() >= set(woken))
            worker.admitted.set()
            eventually("a turn has found the state", lambda: not worker.admitted.is_set())
            self.assertEqual(self.values("seen/"), {"{0}": "a"})

    def test_worker_says_why_it_waits_and_then_goes_on(self):
        self.append("{1}", "a")
        self.define(state="rolling_back")
        with mock.patch.object(ringkv, "_STALL", 0.3):
            self.start(effects="seen/")
            self.await_problems({"": "failing"})
        self.assertIn("rolling_back", self.problems[0].reason)
        [worker] = self.kv._workers
        self.assertLess(worker._waits_since, time.monotonic(), "the wait counts as lag")
        self.assertEqual((self.group().effects, self.values("seen/")), (None, {}))
        self.define(state="active")
        self.await_seen({"{1}": "a"})

    def test_rollback_beside_workers(self):
        names, calls = [f"{{{i}}}" for i in range(10)], []
        for name in names:
            self.append(name, "a")
        for _ in range(2):
            self.start(lambda tx, entry: (calls.append(entry), record(tx, entry)), effects="seen/")
        self.await_seen(dict.fromkeys(names, "a"))
        with tempfile.TemporaryDirectory() as self.directory:
            file = os.path.join(self.directory, "backup")
            self.must("backup", file, "--prefix", self.at)
            for name in [*names, "{new}"]:
                self.append(name, "b")
            self.await_seen({**dict.fromkeys(names, "ab"), "{new}": "b"})
            self.kv.put("seen/{0}", "damaged")
            calls.clear()
            self.must("group", "rollback", self.at + "at/", file, "--yes")
        self.await_seen({**dict.fromkeys(names, "ab"), "{new}": "b"})
        self.assertEqual(({entry.text for entry in calls}, self.problems), ({"b"}, []))

    def test_worker_ends_when_its_group_is_gone(self):
        worker = self.start()
        self.await_active()
        self.managed().delete("at/group/journals").commit()
        self.assertRaisesRegex(ringkv.InvalidRequestError, "'at/' was deleted", worker.result, PATIENCE)
        self.assertIsNone(self.group())

    def test_every_worker_reports(self):
        for options, want in (({}, 300_000), ({"takeover": 600}, 600_000)):
            with mock.patch.object(ringkv._Worker, "_send_report") as send:
                worker = self.start(**options)
                eventually("it has reported", lambda: send.called)
                worker.stop.set()
                worker.result(PATIENCE)
            self.assertEqual(send.call_args.args[0]["max_lag_ms"], want)


if __name__ == "__main__":
    unittest.main()
