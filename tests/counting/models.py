"""For each recipe, a workload and the exact result that it must have.

No assertion depends on speed. A call is retried until it is answered, so the models have no unknown outcomes.
"""

import itertools
import json
import random
import sqlite3
import time
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from contextlib import closing, suppress
from decimal import Decimal
from functools import partial
from types import ModuleType, SimpleNamespace
from typing import Any

import redis

from clients import Clients
from cluster import REGIONS
from waiting import each

# The time between two clicks of a user, in seconds. Clicks at different sites are ordered by their clocks.
CLICK_INTERVAL = 0.05


class Model(ABC):
    def __init__(self, recipe: ModuleType, clients: Clients, seed: int) -> None:
        self.recipe, self.clients = recipe, clients
        self.random = random.Random(seed)
        self.is_available = clients.cluster.setup.is_available

    @abstractmethod
    def round(self, number: int) -> None:
        """Calls the recipe from all regions at once. Any fault can strike meanwhile."""

    @abstractmethod
    def partitioned(self, sides: list[int]) -> None:
        """Calls the recipe at regions that cannot reach each other."""

    def finish(self) -> None:
        """Makes the last calls, after all faults have ended."""

    @abstractmethod
    def check(self, region: int) -> None:
        """Compares a region's final state with the model."""


class Likes(Model):
    POSTS = "abcd"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.liked: dict[str, dict[str, bool]] = {post: {} for post in self.POSTS}

    def round(self, number: int) -> None:
        post = self.POSTS[number % len(self.POSTS)]
        clicks = [[True, self.random.random() < 0.5] for _ in REGIONS]

        def browse(region: int) -> None:
            user = f"user{region}"
            for turn, is_liked in enumerate(clicks[region]):
                time.sleep(CLICK_INTERVAL)
                token = self.clients.call(region + turn, self.recipe.set_like, post, user, is_liked, lose=turn)
                _, shown = self.clients.call(region + 1, self.recipe.read_likes, post, user, token)
                assert shown == is_liked, f"own like: {user} sees {shown} at {post}"
                self.liked[post][user] = is_liked

        each(REGIONS, browse)

    def partitioned(self, sides: list[int]) -> None:
        def travel(post: str, clicks: tuple[bool, ...]) -> None:
            user = f"traveller{clicks}"
            for turn, is_liked in enumerate(clicks):
                time.sleep(CLICK_INTERVAL)
                token = self.clients.at(sides[turn % 2], self.recipe.set_like, post, user, is_liked)
            self.liked[post][user] = clicks[-1]

            assert self.clients.at(sides[0], self.recipe.read_likes, post, user, token)[1] == clicks[-1], "own like"
            stale = self.clients.try_at(sides[1], self.recipe.read_likes, post, user, token)
            assert stale is None, f"own like: a site without the last click answers {stale}"

        if self.is_available:
            journeys = zip(itertools.cycle(self.POSTS), itertools.product([True, False], repeat=3))
            each(journeys, lambda journey: travel(*journey))

    def finish(self) -> None:
        def like_late(site: Any) -> None:
            """Sends a like that arrives only after the user's unlike."""
            batch = site.pipeline(transaction=True)
            execute = batch.execute

            def overtake() -> Any:
                time.sleep(CLICK_INTERVAL)
                self.recipe.set_like(site, "a", "late", False)
                return execute()

            batch.execute = overtake
            self.recipe.set_like(SimpleNamespace(pipeline=lambda **_: batch), "a", "late", True)

        self.clients.at(0, like_late)
        self.liked["a"]["late"] = False

    def check(self, region: int) -> None:
        for post, users in self.liked.items():
            for user, is_liked in users.items():
                shown = self.clients.at(region, self.recipe.read_likes, post, user, None)
                assert shown == (sum(users.values()), is_liked), f"last click: {user} sees {shown} of {users}"


