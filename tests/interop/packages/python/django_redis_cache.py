# /// script
# dependencies = ["django-redis==7.0.0"]
# ///
"""django-redis: cache, counters, locks, deletion by pattern"""
# Needs: the home

import django
from django.conf import settings

from races import race_cache, race_lock
from sites import OTHER, URL, until

backend = "django_redis.cache.RedisCache"
settings.configure(
    CACHES={"default": {"BACKEND": backend, "LOCATION": URL}, "other": {"BACKEND": backend, "LOCATION": OTHER}},
)
django.setup()

from django.core.cache import caches

one, other = caches["default"], caches["other"]
one.set("foo", "value", timeout=25)
until(lambda: other.get("foo") == "value")
assert other.ttl("foo") > 20 and other.persist("foo") and other.expire("foo", timeout=5)
one.set("sum", 0, timeout=None)
until(lambda: other.get("sum") == 0)
for cache in (one, other):
    cache.incr("sum")
until(lambda: one.get("sum") == other.get("sum") == 2)
assert set(one.iter_keys("f*")) == {"foo"}
assert one.delete_pattern("*") >= 2
until(lambda: other.get("foo") is None)

both = (one, other)
race_cache(lambda site, value: both[site].set("raced", value), lambda site: both[site].get("raced"))
locks = [cache.lock("lock", thread_local=False) for cache in both]
race_lock(lambda site: locks[site].acquire(blocking=False), lambda site: locks[site].release())
