"""The application's clients, which lose replies and retry with the page's `retry`."""

import threading
from collections.abc import Callable
from typing import Any

import redis
from redis import Redis, RedisCluster

from cluster import REGIONS, Cluster
from network import HOST
from page import sites
from waiting import PATIENCE


class LostReply(Exception):
    """The server has run a request, but the recipe does not learn of it."""


class Loss(threading.local):
    # The number of requests up to and including the one whose reply is lost. 0 loses none.
    countdown = 0


LOSS = Loss()
PARSE_RESPONSE = Redis.parse_response


def parse_or_lose(client: Redis, connection: Any, command: str, **options: Any) -> Any:
    reply = PARSE_RESPONSE(client, connection, command, **options)
    # A transaction is one request. The others are the client's own.
    if LOSS.countdown and reply not in ("OK", "QUEUED") and not command.startswith(("CLUSTER", "COMMAND")):
        LOSS.countdown -= 1
        if not LOSS.countdown:
            connection.disconnect()
            raise LostReply
    return reply


Redis.parse_response = parse_or_lose


class Clients:
    """One client for each region."""

    def __init__(self, cluster: Cluster, database: int = 0) -> None:
        self.cluster, self.database = cluster, database
        self.connected: dict[int, Redis | RedisCluster] = {}
        self.locks = [threading.Lock() for _ in REGIONS]
        self.lost_replies = 0

    def call(self, region: int, recipe: Callable[..., Any], *arguments: Any, lose: int = 0) -> Any:
        """Runs a recipe at a region, and retries at the next ones. The reply to request number `lose` is lost."""
        LOSS.countdown = lose
        try:
            turns = [(region + step) % len(REGIONS) for step in REGIONS]
            return sites.retry(turns, lambda turn: self._attempt(turn, recipe, arguments), PATIENCE)
        finally:
            LOSS.countdown = 0

    def at(self, region: int, recipe: Callable[..., Any], *arguments: Any) -> Any:
        """Runs a recipe that must succeed at this region."""
        return sites.retry([region], lambda _: self._attempt(region, recipe, arguments), PATIENCE)

    def try_at(self, region: int, recipe: Callable[..., Any], *arguments: Any) -> Any:
        """Runs a recipe once. Returns None if the region cannot answer now."""
        try:
            return self._attempt(region, recipe, arguments)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            if not sites.is_temporary(error):
                raise
            return None

    def _attempt(self, region: int, recipe: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
        try:
            return recipe(self._client(region), *arguments)
        except LostReply as lost:
            self.lost_replies += 1
            raise redis.ConnectionError("the reply is lost") from lost

    def _client(self, region: int) -> Redis | RedisCluster:
        ports, options = self.cluster.ports[region], self.cluster.options

        def stay_in_region(address: tuple[str, int]) -> tuple[str, int]:
            # The map of an incomplete region names other ones, but the models must know where a call runs.
            [index] = [others.index(address[1]) for others in self.cluster.ports if address[1] in others]
            return HOST, ports[index]

        with self.locks[region]:
            if region not in self.connected:
                self.connected[region] = (
                    RedisCluster(HOST, ports[0], address_remap=stay_in_region, **options)
                    if self.cluster.setup.is_sharded
                    else Redis(HOST, ports[0], db=self.database, **options)
                )
            return self.connected[region]
