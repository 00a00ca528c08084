"""Bookings of a room that never overlap, however many people book at once.

    python3 rooms.py 7 Ada 2027-03-01T09:00 2027-03-01T11:00     # books room 7
    python3 rooms.py 7 Bob 2027-03-01T10:30 2027-03-01T12:00     # is refused

A booking is the key rooms/{ROOM}/END with the value "START NAME". Bookings do not overlap, so of those that end after a new one
starts, the first starts soonest. A transaction lists that one. It runs again if another booking gets in between.
"""

import sys
from datetime import datetime

import ringkv

LAYOUT = "%Y-%m-%dT%H:%M"  # of a fixed width, so that the order of keys is that of their times


def sortable(text: str) -> str:
    return datetime.strptime(text, LAYOUT).strftime(LAYOUT)


def book(kv: ringkv.Client, room: str, name: str, start: str, end: str) -> bool:
    """Returns whether name has the room from start to end now, perhaps since before a restart."""
    if end <= start:
        raise ValueError("a booking must end after it starts")
    prefix = "rooms/{" + room + "}/"  # the tag keeps a room's bookings in one partition, as a range needs
    key, value = prefix + end, f"{start} {name}"

    def attempt(tx: ringkv.Tx) -> bool:
        for other in tx.list(prefix, start=prefix + start + "\0", limit=1):
            if other.text.partition(" ")[0] < end:
                return (other.key, other.text) == (key, value)
        tx.put(key, value)
        return True

    return kv.run_transaction(attempt)


if __name__ == "__main__":
    with ringkv.Client() as client:
        booked = book(client, sys.argv[1], sys.argv[2], sortable(sys.argv[3]), sortable(sys.argv[4]))
        print(f"room {sys.argv[1]} is booked for {sys.argv[2]}" if booked else f"room {sys.argv[1]} is taken")
