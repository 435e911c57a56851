# /// script
# dependencies = ["pyrate-limiter==4.6.0", "redis==8.2.1"]
# ///
"""pyrate-limiter: limits"""
# Needs: the home

import redis
from pyrate_limiter import Duration, Limiter, Rate, RedisBucket

from races import LIMIT, check, measure
from sites import OTHER, URL

rates = [Rate(LIMIT, Duration.HOUR)]
limiters = [Limiter(RedisBucket.init(rates, redis.Redis.from_url(url), "bucket")) for url in (URL, OTHER)]
# The limiter ignores requests with a later timestamp than its own, so it is inexact if they overtake it, on any server.
# The other site therefore asks after the home, but before the home's writes can have arrived.
admitted = [sum(limiter.try_acquire("me", blocking=False) for _ in range(LIMIT)) for limiter in limiters]
check(admitted == [LIMIT, 0], f"the sites admitted {admitted} requests")
measure("request", lambda site: limiters[site].try_acquire("me", blocking=False))
