"""Tests of keys that live as long as their client, against real nodes."""

import time
import unittest

import ringkv
import test_ringkv
from testcluster import PATIENCE


class TestEphemeral(test_ringkv.NodesTest):
    def test_ends_with_its_client(self) -> None:
        with ringkv.Client(*self.cluster.addresses, timeout=PATIENCE) as kv:
            key = kv.with_prefix(self.at).put_ephemeral("k", "here", ttl=3600)
            self.assertEqual(getattr(self.kv.get(self.at + "k"), "text"), "here")
            self.assertRaises(ringkv.ConditionFailedError, self.kv.put_ephemeral, self.at + "k", "here")
            key.check()
        self.assertFalse(self.kv.exists(self.at + "k"))
        self.assertRaisesRegex(ringkv.KeyLostError, "closed", key.check)

    def test_is_renewed_after_a_third_of_its_ttl(self) -> None:
        began = time.monotonic()
        with self.kv.watch(self.at) as changes, self.kv.put_ephemeral(self.at, "here", ttl=6) as key:
            self.assertEqual([(e.kind, e.value) for e in (next(changes), next(changes))], [("put", b"here")] * 2)
            self.assertGreaterEqual(time.monotonic() - began, 2)
            key.check()

    def test_finds_its_own_write_after_a_lost_answer(self) -> None:
        with self.kv.put_ephemeral(self.at, "here", ttl=3600) as key:
            for _ in range(2):
                known = key._version
                key._write(time.monotonic() + PATIENCE)
                key._version = known
            key.check()
        self.assertFalse(self.kv.exists(self.at))

    def test_tells_of_its_loss_and_leaves_a_successor_alone(self) -> None:
        with self.kv.put_ephemeral(self.at, "here", ttl=3600) as first:
            self.kv.delete(self.at)
            second = self.kv.put_ephemeral(self.at, "here", ttl=3600)
            self.assertTrue(first.done.wait(PATIENCE))
            self.assertRaisesRegex(ringkv.KeyLostError, "somebody else", first.check)
            self.assertRaises(ringkv.ConditionFailedError, first._write, time.monotonic() + PATIENCE)
        self.assertEqual(getattr(self.kv.get(self.at), "version"), second._version)
        written = self.kv.put(self.at, "here")
        self.assertTrue(second.done.wait(PATIENCE))
        second.close()
        self.assertEqual(getattr(self.kv.get(self.at), "version"), written.version)


if __name__ == "__main__":
    unittest.main()
