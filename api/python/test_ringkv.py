"""Tests of the client against real nodes."""

import contextlib
import functools
import gzip
import json
import os
import ssl
import subprocess
import tempfile
import threading
import unittest
import urllib.request
from typing import Any, List, Optional, cast
from unittest import mock

import ringkv
import testcluster
from testcluster import PATIENCE, in_threads


class NodesTest(unittest.TestCase):
    """Has a client of the shared cluster, and a prefix that no other test uses."""

    def setUp(self) -> None:
        self.cluster = testcluster.shared()
        self.kv = ringkv.Client(*self.cluster.addresses, timeout=PATIENCE)
        self.addCleanup(self.kv.close)
        self.at = self.id().rpartition(".")[2] + "/"


class TestKeys(NodesTest):
    def test_text_and_bytes(self) -> None:
        self.kv.put(self.at + "ü", "grün")
        self.kv.put((self.at + "ü").encode() + b"\xff", b"\x00\xff", ttl=3600)
        first, second = self.kv.list(self.at)
        self.assertEqual((first.key, first.text, first.ttl), (self.at + "ü", "grün", None))
        self.assertEqual((second.key, second.value), (self.at + "ü\udcff", b"\x00\xff"))
        again = self.kv.get(second.key)
        assert again and again.ttl
        self.assertEqual((again.key, again.value, again.version), (second.key, second.value, second.version))
        self.assertGreater(again.ttl, 3500)
        self.assertLessEqual(again.ttl, 3600.001)  # a node rounds the deadline up, so that no key expires early
        self.assertIsNone(self.kv.get(self.at))

    def test_values_are_not_parsed(self) -> None:
        self.kv.put(self.at, "[" * 5000)
        with mock.patch.object(ringkv._Answer, "problem", side_effect=AssertionError("the value is parsed")):
            self.assertEqual(getattr(self.kv.get(self.at), "value"), b"[" * 5000)

    def test_many(self) -> None:
        values = {f"{i}": bytes([i % 256]) for i in range(1100)}
        kv = self.kv.with_prefix(self.at)
        written = kv.put_many(values, ttl=3600, content_type="text/x")
        *items, absent = kv.get_many([*values, "absent"])
        self.assertIsNone(absent)
        got = [(i.key, i.value, i.version, i.content_type, bool(i.ttl)) for i in items if i]
        self.assertEqual(got, [(k, v, w.version, "text/x", True) for (k, v), w in zip(values.items(), written)])
        with self.assertRaises(ringkv.InvalidRequestError) as caught:
            kv.put_many({"k" * 2000: "", "good": ""})
        self.assertEqual([type(r) for r in caught.exception.results], [ringkv.InvalidRequestError, ringkv.Written])

    def test_count_touch_and_delete_prefix(self) -> None:
        kv = self.kv.with_prefix(self.at)
        kv.put_many({**{f"logs/{i}": "x" for i in range(1100)}, "logs": "stays"})
        self.assertEqual((kv.count("logs/"), kv.count()), (1100, 1101))
        self.assertEqual((kv.touch("logs", 3600), kv.touch("absent", 3600)), (True, False))
        self.assertGreater(getattr(kv.get("logs"), "ttl"), 3000)
        kv.touch("logs")
        self.assertEqual(kv.delete_prefix("logs/"), 1100)
        self.assertEqual([(item.key, item.text, item.ttl) for item in kv.list()], [("logs", "stays", None)])

    def test_exists(self) -> None:
        self.kv.put(self.at + "empty", "")
        self.assertEqual([self.kv.exists(self.at + "empty"), self.kv.exists(self.at)], [True, False])

    def test_update_keeps_the_encoding(self) -> None:
        url = f"http://{self.cluster.addresses[0]}/v1/kv/{self.at}"
        for kind in ("text/plain", "application/octet-stream"):
            headers = {"Content-Type": kind, "Content-Encoding": "gzip"}
            urllib.request.urlopen(urllib.request.Request(url, gzip.compress(b"a"), headers, method="PUT")).close()
            self.kv.update(self.at, lambda old: gzip.compress(gzip.decompress(old.value) + b"b") if old else None)
            with urllib.request.urlopen(url) as response:
                self.assertEqual({name: response.headers[name] for name in headers}, headers)
                self.assertEqual(gzip.decompress(response.read()), b"ab")

    def test_conditions(self) -> None:
        key = self.at + "a"
        version = self.kv.put(key, "1", if_absent=True).version
        with self.assertRaisesRegex(ringkv.ConditionFailedError, f"put '{key}'.*has version {version}") as caught:
            self.kv.put(key, "2", if_absent=True)
        self.assertEqual(caught.exception.version, version)
        self.kv.put(key, "2", if_version=version)
        with self.assertRaises(ringkv.ConditionFailedError):
            self.kv.delete(key, if_version=version)
        self.kv.delete(key, if_exists=True)
        with self.assertRaises(ringkv.ConditionFailedError) as caught:
            self.kv.put(key, "3", if_exists=True)
        self.assertEqual(caught.exception.version, 0)

    def test_update_keeps_any_content_type(self) -> None:
        key = self.at + "a"
        for kind in ('application/pdf; name="Grüße.pdf"', 'application/pdf; name="Gr\udcfcn.pdf"'):
            self.kv.put(key, "1", content_type=kind)
            self.kv.update(key, lambda old: "2")
            self.assertEqual(getattr(self.kv.get(key), "content_type"), kind)

    def test_watch_of_a_key_with_its_state(self) -> None:
        key = self.at + "k"
        self.kv.put(key, "1")
        with self.kv.watch(key=key, initial=True) as watch:
            state = [next(watch) for _ in range(3)]
            self.kv.put(key + "2", "other")
            self.kv.put(key, "2")
            self.assertEqual(next(watch).value, b"2")
        got = [(e.kind, e.value, e.cursor == "initial") for e in state]
        self.assertEqual(got, [("reset", None, True), ("put", b"1", True), ("ready", None, False)])
        self.assertRaises(ringkv.InvalidRequestError, self.kv.watch, key, cursor=state[2].cursor)
        self.assertRaises(ringkv.InvalidRequestError, self.kv.watch, key="")

    def test_expiry_and_content_type(self) -> None:
        key = self.at + "a"
        self.kv.put(key, "{}", ttl=3600, content_type="application/json")
        self.kv.update(key, lambda old: json.dumps({"n": len(old.json()) if old else None}))
        item = self.kv.get(key)
        assert item and item.ttl
        self.assertEqual((item.json(), item.content_type), ({"n": 0}, "application/json"))
        self.assertEqual(self.kv.txn().touch(key).commit()[0].version, item.version + 1)
        self.assertIsNone(getattr(self.kv.get(key), "ttl"))
        with self.assertRaises(ringkv.ConditionFailedError) as caught:
            self.kv.txn().touch(self.at, 5).commit()
        self.assertEqual(caught.exception.failed[0].code, "absent")
        with self.kv.watch(self.at) as watch:
            self.kv.put(key, "", ttl=3600)
            self.assertTrue(getattr(watch.poll(PATIENCE), "ttl"))
        self.kv.add(self.at, ttl=3600)
        self.assertTrue(getattr(self.kv.get(self.at), "ttl"))

    def test_long_listing_gets_long_pages(self) -> None:
        keys = [f"{self.at}{i:04}" for i in range(9500)]
        self.kv.put_many(dict.fromkeys(keys, "x"))
        for limit in (None, 9000, 2500):
            with mock.patch.object(self.kv, "_send", wraps=self.kv._send) as send:
                self.assertEqual([item.key for item in self.kv.list(self.at, keys_only=True, limit=limit)], keys[:limit])
            self.assertLessEqual(send.call_count, 5)  # an ordinary page has 500 keys

    def test_list_has_all_pages(self) -> None:
        keys = [f"{self.at}{i:04}" for i in range(1100)]
        for start in range(0, len(keys), 550):
            txn = self.kv.txn()
            for key in keys[start : start + 550]:
                txn.put(key, "x")
            txn.commit()
        self.assertEqual([item.key for item in self.kv.list(self.at, keys_only=True)], keys)
        self.assertEqual([item.key for item in self.kv.list(self.at, limit=700)], keys[:700])
        self.assertEqual([item.key for item in self.kv.list(self.at, limit=700, reverse=True)], keys[:-701:-1])
        for limit in (None, 5, 1050):
            self.assertEqual([item.key for item in self.kv.list(self.at, limit=limit, snapshot=True)], keys[:limit])
        middle = self.kv.list(self.at, start=keys[3], end=keys[5])
        self.assertEqual([(item.key, item.value) for item in middle], [(keys[3], b"x"), (keys[4], b"x")])

    def test_errors_say_what_to_do(self) -> None:
        def wrong(argument: object) -> Any:
            return argument

        nobody, number = testcluster.free_address(), cast(str, 5)
        cases: List[Any] = [
            (lambda: ringkv.Client(nobody).get("a"), ringkv.UnavailableError, f"get 'a': no answer from {nobody}.*Check the addresses"),
            (lambda: ringkv.Client("n1"), ValueError, "node 'n1': want host:port"),
            (lambda: self.kv.get(""), ringkv.InvalidRequestError, "the key is empty"),
            (lambda: self.kv.put("a" * 1025, ""), ringkv.InvalidRequestError, "1025 bytes is larger than 1024"),
            (lambda: self.kv.put("a", number), TypeError, "value is of type int: pass str or bytes"),
            (lambda: self.kv.put("a", "", ttl=0), ringkv.InvalidRequestError, "ttl is 0: want 0.001 to 315,360,000 seconds"),
            (lambda: self.kv.put("a", "", ttl=wrong("30s")), ValueError, "'30s': pass seconds as a number, such as 30"),
            (lambda: self.kv.put("a", "", ttl=wrong([30])), TypeError, "of type list: pass seconds or a timedelta"),
            (lambda: self.kv.lock("a", ttl=0), ringkv.InvalidRequestError, "ttl is 0: want 0.1 to 86,400 seconds"),
            (lambda: self.kv.txn().if_lock(wrong("nightly")), TypeError, "lock is of type str: pass what Client.lock has returned"),
            (lambda: self.kv.watch(cursor=wrong(17)), TypeError, "cursor is of type int: pass the cursor of an event"),
            (lambda: self.kv.put_many(wrong(["a"])), TypeError, "values is of type list: pass a dict"),
            (lambda: self.kv.delete_prefix(""), ringkv.InvalidRequestError, "the prefix is empty"),
            (lambda: ringkv.Client("https://n1:1"), ValueError, "https needs ca or a token: pass ca"),
            (lambda: ringkv.Client(self.cluster.nodes[0].peer).get("a"), ringkv.InvalidRequestError, "peer port.*--http address"),
            (lambda: self.kv.put("a", "", idempotency_key="a\n"), ringkv.InvalidRequestError, "want 1 to 256 visible"),
            (lambda: self.kv.watch(cursor="x"), ringkv.InvalidRequestError, "cursor"),
        ]
        for call, kind, text in cases:
            with self.subTest(text), self.assertRaisesRegex(kind, text):
                call()


