# /// script
# dependencies = ["dramatiq[redis]==2.2.1"]
# ///
"""dramatiq: tasks, results, groups with callbacks"""
# Needs: the home

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.middleware import GroupCallbacks
from dramatiq.rate_limits import backends as limits
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend

from races import SITES, URLS, finish, job, part, race_jobs, race_parts

brokers = [RedisBroker(url=url) for url in URLS]


def start_worker(site: int) -> dramatiq.Worker:
    """Declares the actors of a site, and runs them."""
    broker = brokers[site]
    broker.add_middleware(Results(backend=RedisBackend(url=URLS[site])))
    broker.add_middleware(GroupCallbacks(limits.RedisBackend(url=URLS[site])))
    dramatiq.actor(lambda name: job(name, site), actor_name="job", broker=broker, store_results=True)
    dramatiq.actor(lambda group: finish(group, site), actor_name="finish", broker=broker)
    # Workers prefetch, so each part has a queue that only one of them consumes.
    for other in SITES:
        name = f"part{other}"
        dramatiq.actor(lambda group: part(group, site), actor_name=name, queue_name=name, broker=broker)
    worker = dramatiq.Worker(broker, queues={"default", f"part{site}"}, worker_threads=1, worker_timeout=100)
    worker.start()
    return worker


def start_group(site: int, number: int) -> None:
    """Starts two parts with a completion callback."""
    actor = brokers[site].get_actor
    parts = dramatiq.group([actor(f"part{other}").message(number) for other in SITES], broker=brokers[site])
    parts.add_completion_callback(actor("finish").message(number))
    parts.run()


running = [start_worker(site) for site in SITES]
race_jobs(lambda site, name: brokers[site].get_actor("job").send(name))
for url, broker in zip(URLS, brokers, strict=True):
    message = broker.get_actor("job").send("result")
    assert message.get_result(backend=RedisBackend(url=url), block=True, timeout=30_000) == "result"
race_parts(start_group)
for worker in running:
    worker.stop()
