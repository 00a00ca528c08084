"""Tests of Client.entries, which reads a journal to its end."""

# mypy: ignore-errors

import unittest
from unittest import mock

import ringkv
from ringkv import Position
from test_journals import KEY, ConfinedTest, entry_key


class TestEntries(ConfinedTest):
    def setUp(self):
        super().setUp()
        patch = mock.patch.object(ringkv, "_ROUND_ENTRIES", 3)
        patch.start()
        self.addCleanup(patch.stop)

    def append(self, count):
        return [self.kv.append(KEY, "x") for _ in range(count)]

    def numbers(self, after=None):
        return [entry.number for entry in self.kv.entries(KEY, after)]

    def test_journals_of_any_length(self):
        for length in range(9):
            self.assertEqual(self.numbers(), list(range(1, length + 1)))
            self.append(1)

    def test_after_a_position(self):
        positions = self.append(7)
        self.assertEqual([self.numbers(positions[1]), self.numbers(str(positions[-1]))], [[3, 4, 5, 6, 7], []])

    def test_ends_although_others_append_faster(self):
        self.append(6)
        seen = []
        for entry in self.kv.entries(KEY):
            seen.append(entry.number)
            self.assertLess(len(seen), 10)
            self.append(2)
        self.assertEqual(seen[:6], [1, 2, 3, 4, 5, 6])

    def test_gap_is_reported_after_the_entries_before_it(self):
        self.append(7)
        self.kv.delete(entry_key(5))
        seen = []
        with self.assertRaisesRegex(ringkv.TrimmedError, "^entries "):
            seen.extend(entry.number for entry in self.kv.entries(KEY))
        self.assertEqual(seen, [1, 2, 3, 4])

    def test_trimmed_beginning(self):
        self.append(4)
        self.kv.trim(KEY, keep=2, no_consumers=True)
        self.assertEqual(self.numbers(), [3, 4])
        self.assertRaises(ringkv.TrimmedError, self.numbers, Position.START)

    def test_counter_that_is_behind_hides_no_entries(self):
        self.append(9)
        self.managed().put(KEY, "3").commit()
        self.assertRaises(ringkv.JournalChangedError, self.numbers)


if __name__ == "__main__":
    unittest.main()
