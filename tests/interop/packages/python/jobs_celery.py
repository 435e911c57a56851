# /// script
# dependencies = ["celery[redis]==5.7.0"]
# ///
"""Jobs of celery, for `cargo xtask jobs`."""

import sys
from functools import partial

from celery import Celery

from jobs import note, retry_refused
from sites import URL

app = Celery("jobs_celery", broker=URL)
app.conf.update(broker_connection_retry_on_startup=True, worker_prefetch_multiplier=1)
job = app.task(note)

if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.worker_main(["worker", "--pool=solo", "--loglevel=info"])
    for number in range(int(sys.argv[2]), int(sys.argv[2]) + int(sys.argv[3])):
        retry_refused(partial(job.delay, number))
