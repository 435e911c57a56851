"""The jobs that the workers of several packages run."""

import os
import time


def add(one: int, other: int) -> int:
    """Returns the sum."""
    return one + other


def note(number: int) -> None:
    """Works a little, and writes a number into the file `DONE`."""
    time.sleep(0.05)
    with open(os.environ["DONE"], "a", encoding="utf8") as file:
        file.write(f"{number}\n")
