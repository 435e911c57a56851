"""The addresses of two sites, which are the same if there is only one. The scripts of this folder use them."""

import os
import time
from collections.abc import Callable
from urllib.parse import urlsplit

URL: str = os.environ["REDIS_URL"]
OTHER: str = os.environ["REDIS_URL2"]
PORT: int = urlsplit(URL).port or 6379
OTHER_PORT: int = urlsplit(OTHER).port or 6379


def until(condition: Callable[[], object]) -> None:
    """Waits until a change has arrived at the other site."""
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, "the other site has not received the change"
        time.sleep(0.02)