class TestTransactions(NodesTest):
    def test_results_are_the_keys_afterwards(self) -> None:
        a, b = self.at + "a", self.at + "b"
        txn = self.kv.txn().if_absent(a).put(a, "1").add(a, 4).get(b).delete(a)
        result = txn.commit()
        self.assertTrue(result.succeeded)
        self.assertEqual([item and item.value for item in result.items], [b"1", b"5", None, None])
        with self.assertRaises(KeyError):
            result[2]
        other = self.kv.txn().if_exists(a).put(b, "x").otherwise().put(b, "y").commit()
        self.assertFalse(other.succeeded)
        self.assertEqual(other[0].text, "y")

    def test_add_keeps_bounds(self) -> None:
        self.assertEqual([self.kv.add(self.at, 3, max=5), self.kv.add(self.at)], [3, 4])
        with self.assertRaises(ringkv.ConditionFailedError) as caught:
            self.kv.add(self.at, 2, max=5)
        self.assertEqual([(f.section, f.index, f.code) for f in caught.exception.failed], [("then", 0, "bound")])

    def test_idempotency_key_gives_the_first_answer(self) -> None:
        txn = self.kv.txn().add(self.at)
        first, second = (txn.commit(idempotency_key=self.at) for _ in range(2))
        self.assertEqual([(r[0].number, r.replayed) for r in (first, second)], [(1, False), (1, True)])
        with self.assertRaisesRegex(ringkv.InvalidRequestError, "idempotency key"):
            self.kv.put(self.at, "", idempotency_key=self.at)
        refused = self.kv.txn().if_absent(self.at).delete(self.at)
        for replayed in (False, True):
            with self.assertRaises(ringkv.ConditionFailedError) as caught:
                refused.commit(idempotency_key=self.at + "refused")
            self.assertEqual(caught.exception.replayed, replayed)

    def test_functions_run_until_nobody_was_faster(self) -> None:
        def move(tx: ringkv.Tx) -> None:
            a, b = tx.get(self.at + "a"), tx.get(self.at + "b")
            if a and b and a.number + b.number != 100:
                raise AssertionError("it has read different moments, and was not run again")
            left = a.number if a else 100
            tx.put(self.at + "a", str(left - 1)).put(self.at + "b", str(101 - left))

        def work() -> None:
            for _ in range(10):
                self.kv.run_transaction(move)
                self.kv.update(self.at + "n", lambda old: str(old.number + 1 if old else 1))

        in_threads(work, work, work)
        self.assertEqual([i.number for i in self.kv.list(self.at)], [70, 30, 30])

    def test_functions_see_their_own_writes(self) -> None:
        def change(tx: ringkv.Tx) -> Optional[ringkv.Item]:
            self.assertIsNone(tx.get(self.at))
            seen = tx.put(self.at, "x").get(self.at)
            assert seen
            self.assertEqual(seen.value, b"x")
            return tx.delete(self.at).get(self.at)

        self.assertIsNone(self.kv.run_transaction(change))
        with self.assertRaises(ZeroDivisionError):
            self.kv.run_transaction(lambda tx: tx.put(self.at, str(1 // 0)))
        self.assertIsNone(self.kv.get(self.at))


class TestLocks(NodesTest):
    def test_is_renewed_and_excludes_others(self) -> None:
        with self.kv.lock(self.at, ttl=0.5) as lock:
            self.assertFalse(lock.lost.wait(1))
            self.assertFalse(self.kv.lock(self.at).acquire(0))
            with self.assertRaisesRegex(ringkv.LockHeldError, "is held by"):
                self.kv.lock(self.at, wait=0.01).__enter__()
            self.kv.txn().if_lock(lock).put(self.at, "x").commit()
        with self.assertRaisesRegex(ringkv.LockLostError, "not acquired"):
            self.kv.txn().if_lock(lock)
        with self.kv.lock(self.at, wait=0) as later:
            self.assertGreater(later.token, lock.token)
            self.assertFalse(later.done.is_set())
        self.assertEqual([later.done.is_set(), later.lost.is_set()], [True, False])

    def test_acquire_takes_the_wait_of_its_lock(self) -> None:
        with self.kv.lock(self.at) as held:
            self.assertEqual([self.kv.lock(self.at, wait=wait).acquire() for wait in (0, 0.01)], [False, False])
            self.assertFalse(self.kv.lock(self.at, wait=10 * PATIENCE).acquire(0))
        with contextlib.closing(self.kv.lock(self.at, wait=0)) as later:
            self.assertTrue(later.acquire(float("inf")) and later.token > held.token)

    def test_owner_is_not_replaced(self) -> None:
        for owner in ("", "caf\udce9"):
            self.assertRaisesRegex(ringkv.InvalidRequestError, "owner", self.kv.lock, self.at, owner=owner)

    def test_loss_is_told(self) -> None:
        with self.assertRaisesRegex(ringkv.LockLostError, "stop the work"):
            with self.kv.lock(self.at, ttl=0.6) as lock:
                txn = self.kv.txn().if_lock(lock).put(self.at, "x")
                lock._send("take away", "DELETE", None)
                with self.assertRaises(ringkv.LockLostError):
                    txn.commit()
                self.assertTrue(lock.done.wait(PATIENCE) and lock.lost.is_set())


class TestKill(NodesTest):
    """Nodes are killed while threads write, a watch reads and a lock is held."""

    def test_nothing_is_lost_or_done_twice(self) -> None:
        stop, done = threading.Event(), [0] * 4
        watch = self.kv.watch(self.at + "log/")

        def work(worker: int) -> None:
            while not stop.is_set():
                n = done[worker]
                self.kv.add(self.at + "count")
                self.kv.put(f"{self.at}log/{worker}/{n}", str(n), if_absent=True)  # a second copy would be refused
                with self.kv.lock(self.at, ttl=60):  # one that nobody releases would stop all
                    value = self.kv.get(self.at + "sum")
                    self.kv.put(self.at + "sum", str(value.number + 1 if value else 1))
                done[worker] = n + 1

        def kill() -> None:
            try:
                for i in range(2):
                    before = sum(done)
                    testcluster.eventually("the workers go on", lambda: sum(done) > before + 8)
                    self.cluster.restart(i)
            finally:
                stop.set()

        in_threads(kill, *(functools.partial(work, w) for w in range(len(done))))
        total = sum(done)
        self.assertEqual([self.kv.add(self.at + "count", 0), self.kv.add(self.at + "sum", 0)], [total, total])
        seen: List[str] = []
        while len(seen) < total:
            event = watch.poll(PATIENCE)
            assert event, f"only {len(seen)} of {total} events"
            seen.append(event.key)
        self.assertEqual(sorted(seen), sorted(f"{self.at}log/{w}/{n}" for w, d in enumerate(done) for n in range(d)))
        self.assertIsNone(watch.poll(0))
        watch.close()


def secured_node(test: unittest.TestCase, directory: str, secret: str, ca: str) -> testcluster.Node:
    """Writes the files secret and ca, and starts a node with them."""
    run("secret", secret)
    write(ca, run("ca", "--secret-file", secret))
    node = testcluster.Node("secured", directory, "--secret-file", secret)
    node.start()
    test.addCleanup(node.kill)
    testcluster.eventually("the node listens", node.listens)  # a command soon gives up on an address that refuses it
    return node


class TestSecured(unittest.TestCase):
    def test_token_files_of_windows(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "token")
            for encoding in ("utf-8-sig", "utf-16"):
                with open(path, "wb") as file:
                    file.write("# shop\r\nt0k\r\n".encode(encoding))
                with ringkv.Client("127.0.0.1:1", token_file=path) as kv:
                    self.assertEqual(kv._cluster.credentials.read_token(), "t0k")
            write(path, "t0k" + " " * 65536)
            with self.assertRaisesRegex(ValueError, "larger than 65536 bytes"):
                ringkv.Client("127.0.0.1:1", token_file=path)

    def test_wider_token_is_read_after_403(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            secret, ca, path = (os.path.join(directory, name) for name in ("secret", "ca.pem", "token"))
            node = secured_node(self, directory, secret, ca)

            def token(prefix: str) -> str:
                access = ("--secret-file", secret, "--node", node.http, "--timeout", "100s")
                rights = ("--read", prefix, "--write", prefix) if prefix else ("--read-all", "--write-all")
                return run("token", "create", "test", "--ttl", "5m", *rights, *access)

            write(path, token("shop/a/"))
            with ringkv.Client(node.http, ca=ca, token_file=path) as kv:
                kv.put("shop/a/1", "1")
                write(path, token("shop/"))
                kv.put("shop/b/1", "1")
                item = kv.get("shop/b/1")
                self.assertEqual(item and item.text, "1")
                write(path, token(""))
                self.assertEqual(len(kv.put_many({"shop/c": "1", "other": "1"})), 2)

    def test_token_and_certificates(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            secret, ca, token = (os.path.join(directory, name) for name in ("secret", "ca.pem", "token"))
            node = secured_node(self, directory, secret, ca)
            rights = ("--read", "shop/", "--write", "shop/", "--secret-file", secret, "--node", node.http, "--timeout", "100s")
            valid = run("token", "create", "shop", *rights)
            write(token, valid)
            with ringkv.Client(node.http, ca=ca, token_file=token, timeout=PATIENCE) as kv:
                assert kv._cluster.credentials.tls
                kv._cluster.credentials.tls.context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
                watch = kv.watch("shop/")
                kv.put("shop/a", "1")
                event = watch.poll(PATIENCE)
                assert event
                self.assertEqual(event.value, b"1")
                with kv.lock("shop/lock", wait=1):
                    pass
                watch.close()
                with self.assertRaisesRegex(ringkv.AccessDeniedError, "other"):
                    kv.get("other")
                with self.assertRaisesRegex(ringkv.AccessDeniedError, 'for "k"$'):
                    kv.with_prefix("other/").get("k")
            with ringkv.Client(node.http, ca=ca, token_file=token, timeout=PATIENCE, exactly_once=False) as kv:
                kv.put("shop/a", "1")
                assert node.process
                node.process.terminate()  # it sends a close_notify
                node.process.wait()
                self.assertEqual([connection.usable() for connection in kv._cluster.nodes[0].idle], [False])
                node.start()
                kv.put("shop/a", "1")
            write(token, "x" * 40)
            with ringkv.Client(node.http, ca=ca, token_file=token, timeout=PATIENCE) as kv:
                with self.assertRaisesRegex(ringkv.AccessDeniedError, "token"):
                    kv.get("shop/a")
                write(token, valid)
                self.assertIsNotNone(kv.get("shop/a"))
            with self.assertRaisesRegex(ringkv.AccessDeniedError, "token"):
                ringkv.Client(node.http, ca=ca, token="x" * 40).get("shop/a")
            with self.assertRaisesRegex(ringkv.InvalidRequestError, "pass ca and token_file"):
                ringkv.Client(node.http).get("shop/a")
            with self.assertRaisesRegex(ringkv.UnavailableError, "certificate"):
                ringkv.Client(node.http, token="x").get("shop/a")
            right = run("ca", "--secret-file", secret)
            run("secret", secret + ".old")
            old = run("ca", "--secret-file", secret + ".old")
            write(ca, old)
            with ringkv.Client(node.http, ca=ca, token_file=token, timeout=PATIENCE) as kv:
                kv._cluster.met = True  # as if the secret had been replaced since
                for text in (old, "", right[:99], None):
                    if text is None:
                        os.remove(ca)
                    else:
                        write(ca, text)
                    with self.assertRaises(ringkv.UnavailableError) as caught:
                        kv.get("shop/a", timeout=0.5)
                    if "CERTIFICATE_VERIFY_FAILED" in str(caught.exception):  # on a busy machine the handshake may time out
                        self.assertRegex(str(caught.exception), 'Write the output of "ringkv ca" into the file of ca or RINGKV_CA$')
                write(ca, right)
                self.assertIsNotNone(kv.get("shop/a"))
            write(token, "x" * 40)
            with ringkv.Client(node.http, ca=ca, token_file=token, timeout=PATIENCE) as kv:
                with self.assertRaises(ringkv.AccessDeniedError):
                    kv.get("shop/a")
                write(ca, old)
                write(token, valid)
                with self.assertRaises(ringkv.Error):  # the kept connection of a deleted authority must not get the new token
                    kv.get("shop/a", timeout=0.5)


def run(*args: str) -> str:
    return subprocess.run([testcluster.binary(), *args], check=True, stdout=subprocess.PIPE, text=True).stdout


def write(path: str, text: str) -> None:
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


if __name__ == "__main__":
    unittest.main()
