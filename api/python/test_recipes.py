"""Runs the recipes in Python as programs, and kills them and a node meanwhile."""

import os
import subprocess
import sys
import tempfile
import unittest
import urllib.request
from typing import Dict, List, Optional

import ringkv
import testcluster
from testcluster import PATIENCE, eventually, in_threads

HERE = os.path.dirname(os.path.abspath(__file__))
RECIPES = os.path.join(HERE, "..", "..", "recipes")


class Program:
    """A running recipe."""

    def __init__(self, test: "TestRecipes", path: str, *args: str) -> None:
        self.output = tempfile.NamedTemporaryFile("w")
        test.addCleanup(self.output.close)
        nodes = ",".join(test.cluster.addresses)
        self.process = subprocess.Popen(
            [sys.executable, os.path.join(RECIPES, path), *args], stdin=subprocess.PIPE, stdout=self.output, text=True,
            env={**os.environ, "PYTHONPATH": HERE, "RINGKV_NODES": nodes},
        )
        test.addCleanup(self.kill)

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def wait(self) -> None:
        """Waits for a program that ends by itself."""
        if self.process.wait(PATIENCE) != 0:
            raise AssertionError(f"{self.process.args!r} failed with {self.process.returncode}")

    def lines(self) -> List[str]:
        """What it has written so far."""
        with open(self.output.name, encoding="utf-8") as file:  # opened again, because a seek would also move the program
            return file.read().splitlines()


class TestRecipes(unittest.TestCase):
    flags: List[str] = []

    def setUp(self) -> None:
        self.cluster = testcluster.shared(*self.flags)
        self.kv = ringkv.Client(*self.cluster.addresses, timeout=PATIENCE)
        self.addCleanup(self.kv.close)

    def test_survive_kills(self) -> None:
        """All at the same time, because some wait for the locks of killed programs to end."""
        in_threads(self.restart_node, self.queue, self.sessions, self.ratelimit, self.seats, self.rooms, self.leader, self.outbox)

    def start(self, path: str, *args: str) -> Program:
        return Program(self, path, *args)

    def values(self, prefix: str) -> Dict[str, str]:
        return {item.key[len(prefix) :]: item.text for item in self.kv.list(prefix)}

    def restart_node(self) -> None:
        self.cluster.restart(2)

    def queue(self) -> None:
        jobs = [f"job {i}" for i in range(30)]
        self.start("queue/worker.py", "create-index").wait()
        self.start("queue/worker.py", "add", "0", *jobs).wait()
        workers = [self.start("queue/worker.py", "work") for _ in range(3)]
        eventually("jobs are done", lambda: self.kv.add("jobs-done", 0) > 3)
        workers[0].kill()
        eventually("no job is left", lambda: not self.values("queue/"))
        self.assertEqual(sorted(self.values("results/").values()), sorted(job.upper() for job in jobs))
        self.assertEqual(self.kv.add("jobs-done", 0), len(jobs))

    def sessions(self) -> None:
        address = testcluster.free_address()
        site = self.start("sessions/sessions.py", address)
        cookie = ""

        def call(path: str, body: Optional[str] = None) -> str:
            nonlocal cookie
            request = urllib.request.Request(f"http://{address}{path}", body.encode() if body else None, {"Cookie": cookie})
            try:
                with urllib.request.urlopen(request, timeout=PATIENCE) as response:
                    cookie = response.headers.get("Set-Cookie", cookie).partition(";")[0]
                    return str(response.read().decode().strip())
            except OSError:
                return "not started yet"

        eventually("the site answers", lambda: call("/") == "Please log in")
        self.assertEqual([call("/login", "user=Ada"), call("/")], ["Welcome", "Hello Ada"])
        site.kill()
        self.start("sessions/sessions.py", address)
        eventually("the session goes on", lambda: call("/") == "Hello Ada")
        session = cookie
        call("/logout", "x")
        cookie = session
        self.assertEqual(call("/"), "Please log in")

    def ratelimit(self) -> None:
        verdicts = []
        for _ in range(2):
            limit = self.start("ratelimit/ratelimit.py")
            assert limit.process.stdin
            limit.process.stdin.write("Ada\n" * 8)
            limit.process.stdin.flush()
            eventually("it has answered", lambda: len(limit.lines()) == 8)
            limit.kill()
            verdicts += limit.lines()
        self.assertEqual(verdicts, ["Ada may go on"] * 10 + ["Ada must wait"] * 6)

    def seats(self) -> None:
        self.start("seats/seats.py", "open", "12").wait()
        money = {"Ada": 50, "Bob": 60, "Cy": 70}
        for name, amount in money.items():
            self.kv.put("money/" + name, str(amount))
        customers = {name: self.start("seats/seats.py", "buy", name, "12") for name in money}
        eventually("Bob has a seat", lambda: bool(customers["Bob"].lines()))
        customers["Bob"].kill()
        customers["Bob"] = self.start("seats/seats.py", "buy", "Bob", "12")
        for customer in customers.values():
            customer.wait()
        sold = list(self.values("taken/").values())
        left = {name: int(amount) for name, amount in self.values("money/").items()}
        self.assertEqual(left, {name: amount - 10 * sold.count("sold to " + name) for name, amount in money.items()})
        self.assertEqual(self.kv.add("till", 0), 10 * len(sold))

    def rooms(self) -> None:
        def book(*wishes: str) -> List[bool]:
            """Books all at once."""
            guests = [self.start("rooms/rooms.py", "7", *wish.replace(" ", " 2027-03-01T").split()) for wish in wishes]
            for guest in guests:
                guest.wait()
            return ["is booked" in guest.lines()[0] for guest in guests]

        self.assertEqual(book("Ada 9:00 11:00", "Bob 10:30 12:00", "Cy 10:40 10:50", "Di 13:00 14:00").count(True), 2)
        self.assertEqual(book("Di 13:00 14:00", "Ed 12:00 13:00", "Flo 14:00 15:00", "Gus 13:30 13:40"), [True, True, True, False])

    def leader(self) -> None:
        first = self.start("leader/leader.py")
        eventually("there is a leader", lambda: bool(first.lines()))
        second = self.start("leader/leader.py")
        first.kill()
        eventually("there is another one", lambda: bool(second.lines()))
        tokens = [int(program.lines()[-1].split()[-1]) for program in (first, second)]
        self.assertLess(tokens[0], tokens[1])
        steps = self.kv.add("leader/steps", 0)
        eventually("it works", lambda: self.kv.add("leader/steps", 0) > steps)

    def outbox(self) -> None:
        numbers = [str(i) for i in range(30)]
        orders, killed = self.start("outbox/outbox.py", "order", *numbers), self.start("outbox/outbox.py", "ship")
        eventually("orders are shipped", lambda: len(killed.lines()) > 2)
        orders.kill()
        killed.kill()
        self.start("outbox/outbox.py", "ship")
        self.start("outbox/outbox.py", "ship")
        self.start("outbox/outbox.py", "order", *numbers).wait()
        eventually("the last entry is handled", lambda: self.values("shipping/").get("{orders}", "").startswith("30@"))
        self.assertEqual(list(self.values("parcels/").values()), ["1"] * len(numbers))
        self.start("outbox/outbox.py", "trim").wait()
        self.assertEqual(len(self.values("outbox/{orders}/")), 1)


class TestRecipesWithOnePartition(TestRecipes):
    flags = ["--partitions", "1"]


if __name__ == "__main__":
    unittest.main()
