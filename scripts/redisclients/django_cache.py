"""Uses Django's cache and sessions against the Redis port at the given address."""

import sys

import django
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache


def main(url: str) -> None:
    backend = "django.core.cache.backends.redis.RedisCache" if django.VERSION >= (4,) else "django_redis.cache.RedisCache"
    settings.configure(CACHES={"default": {"BACKEND": backend, "LOCATION": url}}, SECRET_KEY="test")
    django.setup()

    cache.set("page", {"title": "Home"}, 3600)
    assert cache.get("page") == {"title": "Home"} and not cache.add("page", 1) and cache.touch("page", None)
    cache.set_many({"a": 1, "b": 2}, 3600)
    assert cache.incr("a", 5) == 6 and cache.get_many(["a", "b", "c"]) == {"a": 6, "b": 2}
    cache.delete_many(["a", "b"])
    assert not cache.has_key("a")

    session = SessionStore()
    session["user"] = "Ann"
    session.create()
    key = session.session_key
    assert SessionStore(key)["user"] == "Ann"
    session.flush()
    assert "user" not in SessionStore(key)


main("redis://" + sys.argv[1])