class Views(Model):
    """Each round has a video of its own, with so few viewers that their estimate is exact."""

    PERIODS = ("may", "june")
    DROPPED = "dropped"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.views: dict[str, int] = {}
        self.viewers: defaultdict[tuple[str, str], set[str]] = defaultdict(set)

        self.clients.at(0, self.view, self.DROPPED, "ann", "may")
        self.views[self.DROPPED] = 1
        self.clients.cluster.sync()

    def view(self, site: Any, video: str, user: str, period: str, visit: int = 0) -> None:
        self.viewers[video, period].add(user)
        self.recipe.count_view(site, f"{video}/{user}/{period}/{visit}", video, user, period)

    def round(self, number: int) -> None:
        video, visits = f"video{number}", self.random.randint(4, 7)
        self.views[video] = visits * len(REGIONS)

        def watch(region: int) -> None:
            for visit in range(visits):
                user, period = f"user{region}.{visit}", self.PERIODS[visit % 2]
                self.clients.call(region, self.view, video, user, period, lose=int(number % 2 == visit == 0))
                time.sleep(CLICK_INTERVAL)

        each(REGIONS, watch)

    def partitioned(self, sides: list[int]) -> None:
        if self.is_available:
            for side in sides:
                self.clients.at(side, self.view, "resent", "ann", "may")
                self.clients.at(side, self.view, "resent", "bob", "may", side)
            self.views["resent"] = 1 + len(sides)

            # A viewer returns in the next period, at a site that has not heard of the previous one's end.
            self.clients.at(sides[0], self.recipe.drop_period, self.DROPPED, "may")
            self.viewers[self.DROPPED, "may"].clear()
            self.clients.at(sides[1], self.view, self.DROPPED, "ann", "june")
            self.views[self.DROPPED] += 1

    def finish(self) -> None:
        for visit, user in enumerate(["ann", "bob", "ann"]):
            self.clients.at(0, self.view, "last", user, "may", visit)
        self.views["last"] = 3

        with suppress(redis.ResponseError):
            answer = self.clients.at(0, self.recipe.read_views, "last", "may", 86_400)
            raise AssertionError(f"span: the window of an hour answers {answer} for a day")

    def check(self, region: int) -> None:
        for video, period in itertools.product(self.views, self.PERIODS):
            total, recent, viewers = self.clients.at(region, self.recipe.read_views, video, period)
            assert total == recent == self.views[video], f"views: {video} has {total} and {recent} of {self.views}"
            users = self.viewers[video, period]
            assert viewers == len(users), f"viewers: {video} has {viewers} of {users} in {period}"

        ranking = sorted(((views, video) for video, views in self.views.items()), reverse=True)
        for size in (2, len(ranking) + 1):
            shown = self.clients.at(region, self.recipe.leaderboard, size)
            assert shown == ranking[:size], f"leaderboard: {shown} instead of {ranking[:size]}"


class FlusherKilled(Exception):
    pass


class MortalConnection(sqlite3.Connection):
    """A flusher's connection, which ends after some statements. SQLite then rolls back, as after a kill."""

    statements = -1

    def execute(self, *arguments: Any) -> sqlite3.Cursor:
        if self.statements == 0:
            raise FlusherKilled
        self.statements -= 1
        return super().execute(*arguments)


