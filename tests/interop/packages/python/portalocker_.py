# /// script
# dependencies = ["portalocker[redis]==4.5.0"]
# ///
"""portalocker: locks by subscriptions"""
# Needs: the home

import time

import portalocker
import redis

from races import ROUNDS, URLS, check, measure, together


def hold(site: int, seconds: float) -> tuple[float, float]:
    """Waits for the lock, and returns when it was held."""
    with portalocker.RedisLock("lock", clients[site], timeout=60):
        start = time.monotonic()
        time.sleep(seconds)
        return start, time.monotonic()


clients = [redis.Redis.from_url(url, decode_responses=True) for url in URLS]
for _ in range(ROUNDS):
    first, second = sorted(together(lambda site: hold(site, 0.7)))
    check(first[1] <= second[0], "the lock has two holders")
measure("lock and unlock", lambda site: hold(site, 0))
