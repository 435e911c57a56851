"""The jobs that the workers of several packages run."""

import os
import time
from collections.abc import Callable


def add(one: int, other: int) -> int:
    """Returns the sum."""
    return one + other


def note(number: int) -> None:
    """Works a little, and writes a number into the file `DONE`."""
    time.sleep(0.05)
    with open(os.environ["DONE"], "a", encoding="utf8") as file:
        file.write(f"{number}\n")


def retry_refused(add_job: Callable[[], object]) -> None:
    """Adds a job, which the server refuses while the link to the home is cut.

    `cargo xtask jobs` ends a script that takes too long.
    """
    while True:
        try:
            add_job()
        except Exception as error:
            # redis-py removes the code LOADING, and Celery wraps the error in its own.
            if "cannot be reached" not in str(error):
                raise
            time.sleep(0.1)
        else:
            return
