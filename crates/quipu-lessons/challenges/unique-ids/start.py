# Each node counts from 1.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "start":
            cx.state["count"] = 0
        case "generate":
            cx.state["count"] += 1
            cx.reply(event, {"type": "generate_ok", "id": cx.state["count"]})
