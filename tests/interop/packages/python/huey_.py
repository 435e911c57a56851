# /// script
# dependencies = ["huey[redis]==3.5.5"]
# ///
"""huey: tasks, locks, chords"""
# Needs: the default entry huey.counters.

from huey import RedisHuey, chord
from huey.exceptions import TaskLockedException

from races import IS_WORKER, SITE, URLS, finish, job, part, race_jobs, race_lock, race_parts, workers

hueys = [RedisHuey("app", url=url) for url in URLS]
jobs = [huey.task(name="job")(job) for huey in hueys]
parts = [huey.task(name="part")(part) for huey in hueys]
callbacks = [huey.task(name="finish")(lambda results: finish(results[0])) for huey in hueys]
locks = [huey.lock_task("lock") for huey in hueys]


def acquire(site: int) -> bool:
    """Tries to take the lock."""
    try:
        locks[site].acquire()
    except TaskLockedException:
        return False
    return True


if IS_WORKER:
    hueys[SITE].create_consumer(workers=1, periodic=False).run()
with workers():
    race_jobs(lambda site, name: jobs[site](name))
    assert all(task("result").get(blocking=True, timeout=30) == "result" for task in jobs)
    race_parts(lambda site, n: hueys[site].enqueue(chord([parts[site].s(n), parts[site].s(n)], callbacks[site].s())))
race_lock(acquire, lambda site: locks[site].release())
