# /// script
# dependencies = ["celery[redis]==5.7.0"]
# ///
"""A producer and a worker with Celery, for `cargo xtask sentinel`."""

import sys
import time

from celery import Celery
from kombu.exceptions import OperationalError

from jobs import note

role, *ports = sys.argv[1:]
app = Celery("sentinel_celery", broker=";".join(f"sentinel://127.0.0.1:{port}" for port in ports))
app.conf.broker_transport_options = {"master_name": "mymaster"}
job = app.task(note)

if role == "work":
    app.worker_main(["worker", "--pool=solo", "--loglevel=info"])
while role == "add":
    try:
        job.delay(1)
        note(1)
    except OperationalError as error:
        print(error, flush=True)
        time.sleep(0.1)
