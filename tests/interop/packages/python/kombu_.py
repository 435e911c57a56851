# /// script
# dependencies = ["kombu[redis]==5.7.0"]
# ///
"""kombu: queues of messages"""
# Needs: the home

from kombu import Connection

from races import IS_WORKER, SITE, URLS, job, race_jobs, workers

queues = [Connection(url).SimpleQueue("queue") for url in URLS]
if IS_WORKER:
    queues[SITE].consumer.qos(prefetch_count=1)
    while True:
        message = queues[SITE].get()
        job(message.payload)
        message.ack()
with workers():
    race_jobs(lambda site, name: queues[site].put(name))
