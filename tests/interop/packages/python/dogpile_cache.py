# /// script
# dependencies = ["dogpile.cache==1.5.0", "redis==8.2.1"]
# ///
"""dogpile.cache: cached functions with a lock"""
# Needs: the home

from dogpile.cache import make_region

from races import race_cache, race_lock
from sites import OTHER, URL, until

calls: list[int] = []


def value() -> str:
    """Is called once."""
    calls.append(1)
    return "value"


settings = {"distributed_lock": True, "thread_local_lock": False, "lock_timeout": 30}
one, other = (
    make_region().configure("dogpile.cache.redis", expiration_time=3600, arguments={"url": url, **settings})
    for url in (URL, OTHER)
)
assert one.get_or_create("key", value) == "value"
until(lambda: other.get("key") == "value")
assert other.get_or_create("key", value) == "value" and len(calls) == 1
other.delete("key")
until(lambda: not one.get("key"))

caches = (one, other)
race_cache(lambda site, value: caches[site].set("raced", value), lambda site: caches[site].get("raced"))
locks = [region.backend.get_mutex("lock") for region in caches]
race_lock(lambda site: locks[site].acquire(wait=False), lambda site: locks[site].release())
