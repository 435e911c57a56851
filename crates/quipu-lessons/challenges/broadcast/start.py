# A node remembers only the latest number, and tells nobody.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "start":
            cx.state["messages"] = set()
        case "topology":
            cx.reply(event, {"type": "topology_ok"})
        case "broadcast":
            cx.state["messages"] = {event["message"]}
            cx.reply(event, {"type": "broadcast_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "messages": sorted(cx.state["messages"])})
