"""Replays the commands of Spring Session against the Redis port at the given address.

No Java runs. The commands were read from RedisSessionRepository, the default repository of Spring Session 4.1.
"""

import sys
import time

import redis

GUEST, USER = "spring:session:sessions:guest", "spring:session:sessions:user"
JAVA = b"\xac\xed\x00\x05"  # serialized objects begin with these bytes


def main(url: str) -> None:
    r = redis.Redis.from_url(url)
    session: dict[bytes, bytes] = {}

    def save(key: str, changes: dict[bytes, bytes], seconds: int) -> None:
        assert r.execute_command("HMSET", key, *(part for pair in changes.items() for part in pair))
        assert r.pexpireat(key, int((time.time() + seconds) * 1000))
        session.update(changes)

    save(GUEST, {b"creationTime": JAVA + b"1", b"lastAccessedTime": JAVA + b"1", b"sessionAttr:next": JAVA + b"/cart"}, 1800)
    assert r.hgetall(GUEST) == session

    # A login changes the ID. A removed attribute is stored as an empty value.
    assert r.exists(GUEST) and r.rename(GUEST, USER)
    assert 0 < r.ttl(USER) < 2000
    save(USER, {b"lastAccessedTime": JAVA + b"2", b"sessionAttr:user": JAVA + b"Ann", b"sessionAttr:next": b""}, 3600)
    assert r.hgetall(USER) == session and r.hgetall(GUEST) == {} and r.ttl(USER) > 2000

    # After the logout, a request that is still running finds no session to save.
    assert r.delete(USER) == 1 and not r.exists(USER)


main("redis://" + sys.argv[1])