class Metering(Model):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.events: dict[str, tuple[str, Decimal]] = {}
        self.path = self.clients.cluster.folder / f"billing{self.clients.database}.db"
        with closing(self.connect()) as sql:
            sql.executescript(self.recipe.SCHEMA)

    def connect(self) -> MortalConnection:
        sql = sqlite3.connect(self.path, timeout=60, factory=MortalConnection)
        sql.execute("PRAGMA synchronous = OFF")
        return sql

    def new_event(self, name: str, customer: str) -> tuple[str, str, Decimal]:
        # A double cannot hold that many digits.
        self.events[name] = customer, Decimal(self.random.randrange(10**17, 10**18)) / 10**12
        return name, *self.events[name]

    def other_sites(self, site: Any) -> int:
        cluster = self.clients.cluster
        is_safe = cluster.setup.is_production or site is self.clients.connected.get(cluster.home())
        return 0 if is_safe else len(REGIONS) - 1

    def flush(self, site: Any, statements: int = -1) -> None:
        with closing(self.connect()) as sql, suppress(FlusherKilled):
            sql.statements = statements
            self.recipe.flush(site, sql, self.other_sites(site))

    def replace_batch(self, site: Any, batch: str) -> None:
        site.eval("redis.call('SET', KEYS[1], ARGV[1])", 1, "usage:{api}:batch", batch)

    def check_durability(self) -> None:
        """Checks that a fixed home syncs its log before a batch is billed. Nothing else may request a sync meanwhile."""
        cluster = self.clients.cluster
        [home] = cluster.servers[cluster.home()]
        for region, is_fetched in itertools.product(REGIONS, [False, True]):
            self.clients.at(0, self.recipe.record, *self.new_event(f"durable{region}{is_fetched}", "acme"))
            if is_fetched:
                self.clients.at(0, self.flush, 1)

            before = home.info("persistence")["log_fsyncs"]
            self.clients.at(region, self.flush)
            assert home.info("persistence")["log_fsyncs"] > before, f"durability: region {region} bills without a sync"

    def round(self, number: int) -> None:
        def work(region: int) -> None:
            for lose, customer in enumerate(["acme", "zenith"]):
                event = self.new_event(f"{number}/{region}/{customer}", customer)
                self.clients.call(region, self.recipe.record, *event, lose=lose)
                self.clients.call(region, self.flush, self.random.randint(1, 9), lose=self.random.randint(0, 2))

        each(REGIONS, work)

    def partitioned(self, sides: list[int]) -> None:
        if self.is_available:
            resent = self.new_event("resent", "acme")
            for side in sides:
                self.clients.at(side, self.recipe.record, *resent)
                self.clients.at(side, self.recipe.record, *self.new_event(f"side{side}", "acme"))
        each(sides, lambda side: self.clients.try_at(side, self.flush))

    def finish(self) -> None:
        def record(name: str) -> None:
            self.clients.at(0, self.flush)
            self.clients.at(0, self.recipe.record, *self.new_event(name, "acme"))

        # A restore brings an earlier batch back.
        self.clients.at(0, self.flush)
        read = "return redis.call('GET', KEYS[1])"
        latest = self.clients.at(0, lambda site: site.eval(read, 1, "usage:{api}:batch"))
        self.clients.at(0, self.replace_batch, '{"number": 0, "rows": []}')
        with suppress(redis.ResponseError):
            self.clients.at(0, self.flush)
            raise AssertionError("restore: the flusher continues")
        self.clients.at(0, self.replace_batch, latest)

        # These names do not fit into one batch.
        for number in range(6):
            self.clients.at(0, self.recipe.record, *self.new_event(f"long{number}", str(number) * 100_000))
        for _ in range(4):
            self.clients.at(0, self.flush)
            size = self.clients.at(0, lambda site: site.strlen("usage:{api}:batch"))
            assert size < 400_000, f"batch: {size} bytes"

        for statements in (1, 2, 3):
            record(f"killed{statements}")
            self.clients.at(0, self.flush, statements)

        # Another flusher stores the same batch, after this one has fetched it.
        record("overtaken")
        with closing(self.connect()) as sql:
            execute = sql.execute

            def overtake(statement: str, *values: Any) -> sqlite3.Cursor:
                if not statement.startswith("SELECT") and not sql.in_transaction:
                    self.clients.at(1, self.flush)
                return execute(statement, *values)

            sql.execute = overtake
            self.clients.at(0, self.recipe.flush, sql, 0)

    def check(self, region: int) -> None:
        used: defaultdict[str, Decimal] = defaultdict(Decimal)
        for customer, amount in self.events.values():
            used[customer] += amount

        self.clients.at(region, self.flush)
        with closing(self.connect()) as sql:
            billed = {customer: Decimal(amount) for customer, amount in sql.execute("SELECT * FROM usage")}
        assert billed == used, f"billed {billed} for {dict(used)}"


def sell(stock: Counter[str], units: dict[str, int]) -> str:
    """The model of a checkout."""
    if not Counter(units) <= stock:
        return "soldout"
    stock.subtract(units)
    return "placed"


