# /// script
# dependencies = ["rq==3.1.0"]
# ///
"""Jobs of rq, for `cargo xtask jobs`."""

import sys
from functools import partial

import redis
from rq import Queue, Retry, SimpleWorker

from jobs import note, retry_refused
from sites import URL

connection = redis.Redis.from_url(URL)
queue = Queue(connection=connection)

if __name__ == "__main__":
    if sys.argv[1] == "work":
        # It looks for jobs of lost workers only between two waits, which take 15 seconds less than this.
        SimpleWorker([queue], connection=connection, maintenance_interval=10, worker_ttl=40).work()
    for number in range(int(sys.argv[2]), int(sys.argv[2]) + int(sys.argv[3])):
        retry_refused(partial(queue.enqueue, note, number, job_timeout=10, retry=Retry(max=3)))
