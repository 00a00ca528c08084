"""Uses redis-py, with its pipelines, transactions and lock, against the Redis port at the given address."""

import sys

import redis


def main(url: str) -> None:
    r = redis.Redis.from_url(url, decode_responses=True)
    assert r.set("py:name", "Ann", ex=3600) and r.get("py:name") == "Ann"
    assert r.pipeline().incrby("py:a", 10).decrby("py:b", 10).sadd("py:set", "x").execute() == [10, -10, 1]
    assert sorted(r.scan_iter("py:*")) == ["py:a", "py:b", "py:name", "py:set"]

    with r.pipeline() as p:
        p.watch("py:a")
        r.incr("py:a")
        p.multi()
        p.set("py:a", 0)
        try:
            p.execute()
        except redis.WatchError:
            pass
    assert r.get("py:a") == "11"

    with r.lock("py:lock", timeout=3600) as lock:
        assert not r.lock("py:lock").acquire(blocking=False)
        assert lock.extend(3600) and r.ttl("py:lock") > 3600 and lock.reacquire() and lock.owned()
    assert not r.exists("py:lock")


main("redis://" + sys.argv[1])
