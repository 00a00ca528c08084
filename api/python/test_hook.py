"""Tests of the hook and the name of a client, and of the lines in docs/tracing.md, against real nodes."""

# mypy: ignore-errors

import contextlib
import contextvars
import inspect
import json
import os
import re
import sys
import types
import urllib.request
import uuid
from datetime import timedelta
from unittest import mock

import ringkv
import test_ringkv
from testcluster import PATIENCE

HERE = os.path.dirname(os.path.abspath(__file__))
TRACEPARENT = "00-5c1e0a7d93b24f68a1d7c0e4b8f2936a-7d3f19c2e5a8b604-01"

# The public methods that send no request, or only wait for events, or only call methods that reach the hook.
WITHOUT_HOOK = {
    "Client": {"close", "with_prefix", "txn", "lock", "claim", "consume"},  # test_consume shows that its transactions reach the hook
    "Txn": {"get", "list", "otherwise"},
    "Lock": {"check"},
    "Ephemeral": {"check"},
    "Watch": {"close", "poll"},
    "Follower": {"close", "poll"},  # test_journals shows that its reads reach the hook
}


def members(kind):
    return dict(inspect.getmembers(ringkv.Client)) if kind == "Client" else vars(getattr(ringkv, kind))


# For each other method: what calls it.
CALLS = {
    "Client.get": lambda kv: kv.get("k"),
    "Client.exists": lambda kv: kv.exists("k"),
    "Client.get_many": lambda kv: kv.get_many(["k", "x"]),
    "Client.put_many": lambda kv: kv.put_many({"k": "1", "x": "2"}),
    "Client.put": lambda kv: kv.put("k", "1"),
    "Client.put_json": lambda kv: kv.put_json("k", 1),
    "Client.delete": lambda kv: kv.delete("k"),
    "Client.delete_prefix": lambda kv: kv.delete_prefix("k"),
    "Client.touch": lambda kv: kv.touch("k"),
    "Client.add": lambda kv: kv.add("k"),
    "Client.patch": lambda kv: kv.patch("doc", {}),
    "Client.append": lambda kv: kv.append("{new}", "x"),
    "Client.follow": lambda kv: kv.follow("{j}").close(),
    "Client.entries": lambda kv: list(kv.entries("{j}")),
    "Client.seek": lambda kv: kv.seek("{j}", "at", timedelta(days=1)),
    "Client.delete_journal": lambda kv: kv.delete_journal("{none}", no_consumers=True),
    "Client.trim": lambda kv: kv.trim("{j}", keep=1, no_consumers=True),
    "Client.groups": lambda kv: kv.groups(),
    "Client.put_ephemeral": lambda kv: kv.put_ephemeral("e", ""),
    "Client.list": lambda kv: list(kv.list()),
    "Client.count": lambda kv: kv.count(),
    "Client.totals": lambda kv: kv.totals(),
    "Client.create_index": lambda kv: kv.create_index("hooked", "", ["/n"], all_keys=True),
    "Client.indexes": lambda kv: kv.indexes(),
    "Client.query": lambda kv: list(kv.query("hooked")),
    "Client.query_page": lambda kv: kv.query_page("hooked"),
    "Client.drop_index": lambda kv: kv.drop_index("hooked"),
    "Client.run_transaction": lambda kv: kv.run_transaction(lambda tx: tx.put("k", "2")),
    "Client.update": lambda kv: kv.update("k", lambda old: "2"),
    "Client.update_all": lambda kv: kv.update_all("doc", lambda item: {"n": 1}, progress_key="progress"),
    "Client.watch": lambda kv: kv.watch("k").close(),
    "Txn.commit": lambda kv: kv.txn().put("k", "2").commit(),
    "Tx.get": lambda tx: tx.get("k"),
    "Tx.get_many": lambda tx: tx.get_many(["k", "l"]),
    "Tx.check": lambda tx: tx.check(),  # after a listing, which needs a check
    "Tx.list": lambda tx: tx.list("{a}"),
    "Lock.acquire": lambda lock: lock.acquire(),
    "Lock.release": lambda lock: lock.release(),
    "Lock.close": lambda lock: lock.close(),
    "Ephemeral.close": lambda key: key.close(),
}


