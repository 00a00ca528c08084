"""Runs 750 tasks on one AsyncClient, cancels a tenth of them, and kills a node."""

# mypy: ignore-errors

import unittest

from asyncload import ACCOUNTS, BALANCE, LOCKERS, PAYERS, TRANSFERS, WATCHERS, Load
from test_async import AsyncTest, eventually
from test_async_cancel import client_threads, sockets


class LoadTest(AsyncTest):
    async def run_load(self):
        """Kills the node that the client uses, and returns the load."""
        used = self.kv._blocking._cluster.named[0].address
        [victim] = [node for node in self.cluster.nodes if node.http == used]
        load = Load(self.kv, lambda: victim.process.kill())
        self.addCleanup(self.cluster.restart, self.cluster.nodes.index(victim))
        await load.run()
        self.assertIsNotNone(victim.process.poll())
        return load


class TestLoad(LoadTest):
    async def test_locks_transfers_and_watches_with_cancellations_and_a_killed_node(self):
        threads, connections = client_threads(), sockets()
        load = await self.run_load()
        self.assertEqual((len(load.balances), sum(load.balances.values())), (ACCOUNTS, ACCOUNTS * BALANCE))
        self.assertGreaterEqual(load.transfers, PAYERS * 9 // 10 * TRANSFERS)
        self.assertGreater(load.canceled["payer"], 0)
        self.assertTrue(LOCKERS * 9 // 10 <= load.increments < LOCKERS, load.increments)
        self.assertTrue(WATCHERS * 9 // 10 <= load.watchers_left < WATCHERS, load.watchers_left)
        self.assertTrue(load.increments <= self.other.get("count").number <= load.acquisitions)  # a canceled increment may have happened

        await eventually("the lock is free", lambda: self.lock_state("turn") is None)
        await self.kv.close()
        self.other.close()
        await eventually("no thread is left", lambda: client_threads() <= threads)
        await eventually("no connection is left", lambda: sockets() <= connections)


if __name__ == "__main__":
    unittest.main()
