"""Races between clients at two sites, and the latency of an operation.

Callbacks take the number of a site, which is 0 for the home. A script exits with the code 3 if it loses a race.
"""

import asyncio
import os
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

from sites import OTHER, OTHER_PORT, PORT, URL, until

T = TypeVar("T")

SITES = (0, 1)
URLS = (URL, OTHER)
PORTS = (PORT, OTHER_PORT)

# The number of requests that a limiter must admit. It is odd, so that two sites that race in lockstep exceed it.
LIMIT = 7
# The number of jobs that each site enqueues.
JOBS = 8
# The number of times that a race is repeated.
ROUNDS = 3

# Workers report through files, so that the checks do not depend on the server.
DONE = Path(os.environ["DONE"])
GATE = DONE.with_name("gate")

# A script that calls `workers` runs again as each worker.
IS_WORKER = "SITE" in os.environ
SITE = int(os.environ.get("SITE", "0"))

LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()


def wait(awaitable: Awaitable[T]) -> T:
    """Runs an asynchronous call from any thread."""

    async def call() -> T:
        return await awaitable

    return asyncio.run_coroutine_threadsafe(call(), LOOP).result(60)


def check(is_right: object, problem: str) -> None:
    """Ends the script as the loser of a race unless the result is right."""
    if not is_right:
        print(problem, flush=True)
        sys.exit(3)


def eventually(condition: Callable[[], object], seconds: float = 30) -> bool:
    """Returns whether the condition holds before the timeout."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(0.005)
    return True


def together(action: Callable[[int], T]) -> list[T]:
    """Runs an action at both sites at the same moment."""
    start = threading.Barrier(2)

    def run(site: int) -> T:
        start.wait()
        return action(site)

    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(run, SITES))


def ask(site: int, command: str) -> bytes:
    """Returns the first line of a command's reply."""
    with socket.create_connection(("127.0.0.1", PORTS[site])) as connection:
        connection.sendall(f"{command}\r\n".encode())
        return connection.makefile("rb").readline().strip()


def settle() -> None:
    """Waits until each site has the other's writes. Delivery is causal, so a marker arrives after them."""

    def send_marker(site: int) -> None:
        marker = uuid.uuid4().hex
        ask(site, f"SET {marker} 1 EX 60")
        until(lambda: ask(1 - site, f"EXISTS {marker}") == b":1")

    together(send_marker)


def measure(name: str, operation: Callable[[int], object]) -> None:
    """Prints how much longer an operation takes at the other site than at the home, by the fastest of five calls."""

    def duration(site: int) -> float:
        start = time.monotonic()
        operation(site)
        return time.monotonic() - start

    home, other = (min(duration(site) for _ in range(5)) for site in SITES)
    print(f"added latency of {name}: {1000 * (other - home):.1f}", flush=True)


def race_cache(write: Callable[[int, str], object], read: Callable[[int], object]) -> None:
    """Checks that concurrent writes converge, and that a later write at either site replaces them."""
    for site in SITES:
        values = [f"first{site}", f"second{site}"]
        together(lambda writer, values=values: write(writer, values[writer]))
        settle()
        seen = together(read)
        check(seen[0] == seen[1] and seen[0] in values, f"after writes of {values}, the sites have {seen}")
        write(site, "later")
        check(read(site) == "later", "a site does not read its own write")
        settle()
        check(read(1 - site) == "later", "a later write is lost")
    measure("write and read", lambda site: (write(site, "value"), read(site)))


def race_lock(acquire: Callable[[int], object], release: Callable[[int], object]) -> None:
    """Checks that one of two concurrent attempts gets a lock, and that either site gets it after a release."""
    for _ in range(ROUNDS):
        settle()
        holders = [site for site, is_held in enumerate(together(acquire)) if is_held]
        check(len(holders) == 1, f"the lock is held at the sites {holders}")
        release(holders[0])
    settle()

    def use(site: int) -> None:
        check(acquire(site), f"site {site} does not get a free lock")
        release(site)

    measure("lock and unlock", use)


