import itertools
import time
from collections.abc import Callable, Sequence
from typing import TypeVar

from redis import Redis, RedisCluster, exceptions

Site = Redis | RedisCluster  # Create it with decode_responses=True, and a socket_timeout.
T = TypeVar("T")


def retry(sites: Sequence[Site], call: Callable[[Site], T], seconds: float = 30) -> T:
    """Tries one site after the other. List the nearest one first."""
    deadline = time.monotonic() + seconds
    turns = itertools.cycle(sites)
    while True:
        try:
            return call(next(turns))
        except (exceptions.RedisError, exceptions.RedisClusterException) as error:
            if not is_temporary(error) or time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def is_temporary(error: Exception) -> bool:
    if isinstance(error, exceptions.ClusterDownError | exceptions.MovedError):
        return True
    if isinstance(error, exceptions.ResponseError):
        return any(code in str(error) for code in ("TIMEOUT ", "LOADING ", "MISCONF "))
    return not isinstance(error, exceptions.AuthenticationError | exceptions.DataError)


def count_once(site: Site, key: str, event_id: str, *commands: Sequence[str | int]) -> None:
    """Runs a transaction once for each ID. It needs the home only if its keys are strong."""

    def send(*options: str) -> None:
        batch = site.pipeline(transaction=True)
        batch.execute_command("QUIPU.ONCE", key, event_id, *options)
        for command in commands:
            batch.execute_command(*command)
        batch.execute()

    try:
        send("LOCAL")
    except exceptions.ResponseError as error:
        if "a strong key" not in str(error):
            raise
        send()


def server_of(site: Site, key: str) -> Redis:
    """Returns the server that holds a key, for commands that must share a connection."""
    if isinstance(site, Redis):
        return site
    site.exists(key)  # The client learns whether the key has moved.
    return site.get_redis_connection(site.get_node_from_key(key))
