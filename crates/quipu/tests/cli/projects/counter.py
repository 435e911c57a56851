"""Counters for challenge 4. `algorithms.rs` picks one by its name, and says whether it is correct."""

from typing import Any, Protocol

ALGORITHM = "fence"
KEY = "sum"
Body = dict[str, Any]


class Context(Protocol):
    """The calls of the runtime that the counters use."""

    me: str
    state: Body

    def random(self) -> float: ...
    def reply(self, event: Body, body: Body) -> None: ...
    async def sleep(self, ms: int) -> None: ...
    async def read(self, key: str, default: int = ...) -> int: ...
    async def write(self, key: str, value: float) -> None: ...
    async def cas(self, key: str, old: int, new: int, *, create: bool) -> None: ...


batch: list[Body] = []


async def node(event: Body, cx: Context) -> None:
    match event["type"], ALGORITHM:
        case "start", _:
            await start(cx)
        case "add", "batch" | "batch acknowledges too much":
            batch.append(event)
        case "add", "reply before the swap":
            cx.reply(event, {"type": "add_ok"})
            await add(cx, event["delta"])
        case "add", "start writes 0":
            # Only a restart exposes the write, because those of the first start are done by then.
            await cx.sleep(500)
            await add(cx, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "add", _:
            await add(cx, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read", _:
            cx.reply(event, {"type": "read_ok", "value": await read(cx)})


async def start(cx: Context) -> None:
    match ALGORITHM:
        case "start writes 0":
            await cx.write(KEY, 0)
        case "start writes 0 if missing" if await cx.read(KEY, -1) == -1:
            await cx.write(KEY, 0)
        case "poll" | "slow poll":
            while True:
                await fence(cx)
                cx.state["sum"] = await cx.read(KEY, 0)
                await cx.sleep(200 if ALGORITHM == "poll" else 2000)
        case "batch" | "batch acknowledges too much":
            while True:
                await cx.sleep(50)
                await flush(cx)


async def flush(cx: Context) -> None:
    if stored := len(batch):
        await add(cx, sum(event["delta"] for event in batch))
        for _ in range(stored if ALGORITHM == "batch" else len(batch)):
            cx.reply(batch.pop(0), {"type": "add_ok"})


async def add(cx: Context, delta: int) -> None:
    old = await cx.read(KEY, 0)
    refusals = 0
    while not await swap(cx, old, old + delta):
        refusals += 1
        wanted, old = old + delta, await cx.read(KEY, 0)
        if ALGORITHM == f"{refusals} swaps at most":
            return
        if ALGORITHM == "rival's swap taken for its own" and old == wanted:
            return


async def swap(cx: Context, old: int, new: int) -> bool:
    try:
        await cx.cas(KEY, old, new, create=True)
    except Exception as error:
        if getattr(error, "code", None) != "precondition-failed":
            raise
        return False
    return True


async def read(cx: Context) -> int:
    match ALGORITHM:
        case "poll" | "slow poll":
            return int(cx.state.get("sum", 0))
        case "five reads without a fence":
            return max([await cx.read(KEY, 0) for _ in range(5)])
        case "read fails on a missing key":
            await fence(cx)
            return await cx.read(KEY)
        case _:
            await fence(cx)
            return await cx.read(KEY, 0)


async def fence(cx: Context) -> None:
    await cx.write("fence-" + cx.me, cx.random())
