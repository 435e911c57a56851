# The logs are in the memory of one node. Commits are forgotten.
from typing import Any


async def node(event: dict[str, Any], cx: Any) -> None:
    match event["type"]:
        case "start":
            cx.state["logs"] = {}
        case "send":
            entries = cx.state["logs"].setdefault(event["key"], [])
            offset = len(entries)
            entries.append([offset, event["msg"]])
            cx.reply(event, {"type": "send_ok", "offset": offset})
        case "poll":
            logs = cx.state["logs"]
            msgs = {key: logs.get(key, [])[first:] for key, first in event["offsets"].items()}
            cx.reply(event, {"type": "poll_ok", "msgs": msgs})
        case "commit_offsets":
            cx.reply(event, {"type": "commit_offsets_ok"})
        case "list_committed_offsets":
            cx.reply(event, {"type": "list_committed_offsets_ok", "offsets": {}})
