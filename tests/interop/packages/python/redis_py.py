# /// script
# dependencies = ["redis==8.2.1"]
# ///
"""redis: strings, locks, transactions, messages, a cache in the client"""
# Needs: the home

import redis
from redis.cache import CacheConfig

from races import check, race_cache, race_lock, settle, together
from sites import OTHER, OTHER_PORT, PORT, URL, until

one, other = (redis.Redis.from_url(url, decode_responses=True) for url in (URL, OTHER))

one.set("foo", "bar")
until(lambda: other.get("foo") == "bar")

with other.lock("lock", timeout=30) as lock:
    lock.extend(10)


def add(pipe: redis.client.Pipeline) -> None:
    """Adds 1 to what was read."""
    seen = int(pipe.get("sum") or 0)
    pipe.multi()
    pipe.set("sum", seen + 1)


clients = (one, other)
together(lambda site: [clients[site].transaction(add, "sum") for _ in range(3)])
settle()
check(one.get("sum") == other.get("sum") == "6", "a transaction has overwritten another")

messages = other.pubsub(ignore_subscribe_messages=True)
messages.subscribe("news")
messages.get_message(timeout=1)
until(lambda: one.publish("news", "hello"))
until(lambda: (messages.get_message(timeout=1) or {}).get("data") == "hello")

cached = redis.Redis(port=OTHER_PORT, protocol=3, cache_config=CacheConfig(), decode_responses=True)
assert cached.get("foo") == "bar"
redis.Redis(port=PORT).set("foo", "new")
until(lambda: cached.get("foo") == "new")

race_cache(lambda site, value: clients[site].set("raced", value), lambda site: clients[site].get("raced"))
locks = [client.lock("raced lock", timeout=30, thread_local=False) for client in clients]
race_lock(lambda site: locks[site].acquire(blocking=False), lambda site: locks[site].release())
