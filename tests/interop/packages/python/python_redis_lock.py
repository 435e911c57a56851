# /// script
# dependencies = ["python-redis-lock==4.0.1"]
# ///
"""python-redis-lock: locks"""
# Needs: the home

import threading

import redis
import redis_lock

from races import race_lock
from sites import OTHER, URL

clients = [redis.StrictRedis.from_url(url) for url in (URL, OTHER)]
locks = [redis_lock.Lock(client, "lock", expire=30) for client in clients]
race_lock(lambda site: locks[site].acquire(blocking=False), lambda site: locks[site].release())

# A waiting client wakes up when the holder at the other site releases the lock.
assert locks[0].acquire()
threading.Timer(0.3, locks[0].release).start()
assert locks[1].acquire(timeout=10)
