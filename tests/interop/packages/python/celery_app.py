"""The application that runs with several releases of Celery."""

from celery import Celery, chord, group

from races import IS_WORKER, SITE, URLS, finish, job, part, race_jobs, race_parts, workers

apps = [Celery("app", broker=url, backend=url) for url in URLS]
for app in apps:
    # A worker reserves no second part while it runs one.
    app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)
    for function in (job, part, finish):
        app.task(function, name=function.__name__, shared=False)


def start_chord(site: int, number: int) -> None:
    """Starts a chord with two parts."""
    tasks = apps[site].tasks
    chord([tasks["part"].s(number) for _ in range(2)], app=apps[site])(tasks["finish"].si(number))


def main() -> None:
    """Runs tasks, groups and chords with a worker at each site."""
    if IS_WORKER:
        options = ["--pool=solo", "--without-mingle", "--without-gossip", f"--hostname=site{SITE}"]
        apps[SITE].worker_main(["worker", *options])
        return
    with workers():
        race_jobs(lambda site, name: apps[site].tasks["job"].delay(name))
        for client in apps:
            task = client.tasks["job"]
            assert task.apply_async(["later"], countdown=0.3).get(timeout=30) == "later"
            assert group([task.s(name) for name in "abc"], app=client)().get(timeout=30) == ["a", "b", "c"]
        race_parts(start_chord)