class Checkout(Model):
    """Each round has items of its own, for which the regions compete."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.stock: Counter[str] = Counter()
        self.orders: dict[str, tuple[str, dict[str, int] | None]] = {}
        self.in_partition: dict[str, str | None] = {}
        self.deliver(0, "seat", 1)

    def deliver(self, region: int, item: str, count: int) -> None:
        self.clients.call(region, self.recipe.deliver, f"{item}+{count}", item, count, lose=1)
        self.stock[item] += count

    def race(self, orders: dict[str, dict[str, int]]) -> dict[str, str]:
        """Places orders concurrently. Their outcomes must be those of some sequence."""
        replies = each(
            enumerate(orders.items()), lambda it: self.clients.call(it[0], self.recipe.place, *it[1], lose=1)
        )
        outcomes = dict(zip(orders, replies))
        for sequence in itertools.permutations(orders):
            stock = self.stock.copy()
            if all(sell(stock, orders[order]) == outcomes[order] for order in sequence):
                self.stock = stock
                self.orders |= {order: (outcomes[order], units) for order, units in orders.items()}
                return outcomes
        raise AssertionError(f"outcome: {outcomes} for {orders} from {self.stock}")

    def round(self, number: int) -> None:
        # There is tea for all, but there are cups for only two.
        tea, cup = f"tea{number}", f"cup{number}"
        each([(tea, 9), (cup, 4)], lambda delivery: self.deliver(number, *delivery))
        orders = {f"{number}/{region}": {tea: self.random.randint(1, 3), cup: 2} for region in REGIONS}
        outcomes = self.race(orders)
        cancelled, _, refused = sorted(orders, key=outcomes.__getitem__)

        # One cancellation overtakes its order.
        late = f"{number}/late"
        cancellations = enumerate([cancelled, cancelled, late] + [refused] * (number % 2))
        each(cancellations, lambda it: self.clients.call(it[0], self.recipe.cancel, it[1], lose=1))
        self.stock.update(orders[cancelled])
        self.orders |= {cancelled: ("cancelled", orders[cancelled]), late: ("cancelled", None)}

        # The refused order would fit now.
        def repeat(order: str) -> None:
            outcome = self.clients.call(number, self.recipe.place, order, orders.get(order, {tea: 1}))
            assert outcome == self.orders[order][0], f"outcome: a retry of {self.orders[order]} gets {outcome}"

        each([*orders, late], repeat)

    def partitioned(self, sides: list[int]) -> None:
        replies = each(sides, lambda side: self.clients.try_at(side, self.recipe.place, f"side{side}", {"seat": 1}))
        self.in_partition = {f"side{side}": reply for side, reply in zip(sides, replies)}

    def finish(self) -> None:
        outcomes = self.race({order: {"seat": 1} for order in self.in_partition})
        for order, first in self.in_partition.items():
            assert first in (None, outcomes[order]), f"outcome: {self.in_partition} became {outcomes}"

        with suppress(ValueError):
            self.clients.at(0, self.recipe.place, "negative", {"seat": -1})

    def check(self, region: int) -> None:
        def read(site: Any) -> list[dict[str, str]]:
            batch = site.pipeline(transaction=True)
            for key in ["stock", *(f"order:{order}" for order in self.orders)]:
                batch.hgetall("{shop}:" + key)
            return batch.execute()

        stock, *orders = self.clients.at(region, read)
        assert {item: int(count) for item, count in stock.items()} == self.stock, f"stock: {stock}, not {self.stock}"
        stored = [(order.get("state"), json.loads(order.get("units", "null"))) for order in orders]
        assert stored == list(self.orders.values()), f"orders: {stored}, not {self.orders}"


class Limit(Model):
    LIMIT = 2

    def round(self, number: int) -> None:
        # Consecutive rounds share either the user or the period.
        user, period = f"user{(number + 1) // 2}", number // 2

        def request(admit: Any, region: int) -> bool:
            return self.clients.call(region, admit, f"{number}/{region}", user, period, self.LIMIT, lose=1)

        exact = each(range(self.LIMIT + 2), partial(request, self.recipe.admit_exact))
        assert sum(exact) == self.LIMIT, f"exact limit: {exact}"
        available = each(range(self.LIMIT), partial(request, self.recipe.admit_available))
        assert all(available), f"available limit: {available} within the limit"

    def partitioned(self, sides: list[int]) -> None:
        if self.is_available:
            for side, turn in itertools.product(sides, range(self.LIMIT + 1)):
                is_admitted = self.clients.at(side, self.recipe.admit_available, f"{side}/{turn}", "cut", 0, self.LIMIT)
                assert is_admitted == (turn < self.LIMIT), f"available limit: {is_admitted} for request {turn}"

        exact = each(sides, lambda side: self.clients.try_at(side, self.recipe.admit_exact, str(side), "cut", 0, 1))
        assert exact.count(True) <= 1, f"exact limit: {exact} in a partition"

    def check(self, region: int) -> None:
        for admit, key in [(self.recipe.admit_exact, "limit"), (self.recipe.admit_available, "soft-limit")]:
            assert self.clients.at(region, lambda site, name: site.ttl(name), f"{key}:user0:0") > 0, f"TTL of {key}"
            assert not self.clients.at(region, admit, "late", "user0", 0, self.LIMIT), f"{key}: a late request passes"


MODELS: dict[str, type[Model]] = {
    "likes": Likes,
    "views": Views,
    "metering": Metering,
    "checkout": Checkout,
    "limit": Limit,
}
