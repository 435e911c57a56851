# /// script
# dependencies = ["Django==5.2.20", "redis==8.2.1"]
# ///
"""Django: its own cache and sessions"""
# Needs: the home

from importlib import import_module

import django
from django.conf import settings

from races import race_cache, race_lock
from sites import OTHER, URL, until

backend = "django.core.cache.backends.redis.RedisCache"
settings.configure(
    CACHES={"default": {"BACKEND": backend, "LOCATION": URL}, "other": {"BACKEND": backend, "LOCATION": OTHER}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)
django.setup()
caches = import_module("django.core.cache").caches

one, other = caches["default"], caches["other"]
one.set("my_key", "hello, world!", 30)
until(lambda: other.get("my_key") == "hello, world!")
assert not other.add("my_key", "new")
assert one.get_or_set("my_new_key", "value", 100) == "value"
one.set("num", 1, None)
until(lambda: other.get("num") == 1)
one.incr("num", 10)
other.decr("num")
until(lambda: one.get("num") == other.get("num") == 10)
one.set_many({"a": 1, "b": 2})
until(lambda: other.get_many(["a", "b"]) == {"a": 1, "b": 2})
one.delete_many(["a", "b"])
one.clear()

session = import_module(settings.SESSION_ENGINE).SessionStore()
session["user"] = 7
session.create()
assert type(session)(session.session_key)["user"] == 7

both = (one, other)
race_cache(lambda site, value: both[site].set("raced", value), lambda site: both[site].get("raced"))
race_lock(lambda site: both[site].add("lock", site), lambda site: both[site].delete("lock"))
