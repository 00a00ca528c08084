"""A load of many tasks on one AsyncClient, for test_async_load.py and bench_async.py."""

# mypy: ignore-errors

import asyncio
import collections
import os
import random

from test_async import eventually

LOCKERS, PAYERS, WATCHERS = 500, 200, 50
ACCOUNTS, BALANCE = 1000, 1000
TRANSFERS = 10  # Each payer makes so many. All make their first one at the same time, and their last one too.
SPAN = LOCKERS * 8 // 10  # The lock is acquired at least so many times, whichever tasks are canceled.


class Load:
    """Tasks take one lock in turn, transfer money, and watch the accounts. A tenth of each kind are canceled, and a node is killed.

    The number of acquisitions of the lock is the clock for transfers and faults, so these meet running tasks on a machine of any speed.
    """

    def __init__(self, kv, kill):
        self.kv, self._kill = kv, kill
        self._random = random.Random(int(os.environ.get("TEST_SEED") or 1))
        self._due = collections.defaultdict(list)  # These are the faults, by the number of acquisitions.
        self._reached = collections.defaultdict(asyncio.Event)
        self._holder = None
        self.acquisitions = self.increments = self.transfers = 0
        self.mirrors = {}  # Each watcher has its copy of the accounts.
        self.canceled = collections.Counter()

    async def run(self):
        await self.kv.put_many({f"acct/{i}": str(BALANCE) for i in range(ACCOUNTS)})
        kinds = {"locker": (self._lock, LOCKERS), "payer": (self._pay, PAYERS), "watcher": (self._watch, WATCHERS)}
        tasks = {kind: [asyncio.ensure_future(self._noting(kind, work)) for _ in range(count)] for kind, (work, count) in kinds.items()}
        self._tasks = tasks
        for kind, (_, count) in kinds.items():
            for _ in range(count // 10):
                self._due[self._random.randrange(1, SPAN * 9 // 10)].append(kind)
        try:
            await asyncio.gather(*tasks["locker"], *tasks["payer"])
            await eventually("the watchers have all changes", self._are_mirrors_current)
            self.watchers_left = len(self.mirrors)
        finally:
            for task in (task for same in tasks.values() for task in same):
                task.cancel()
            await asyncio.gather(*tasks["watcher"])

    async def _are_mirrors_current(self):
        self.balances = {item.key: item.number async for item in self.kv.list("acct/", snapshot=True)}  # a canceled commit may be late
        return all(mirror == self.balances for mirror in self.mirrors.values())

    async def _noting(self, kind, work):
        try:
            await work()
        except asyncio.CancelledError:
            self.canceled[kind] += 1

    def _cause_faults(self):
        if self.acquisitions == LOCKERS // 3:
            self._kill()
        for kind in self._due[self.acquisitions]:
            asyncio.get_running_loop().call_later(self._random.random() / 50, self._cancel_one, kind)

    def _cancel_one(self, kind):
        """Cancels the holder of the lock, the task that is next in line, or any task. A random one would nearly always be waiting."""
        running = [task for task in self._tasks[kind] if not task.done()]
        if kind == "locker":
            running = self._random.choice([running, running[:2], [self._holder] if self._holder else running])
        if running:
            self._random.choice(running).cancel()

    async def _lock(self):
        async with self.kv.lock("turn", ttl=3600) as lock:  # no lock that is left behind expires in time
            assert self._holder is None, "two tasks hold the lock"
            self._holder = asyncio.current_task()
            try:
                self._reached[self.acquisitions].set()
                self.acquisitions += 1
                self._cause_faults()
                count = await self.kv.get("count")
                await self.kv.txn().if_lock(lock).put("count", str(count.number + 1 if count else 1)).commit()
                self.increments += 1
            finally:
                self._holder = None

    async def _pay(self):
        async def transfer(tx):
            source, target = await asyncio.gather(*map(tx.get, keys))
            amount = min(source.number, 7)
            tx.put(source.key, str(source.number - amount)).put(target.key, str(target.number + amount))

        for acquisition in [0, *sorted(self._random.sample(range(SPAN), TRANSFERS - 2)), SPAN]:
            await self._reached[acquisition].wait()
            keys = [f"acct/{i}" for i in self._random.sample(range(ACCOUNTS), 2)]
            await self.kv.run_transaction(transfer)
            self.transfers += 1

    async def _watch(self):
        mirror = self.mirrors[asyncio.current_task()] = {}
        try:
            async for event in self.kv.watch("acct/", initial=True):
                if event.kind == "put":
                    mirror[event.key] = int(event.value)
        finally:
            del self.mirrors[asyncio.current_task()]
