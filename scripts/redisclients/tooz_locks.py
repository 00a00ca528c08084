"""Uses the locks and groups of OpenStack's tooz against the Redis port at the given address."""

import sys

from tooz import coordination


def main(url: str) -> None:
    ann, bob = (coordination.get_coordinator(url, name) for name in (b"ann", b"bob"))
    ann.start()
    bob.start()

    first, second = ann.get_lock(b"volume"), bob.get_lock(b"volume")
    assert first.acquire(blocking=False) and not second.acquire(blocking=False)
    assert first.heartbeat() and first.is_still_owner()
    assert first.release() and second.acquire(blocking=False)

    ann.create_group(b"workers").get()
    ann.join_group(b"workers").get()
    bob.join_group(b"workers").get()
    bob.update_capabilities(b"workers", {"disks": 2}).get()
    assert ann.get_members(b"workers").get() == {b"ann", b"bob"}
    assert ann.get_member_capabilities(b"workers", b"bob").get() == {"disks": 2}

    bob.stop()
    assert ann.get_members(b"workers").get() == {b"ann"} and first.acquire(blocking=False)
    ann.leave_group(b"workers").get()
    ann.delete_group(b"workers").get()
    assert not ann.get_groups().get()
    ann.stop()


main("redis://" + sys.argv[1])