class HookTest(test_ringkv.NodesTest):
    def setUp(self):
        super().setUp()
        self.calls, self.sent = [], []
        self.hooked = ringkv.Client(*self.cluster.addresses, timeout=PATIENCE, hook=self.hook, name="checkout").with_prefix(self.at)
        self.addCleanup(self.hooked.close)
        exchange = ringkv._exchange

        def recorded(connection, node, request, headers, deadline):
            if request.target != "/v1/cluster":
                self.sent.append(headers.get("traceparent"))
            return exchange(connection, node, request, headers, deadline)

        patch = mock.patch.object(ringkv, "_exchange", recorded)
        patch.start()
        self.addCleanup(patch.stop)

    @contextlib.contextmanager
    def hook(self, call):
        call.traceparent = TRACEPARENT
        yield
        self.calls.append(call)

    def last(self):
        call = self.calls[-1]
        return call.op, call.key, call.attempts, call.outcome, type(call.error)


class TestHook(HookTest):
    def test_no_method_is_forgotten(self):
        public = {
            f"{kind}.{name}" for kind in ringkv.__all__ for name, member in members(kind).items()
            if inspect.isfunction(member) and not name.startswith("_") and name not in WITHOUT_HOOK.get(kind, ())
            and not hasattr(getattr(ringkv, kind), "__dataclass_fields__")
            and not kind.startswith("Async")  # test_async shows that they make the calls of the blocking classes
        }
        self.assertEqual(public, set(CALLS), "a method that sends requests needs @_hooked, and an entry in CALLS")

    def test_every_call_reaches_the_hook_once(self):
        for name, call in CALLS.items():
            with self.subTest(name), contextlib.ExitStack() as stack:

                def check(receiver):
                    del self.calls[:]
                    call(receiver)
                    self.assertEqual([(c.error, c.attempts > 0) for c in self.calls], [(None, True)], self.calls)

                kv = self.hooked.with_prefix("indexes/" if "index" in name or "query" in name else name + "/")
                kv.put_many({"k": "1", "doc": "{}", "{j}": "0"})
                if name.startswith("Tx."):
                    kv.run_transaction(lambda tx: (tx.list("{b}"), check(tx)))
                elif name.startswith("Lock."):
                    lock = stack.enter_context(contextlib.closing(kv.lock("l")))
                    if name != "Lock.acquire":
                        lock.acquire()
                    check(lock)
                else:
                    check(kv.put_ephemeral("e", "") if name.startswith("Ephemeral.") else kv)

    def test_background_work_does_not_reach_the_hook(self):
        with self.hooked.lock("l", ttl=3), self.hooked.put_ephemeral("e", "", ttl=3), self.kv.watch(key=self.at + "e") as renewals:
            self.assertEqual(renewals.poll(PATIENCE).kind, "put")
        want = [("lock", "l"), ("put ephemeral", "e"), ("close ephemeral", "e"), ("unlock", "l")]
        self.assertEqual([(c.op, c.key) for c in self.calls], want)

    def test_attempts_outcome_and_error(self):
        kv, none = self.hooked, type(None)
        kv.get(key=b"k")
        self.assertEqual(self.last(), ("get", "k", 1, "", none))
        self.assertIn(self.calls[-1].node, self.cluster.addresses)
        kv.put("k", "1")
        self.assertEqual(self.last(), ("put", "k", 1, "committed", none))
        with self.assertRaises(ringkv.ConditionFailedError):
            kv.put("k", "1", if_absent=True)
        self.assertEqual(self.last(), ("put", "k", 1, "aborted", ringkv.ConditionFailedError))

        def change(old):
            if old.text == "1":
                kv.put("k", "2")
            return "3"

        del self.calls[:]
        kv.update("k", change)
        self.assertEqual([(c.op, c.attempts) for c in self.calls], [("put", 1), ("update", 2)])
        self.assertEqual(set(self.sent), {TRACEPARENT})

        with mock.patch.object(ringkv, "_exchange", side_effect=ConnectionResetError()), self.assertRaises(ringkv.OutcomeUnknownError):
            kv.put("k", "4", timeout=1)
        self.assertEqual(self.calls[-1].outcome, "unknown")

    def test_interrupted_write_is_not_reported_as_aborted(self):
        exchange = ringkv._exchange

        def interrupted(connection, node, request, headers, deadline):
            answer = exchange(connection, node, request, headers, deadline)
            if request.write:
                raise KeyboardInterrupt
            return answer

        with mock.patch.object(ringkv, "_exchange", interrupted), self.assertRaises(KeyboardInterrupt):
            self.hooked.put("k", "1")
        self.assertEqual((self.calls[-1].outcome, self.hooked.get("k").text), ("unknown", "1"))

    def test_each_page_of_a_listing_is_a_call(self):
        self.hooked.put_many({f"k{i:03}": "" for i in range(501)})
        for item in self.hooked.list("k"):
            if item.key == "k000":
                self.hooked.get(item.key)
        self.hooked.get_many(key for key in ["k000", "x"] if self.hooked.exists(key))
        want = [("put many", "", 501), ("list", "k", 0), ("get", "k000", 0), ("list", "k", 0)]
        want += [("exists", "k000", 0), ("exists", "x", 0), ("get many", "", 1)]
        self.assertEqual([(c.op, c.key, c.batch_size) for c in self.calls], want)

    def test_name(self):
        self.hooked.put_many({str(i): "" for i in range(500)})
        with urllib.request.urlopen(f"http://{self.cluster.addresses[0]}/v1/cluster/hot") as answer:
            self.assertIn("127.0.0.1 (checkout)", [c["name"] for c in json.load(answer)["clients"]])
        for name in ("two words", "a\r\nX: b", "a\n", "grün", "x" * 65, None):
            self.assertRaises(ValueError, ringkv.Client, name=name)


