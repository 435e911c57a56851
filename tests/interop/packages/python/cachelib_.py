# /// script
# dependencies = ["cachelib==0.17.2", "redis==8.2.1"]
# ///
"""cachelib: cache"""

import redis
from cachelib import RedisCache

from races import race_cache
from sites import OTHER, URL, until

one, other = (RedisCache(redis.Redis.from_url(url), key_prefix="c:") for url in (URL, OTHER))
assert one.set("key", {"a": 1})
until(lambda: other.get("key") == {"a": 1})
assert not other.add("key", 2)
one.set("n", 5)
until(lambda: other.get("n") == 5)
assert one.inc("n") == 6 and one.delete("key") and one.clear()

caches = (one, other)
race_cache(lambda site, value: caches[site].set("raced", value), lambda site: caches[site].get("raced"))
