# /// script
# dependencies = ["sherlock[redis]==0.4.1"]
# ///
"""sherlock: locks"""
# Needs: the home

import sherlock
from redis import StrictRedis

from races import race_lock
from sites import OTHER, URL

locks = [sherlock.RedisLock("lock", client=StrictRedis.from_url(url)) for url in (URL, OTHER)]
race_lock(lambda site: locks[site].acquire(blocking=False), lambda site: locks[site].release())
