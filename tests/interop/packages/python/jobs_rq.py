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


class ImpatientQueue(Queue):  # type: ignore[misc]
    """A queue whose maintenance lock expires within a trial.

    A worker that exits during maintenance keeps the lock. No jobs are recovered until it expires, usually in 15 minutes.
    """

    def acquire_maintenance_lock(self) -> bool:
        """Takes the lock for ten seconds."""
        return bool(self.connection.set(self.registry_cleaning_key, 1, nx=True, ex=10))


connection = redis.Redis.from_url(URL)
queue = ImpatientQueue(connection=connection)

if __name__ == "__main__":
    if sys.argv[1] == "work":
        # It looks for jobs of lost workers only between two waits, which take 15 seconds less than this.
        SimpleWorker([queue], connection=connection, maintenance_interval=10, worker_ttl=40).work()
    for number in range(int(sys.argv[2]), int(sys.argv[2]) + int(sys.argv[3])):
        retry_refused(partial(queue.enqueue, note, number, job_timeout=10, retry=Retry(max=3)))
