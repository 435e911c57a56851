"""Wrong counters for challenge 4 whose stories need care. A test picks one by its name."""

import asyncio
import os
import sys
import traceback
from typing import Any, Protocol

FLAW = "none"
KEY = "sum"
Body = dict[str, Any]


class Context(Protocol):
    """The calls of the runtime that the counters use."""

    me: str
    state: Body

    def random(self) -> float: ...
    def reply(self, event: Body, body: Body) -> None: ...
    async def sleep(self, ms: int) -> None: ...
    async def read(self, key: str, default: int) -> int: ...
    async def write(self, key: str, value: float) -> None: ...
    async def cas(self, key: str, old: int, new: int, *, create: bool) -> None: ...


async def node(event: Body, cx: Context) -> None:
    if event["type"] == "add" and FLAW == "exits":
        os._exit(1)
    if event["type"] == "add" and await add_under_lock(cx, event["delta"]):
        cx.reply(event, {"type": "add_ok"})
    elif event["type"] == "read":
        kind = "read" if FLAW == "replies with a wrong type" else "read_ok"
        cx.reply(event, {"type": kind, "value": await read(cx)})


async def add_under_lock(cx: Context, delta: int) -> bool:
    if FLAW != "dies with its lock":
        return await add(cx, delta)

    while not await swap(cx, 0, 1, "lock"):
        await cx.sleep(100)
    await add(cx, delta)
    return await swap(cx, 1, 0, "lock")


async def add(cx: Context, delta: int) -> bool:
    """Adds, and returns whether the client gets an answer."""
    if FLAW == "never clears its pending sum":
        delta = cx.state["pending"] = cx.state.get("pending", 0) + delta

    old = await cx.read(KEY, 0)
    refusals = 0
    while not await swap(cx, old, old + delta):
        refusals += 1
        if FLAW in {"ignores a refusal", "raises in a task"}:
            report_refusal()
            return False
        if FLAW == "pauses and gives up":
            await cx.sleep(10)
            if refusals == 10:
                break
        if FLAW != "never reads again":
            old = await cx.read(KEY, 0)

    if FLAW == "swaps twice":
        await swap(cx, old + delta, old + 2 * delta)
    cx.state["last"] = old + delta
    return FLAW != "forgets to answer"


def report_refusal() -> None:
    """Writes what a failed task writes, after many other lines."""
    if FLAW == "raises in a task":
        sys.stderr.write("chatter\n" * 5000)
        try:
            int("<b>\x1b[2J")
        except ValueError:
            traceback.print_exc()
            sys.stderr.write("\x1b[2J\n")


async def swap(cx: Context, old: int, new: int, key: str = KEY) -> bool:
    try:
        await cx.cas(key, old, new, create=True)
    except Exception as error:
        if getattr(error, "code", None) != "precondition-failed":
            raise
        sys.stderr.write(f"refused: {error}\n")
        return False
    return True


async def read(cx: Context) -> int:
    if FLAW == "reads its own last sum":
        return int(cx.state.get("last", 0))

    fence = asyncio.create_task(cx.write("fence-" + cx.me, cx.random()))
    await (asyncio.sleep(0) if FLAW == "does not await its fence" else fence)
    return await cx.read(KEY, 0)
