# /// script
# dependencies = ["arq==0.28.0"]
# ///
"""arq: jobs"""
# Needs: the home

import asyncio
from typing import Any

from arq import Worker, create_pool, func
from arq.connections import RedisSettings
from arq.jobs import Job

from races import IS_WORKER, SITE, URLS, check, job, race_jobs, together, wait, workers
from sites import until


async def run(_: dict[Any, Any], name: str) -> str:
    """Runs a job."""
    return await asyncio.to_thread(job, name)


def enqueue(site: int, name: str) -> None:
    """Adds a job and keeps its handle."""
    handles[name] = wait(pools[site].enqueue_job("run", name))


settings = [RedisSettings.from_dsn(url) for url in URLS]
handles: dict[str, Job] = {}
if IS_WORKER:
    Worker([func(run, name="run")], redis_settings=settings[SITE], max_jobs=1, poll_delay=0.05).run()
pools = [wait(create_pool(site)) for site in settings]
with workers():
    race_jobs(enqueue)
    for name, handle in handles.items():
        until(lambda handle=handle: wait(handle.result_info()))
        result = wait(handle.result_info()).result
        check(result == name, f"{name} has the result {result!r}")
    unique = together(lambda site: wait(pools[site].enqueue_job("run", "unique", _job_id="unique")))
    check(unique.count(None) == 1, f"jobs with one ID: {unique}")