def opentelemetry():
    """Returns the modules to patch in, and a function that lists the ended spans as (name, span id, attributes, failed, events).

    It uses OpenTelemetry's SDK if that is installed, and otherwise a stand-in with the few names that the manual uses.
    """
    with contextlib.suppress(ImportError):
        from opentelemetry import trace
        from opentelemetry.sdk.trace import TracerProvider, export
        from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

        provider, exporter = TracerProvider(), InMemorySpanExporter()
        provider.add_span_processor(export.SimpleSpanProcessor(exporter))
        trace.set_tracer_provider(provider)
        return {}, lambda: [
            (s.name, f"{s.context.span_id:016x}", dict(s.attributes), not s.status.is_ok, list(s.events))
            for s in exporter.get_finished_spans()
        ]

    ended, current, space = [], contextvars.ContextVar("span"), types.SimpleNamespace

    @contextlib.contextmanager
    def start_as_current_span(name, kind, attributes):
        span_id, statuses = uuid.uuid4().hex[:16], []
        token = current.set(span_id)
        yield space(set_attribute=attributes.__setitem__, set_status=statuses.append)
        current.reset(token)
        ended.append((name, span_id, attributes, statuses == ["error"], []))

    tracer = space(start_as_current_span=start_as_current_span)
    trace = space(get_tracer=lambda name: tracer, SpanKind=space(CLIENT=3), StatusCode=space(ERROR="error"))
    propagate = space(inject=lambda headers: headers.update(traceparent=f"00-{uuid.uuid4().hex}-{current.get()}-01"))
    return {"opentelemetry": space(trace=trace, propagate=propagate)}, lambda: ended


class TestManual(HookTest):
    def test_lines_of_the_manual(self):
        with open(os.path.join(HERE, "..", "..", "docs", "tracing.md"), encoding="utf-8") as page:
            [lines] = re.findall(r"```python\n(.*?)```", page.read(), re.S)
        modules, ended = opentelemetry()
        program = {}
        with mock.patch.dict(sys.modules, modules), mock.patch.dict(os.environ, RINGKV_NODES=",".join(self.cluster.addresses)):
            exec(lines, program)
        with program["kv"] as kv:
            kv.put(self.at + "private", "private")
            with self.assertRaises(ringkv.ConditionFailedError):
                kv.put(self.at + "private", "private", if_absent=True)
            self.assertEqual(len(list(kv.list(self.at))), 1)
            self.assertRaises(ringkv.InvalidRequestError, kv.put, self.at + "private", "", ttl=1, keep_ttl=True)
            with self.kv.lock(self.at + "private"):
                self.assertRaises(ringkv.LockHeldError, kv.lock(self.at + "private", wait=0).__enter__)
        spans = ended()
        want = [("put", None, False), ("put", None, False), ("list", None, False)]
        want += [("put", "InvalidRequestError", True), ("lock", None, False)]
        self.assertEqual([(s[0], s[2].get("error.type"), s[3]) for s in spans], want)
        self.assertEqual([header.split("-")[2] for header in self.sent if header], [s[1] for s in spans])
        self.assertLessEqual({f"{s[2]['server.address']}:{s[2]['server.port']}" for s in spans}, set(self.cluster.addresses))
        self.assertNotIn("private", repr(spans))
        self.assertEqual([s[4] for s in spans], [[]] * 5)
