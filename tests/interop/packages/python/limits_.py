# /// script
# dependencies = ["limits[redis]==5.8.0"]
# ///
"""limits: fixed and sliding windows"""
# Needs: the home

from limits import parse, storage, strategies

from races import LIMIT, URLS, race_limit

limit = parse(f"{LIMIT}/day")
limiters = [strategies.FixedWindowRateLimiter(storage.storage_from_string(url)) for url in URLS]
race_limit(lambda site: limiters[site].hit(limit, "me"))
limiters[1].clear(limit, "me")
assert limiters[1].hit(limit, "me")

sliding = [strategies.SlidingWindowCounterRateLimiter(storage.storage_from_string(url)) for url in URLS]
race_limit(lambda site: sliding[site].hit(limit, "you"))
