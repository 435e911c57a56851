"""Plausible mistakes in the recipes. The models must find each of them in every run."""

from typing import NamedTuple


class Mistake(NamedTuple):
    recipe: str
    right: str
    wrong: str
    # A pattern for the beginning of the assertion that must fail.
    finding: str


MISTAKES = {
    "no token": Mistake("likes", "if token:", "if False:", "own like"),
    "an unlike removes the user": Mistake(
        "likes",
        "time.time() if is_liked else -time.time(), user)",
        "time.time(), user) if is_liked else batch.zrem(key, user)",
        "last click|own like",
    ),
    "clicks are not compared": Mistake("likes", '"GT", "ABS", ', "", "last click"),
    "a view has no ID": Mistake("views", "        view_id,", "        __import__('uuid').uuid4().hex,", "views"),
    "the leaderboard is outside the transaction": Mistake(
        "views",
        '["ZINCRBY", f"{group}:top", 1, video]',
        '["ECHO", site.zincrby(f"{group}:top", 1, video)]',
        "leaderboard|views",
    ),
    "all periods share a key": Mistake("views", ":{period}", "", "viewers"),
    "usage has no ID": Mistake("metering", "event_id, [", "__import__('uuid').uuid4().hex, [", "billed"),
    "a batch is not kept": Mistake("metering", "== stored then", "<= stored + 1 then", "billed"),
    "a restore goes unnoticed": Mistake("metering", "if last.number < stored", "if false", "restore"),
    "two flushers store one batch": Mistake("metering", "return False  # Another", "pass  # Another", "billed"),
    "a batch has no limit": Mistake("metering", "bytes > 250000 then", "false then", "batch"),
    "amounts are doubles": Mistake("metering", "Decimal(amount)", "Decimal(float(amount))", "billed"),
    "a refusal is not stored": Mistake("checkout", "then state = 'soldout'", "then return 'soldout'", "outcome"),
    "a retry orders again": Mistake("checkout", "if state then return state end", "", "outcome"),
    "each cancellation returns units": Mistake(
        "checkout", "'cancelled') end\nif state == 'placed'", "'cancelled') end\nif units", "stock"
    ),
    "a cancellation needs its order": Mistake("checkout", "state ~= 'soldout'", "state == 'placed'", "outcome"),
    "the exact limit is local": Mistake(
        "limit", "bool(site.eval(", "admit_available(site, request_id, '!' + user, period, limit)  # ", "exact limit"
    ),
    "the available limit is off by one": Mistake("limit", "<= limit", "<= limit + 1", "available limit"),
}
