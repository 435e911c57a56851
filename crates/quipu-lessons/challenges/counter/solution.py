# Every swap, even that of a read, changes the store.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "add":
            await change(cx, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": await change(cx, 0)})


# Adds to the sum, and returns it.
async def change(cx: Any, delta: int) -> int:
    while True:
        old = await cx.read("counter", {"sum": 0, "version": 0})
        total: int = old["sum"] + delta
        try:
            await cx.cas("counter", old, {"sum": total, "version": old["version"] + 1}, create=True)
            return total
        except Exception as error:
            if getattr(error, "code", None) != "precondition-failed":
                raise
