# /// script
# dependencies = ["cashews[redis]==7.6.0"]
# ///
"""cashews: cache, locks"""
# Needs: the home

from cashews import Cache

from races import URLS, race_cache, race_lock, wait

caches = [Cache(), Cache()]
for cache, url in zip(caches, URLS, strict=True):
    cache.setup(url)
    wait(cache.init())
race_cache(
    lambda site, value: wait(caches[site].set("key", value, expire="10m")),
    lambda site: wait(caches[site].get("key")),
)
race_lock(
    lambda site: wait(caches[site].set_lock("lock", f"site{site}", expire=30)),
    lambda site: wait(caches[site].unlock("lock", f"site{site}")),
)
assert wait(caches[0].incr("n")) == 1
wait(caches[0].delete_match("k*"))
assert wait(caches[0].get("key")) is None
