# Every reply has an empty text.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "echo":
            cx.reply(event, {"type": "echo_ok", "echo": ""})
