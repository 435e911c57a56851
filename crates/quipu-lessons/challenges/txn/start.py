# The registers are in the memory of one node. A missing one reads as 0.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "start":
            cx.state["registers"] = {}
        case "txn":
            txn = []
            for kind, key, value in event["txn"]:
                if kind == "w":
                    cx.state["registers"][key] = value
                txn.append([kind, key, cx.state["registers"].get(key, 0)])
            cx.reply(event, {"type": "txn_ok", "txn": txn})
