"""Consumer groups beside deletes and restores, with the commands of the manual, against real nodes."""

# mypy: ignore-errors

import collections
import os
import tempfile
import time

import ringkv
from test_consume_stalls import CommandTest, count
from testcluster import eventually


class TestRestores(CommandTest):
    def setUp(self):
        super().setUp()
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.file = os.path.join(directory.name, "backup")
        self.group = [self.at + "j/", "--positions", self.at + "at/"]

    def must(self, *args):
        done = self.command(*args)
        self.assertEqual(done.returncode, 0, done.stderr[-500:])
        return done.stdout

    def fill(self, journals, entries):
        for j in range(journals):
            txn = self.kv.txn()
            for _ in range(entries):
                txn.append(f"j/{{{j}}}", {"paid": 60}, stamp="at")
            txn.commit()

    def worker(self, **options):
        kv = ringkv.Client(*self.cluster.addresses)
        self.addCleanup(kv.close)
        return self.start(count, kv=kv.with_prefix(self.at), **options)

    def settle(self):
        """Resumes, as the restore advises, until journal list is content."""
        def content():
            time.sleep(3)
            self.command("journal", "resume", *self.group, "--yes")
            time.sleep(3)
            done = self.command("journal", "list", *self.group, "--problems")
            self.totals = done.stdout.strip().splitlines()[-1]
            return done.returncode == 0 and "backlog 0," in done.stdout

        eventually("no backlog and no problem", content)

    def want_totals(self, journals, each):
        totals = collections.Counter(item.number for item in self.kv.list("points/"))
        self.assertEqual(dict(totals), {each: journals}, f"how many journals have each total; journal list says: {self.totals}")

    def test_mistaken_delete_beside_two_workers(self):
        """Nobody appends, and the workers keep running. The shop has other data too, so the delete takes a moment."""
        journals, entries = 100, 20
        self.fill(journals, entries)
        self.kv.put_many({f"carts/{i}": "" for i in range(30_000)})
        for _ in range(2):
            self.worker(takeover=300)  # the delete spares a worker's key that is renewed after its listing, as it would be on a busy machine
        eventually("all entries are handled", lambda: self.points() == journals * entries or time.sleep(1))
        self.must("journal", "trim", "--prefix", *self.group, "--keep", "10")
        self.must("backup", self.file, "--prefix", self.at)
        self.must("delete", "--prefix", self.at, "--yes")
        time.sleep(5)
        self.must("restore", self.file, "--prefix", self.at)
        self.settle()
        self.want_totals(journals, entries)

    def test_restore_of_a_narrow_prefix_after_retention(self):
        """The backup is newer than all positions. Retention removes the journals, and their folder alone must not come back."""
        journals, entries = 100, 5
        self.fill(journals, entries)
        self.worker()
        eventually("all entries are handled", lambda: self.points() == journals * entries)
        self.must("backup", self.file, "--prefix", self.at)
        self.must("journal", "delete", "--prefix", *self.group, "--yes")
        refused = self.command("restore", self.file, "--prefix", self.at + "j/")
        self.assertEqual(refused.returncode, 1)
        self.assertIn(f'Restore the prefix "{self.at}at/" first', refused.stderr)
        self.assertEqual(list(self.kv.list("j/")), [])
        for folder in "at/", "j/":
            self.must("restore", self.file, "--prefix", self.at + folder)
        self.settle()
        self.want_totals(journals, entries)
