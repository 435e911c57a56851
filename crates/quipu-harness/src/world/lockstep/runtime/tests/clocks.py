"""Uses each clock, way to wait and source of randomness once. `tests/mod.rs` has the expected output."""

# ruff: noqa: UP017, UP041 (Python 3.9)
import asyncio
import datetime
import os
import queue
import random
import secrets
import string
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor


def say(*values: object) -> None:
    print(*values, flush=True)


def order_of_threads() -> str:
    order: list[str] = []
    go = threading.Event()

    def append(letter: str) -> None:
        go.wait()
        order.append(letter)

    with ThreadPoolExecutor(12) as pool:
        pool.map(append, "abcdefghijkl")
        go.set()
    return "".join(order)


async def main() -> None:
    done, _ = await asyncio.wait([asyncio.create_task(asyncio.sleep(0, number)) for number in range(50)])
    say("random", random.random(), [task.result() for task in done])
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    say("got", (await reader.readline()).decode().strip())
    try:
        await asyncio.to_thread(queue.Queue().get, timeout=2)
    except queue.Empty:
        say("queue timed out")
    try:
        await asyncio.wait_for(asyncio.Event().wait(), 60)
    except asyncio.TimeoutError:
        say("task timed out")


started = time.time(), time.monotonic()
say(datetime.datetime.now(datetime.timezone.utc).strftime("%F %T"))
for value in (random.Random().random(), uuid.uuid1(), uuid.uuid4(), secrets.token_hex(), os.getpid(), time.time_ns()):
    say("random", value)
say("random", "".join(set(string.ascii_letters)))
say("random", order_of_threads())
asyncio.run(main())
say(round(time.time() - started[0]), round(time.monotonic() - started[1]))
threading.Timer(5, print, ["last thread"], {"file": sys.stderr}).start()
sys.exit(3)
