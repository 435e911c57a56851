# /// script
# dependencies = ["pottery==3.0.1"]
# ///
"""pottery: dicts, sets, counters, locks"""
# Needs: the home

from pottery import HyperLogLog, NextID, RedisCounter, RedisDict, RedisSet, Redlock
from redis import Redis

from races import check, race_lock, settle, together
from sites import OTHER, URL

one, other = (Redis.from_url(url) for url in (URL, OTHER))
tel = RedisDict({"jack": 4098, "sape": 4139}, redis=one, key="tel")
tel["guido"] = 4127
basket = RedisSet({"apple", "pear"}, redis=one, key="basket")
settle()
assert RedisDict(redis=other, key="tel") == {"jack": 4098, "sape": 4139, "guido": 4127}
assert "pear" in RedisSet(redis=other, key="basket")
assert RedisCounter("gallahad", redis=one, key="letters")["a"] == 3
assert len(HyperLogLog({"a", "b"}, redis=one, key="seen")) == 2
generators = [NextID(key="ids", masters={client}, num_tries=20) for client in (one, other)]
ids = together(lambda site: next(generators[site]))
check(ids[0] != ids[1], f"the IDs are {ids}")
# One address: the sites are not independent servers.
locks = [Redlock(key="printer", masters={client}) for client in (one, other)]
race_lock(lambda site: locks[site].acquire(blocking=False), lambda site: locks[site].release())
