# /// script
# dependencies = ["APScheduler[redis]==3.11.3"]
# ///
"""APScheduler: stored jobs"""

from datetime import datetime, timedelta

from apscheduler.jobstores.redis import RedisJobStore
from apscheduler.schedulers.background import BackgroundScheduler

from jobs import add
from races import measure, together
from sites import OTHER_PORT, PORT, until

one, other = (BackgroundScheduler(jobstores={"default": RedisJobStore(port=port)}) for port in (PORT, OTHER_PORT))
for scheduler in (one, other):
    scheduler.start(paused=True)
one.add_job(add, "date", run_date=datetime.now() + timedelta(hours=1), args=(1, 2), id="add")
until(lambda: [job.id for job in other.get_jobs()] == ["add"])
other.remove_job("add")
until(lambda: not one.get_jobs())

# APScheduler does not support several running schedulers on one store, so only the writes race.
schedulers = (one, other)
together(lambda site: schedulers[site].add_job(add, "interval", hours=1, args=(1, 2), id=f"at{site}"))
until(lambda: all({job.id for job in it.get_jobs()} == {"at0", "at1"} for it in schedulers))
measure("add a job", lambda site: schedulers[site].add_job(add, "interval", hours=1, args=(1, 2)))
