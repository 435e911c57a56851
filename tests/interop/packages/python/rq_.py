# /// script
# dependencies = ["rq==3.1.0"]
# ///
"""rq: jobs, dependencies"""
# Needs: the home

import redis
from rq import Queue, SimpleWorker

from races import IS_WORKER, SITE, URLS, finish, job, part, race_jobs, race_parts, workers
from sites import until

queues = [Queue(connection=redis.Redis.from_url(url)) for url in URLS]


def start_group(site: int, number: int) -> None:
    """Enqueues a job that depends on two others."""
    parts = [queues[site].enqueue(part, number) for _ in range(2)]
    queues[site].enqueue(finish, number, depends_on=parts)


if IS_WORKER:
    SimpleWorker([queues[SITE]], connection=queues[SITE].connection).work()
with workers():
    race_jobs(lambda site, name: queues[site].enqueue(job, name))
    handles = [queue.enqueue(job, "result") for queue in queues]
    until(lambda: all(handle.return_value(refresh=True) == "result" for handle in handles))
    race_parts(start_group)