def race_limit(request: Callable[[int], object]) -> None:
    """Checks that a limiter admits exactly its limit if both sites ask for all of it."""
    # A client's first request is too slow for a race.
    admitted = [sum(bool(request(site)) for site in SITES)]
    settle()
    admitted += together(lambda site: sum(bool(request(site)) for _ in range(LIMIT)))
    check(sum(admitted) == LIMIT, f"the sites admitted {sum(admitted)} requests with a limit of {LIMIT}")
    measure("request", request)


def race_messages(publish: Callable[[int, str], object], received: list[list[str]]) -> None:
    """Checks that the subscriber at each site receives the messages of both sites once, in their order."""
    settle()
    sent = [[f"{site}-{number}" for number in range(5)] for site in SITES]
    together(lambda site: [publish(site, message) for message in sent[site]])
    eventually(lambda: all(len(messages) >= 10 for messages in received))
    settle()
    for messages in received:
        check(sorted(messages, key=lambda message: message[0]) == sent[0] + sent[1], f"received {messages}")
    measure("publish", lambda site: publish(site, "message"))


@contextmanager
def workers() -> Iterator[None]:
    """Runs this script as a worker at each site."""
    command = [sys.executable, sys.argv[0]]
    processes = [subprocess.Popen(command, env={**os.environ, "SITE": str(site)}) for site in SITES]
    try:
        yield
    finally:
        for process in processes:
            process.kill()
            process.wait()


def report(event: str, site: int = SITE) -> None:
    """Records that something happened at a site."""
    with DONE.open("a", encoding="utf8") as file:
        file.write(f"{event} {site}\n")


def reports(prefix: str) -> list[list[str]]:
    """Returns the event and the site of each report that starts with a prefix."""
    lines = DONE.read_text(encoding="utf8").splitlines() if DONE.exists() else []
    return [line.split() for line in lines if line.startswith(prefix)]


def job(name: str, site: int = SITE) -> str:
    """The job of `race_jobs`. It blocks until the gate opens, so that both workers then compete for a backlog."""
    report(name, site)
    eventually(GATE.exists, 120)
    return name


def race_jobs(enqueue: Callable[[int, str], object]) -> None:
    """Checks that each job runs once, with a producer and a worker at each site."""
    names = [[f"job{site}-{number}" for number in range(JOBS)] for site in SITES]
    together(lambda site: [enqueue(site, name) for name in names[site]])
    assert eventually(lambda: len({site for _, site in reports("job")}) == 2, 90), "a worker takes no jobs"
    settle()
    GATE.touch()
    eventually(lambda: len({name for name, _ in reports("job")}) == 2 * JOBS)
    # A second run of a job would begin within a few round trips.
    time.sleep(1)
    ran = sorted(name for name, _ in reports("job"))
    check(ran == names[0] + names[1], f"these jobs ran: {ran}")
    measure("enqueue", lambda site: enqueue(site, "measured"))


def part(group: int, site: int = SITE) -> int:
    """One of the two parts in `race_parts`. Both end at the same moment, at different sites."""
    report(f"part{group}", site)
    assert eventually(lambda: len(reports(f"part{group}")) >= 2, 90), "the other part does not run"
    return group


def finish(group: int, site: int = SITE) -> None:
    """The job that follows the parts in `race_parts`."""
    report(f"finish{group}", site)


def race_parts(start: Callable[[int, int], object]) -> None:
    """Checks that a job which waits for two parts runs once. `start` takes a site and the number of the group."""
    for group in range(ROUNDS):
        start(group % 2, group)
        assert eventually(lambda group=group: len(reports(f"part{group}")) >= 2, 90), "the parts do not run"
        eventually(lambda group=group: reports(f"finish{group}"), 15)
        time.sleep(0.5)
        runs = len(reports(f"finish{group}"))
        check(runs == 1, f"the job after the parts ran {runs} times")
