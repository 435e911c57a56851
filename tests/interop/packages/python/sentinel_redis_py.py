# /// script
# dependencies = ["redis==8.2.1"]
# ///
"""A producer and a worker with redis-py, for `cargo xtask sentinel`."""

import sys
import time

from redis import RedisError
from redis.sentinel import Sentinel

from jobs import note

role, *ports = sys.argv[1:]
# The two roles cover both protocols.
options = {"socket_timeout": 2, "protocol": 2 if role == "add" else 3}
sentinel = Sentinel([("127.0.0.1", int(port)) for port in ports], min_other_sentinels=2, sentinel_kwargs=options)
master = sentinel.master_for("mymaster", **options)
replica = sentinel.slave_for("mymaster", **options)
while True:
    try:
        if role == "add":
            master.rpush("jobs", 1)
            replica.llen("jobs")
            note(1)
        elif master.blpop(["jobs"], timeout=1):
            note(1)
    except RedisError as error:
        print(error, flush=True)
        time.sleep(0.1)
