# /// script
# dependencies = ["aiocache[redis]==0.12.3"]
# ///
"""aiocache: cache, decorators, locks"""
# Needs: the home

from aiocache import Cache, cached
from aiocache.lock import RedLock

from races import PORTS, race_cache, race_lock, wait

calls: list[int] = []


@cached(ttl=60, cache=Cache.REDIS, key="cached", port=PORTS[1])
async def slow() -> str:
    """Is called once."""
    calls.append(1)
    return "value"


async def add(site: int) -> bool:
    """Writes a key unless it exists, as `RedLock` does."""
    try:
        return await caches[site].add("once", site, ttl=30)
    except ValueError:
        return False


async def use_lock() -> None:
    """Takes and releases a lock."""
    async with RedLock(caches[1], "resource", lease=5):
        pass


caches = [Cache(Cache.REDIS, endpoint="127.0.0.1", port=port, namespace="main") for port in PORTS]
assert wait(slow()) == wait(slow()) == "value" and len(calls) == 1
assert wait(caches[1].increment("n", 2)) == 2
wait(use_lock())
race_cache(lambda site, value: wait(caches[site].set("key", value)), lambda site: wait(caches[site].get("key")))
race_lock(lambda site: wait(add(site)), lambda site: wait(caches[site].delete("once")))
