"""Conditions with a deadline, and concurrent calls."""

import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from threading import Thread
from typing import Any, TypeVar

from redis.exceptions import RedisError

T = TypeVar("T")
U = TypeVar("U")

# The deadline of every wait, in seconds. Only a failing test reaches it.
PATIENCE = 120


def eventually(check: Callable[[], T]) -> T:
    """Repeats a check until it passes."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return check()
        except (AssertionError, OSError, RedisError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def spawn(call: Callable[..., T], *arguments: Any) -> Future[T]:
    """Runs a function in a thread that, unlike those of an executor, does not delay the exit after a failure."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(call(*arguments))
        except Exception as error:  # noqa: BLE001 - `result` raises it again.
            future.set_exception(error)

    Thread(target=run, daemon=True).start()
    return future


def each(items: Iterable[T], call: Callable[[T], U]) -> list[U]:
    """Calls a function with all items at the same time."""
    futures = [spawn(call, item) for item in items]
    return [future.result() for future in futures]
