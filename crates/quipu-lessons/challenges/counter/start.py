# An add reads the sum from `seq-kv`, and writes it back.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "add":
            total = await cx.read("sum", 0)
            await cx.write("sum", total + event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": await cx.read("sum", 0)})
