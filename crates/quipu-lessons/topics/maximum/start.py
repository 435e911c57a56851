# All nodes keep the same sum, and merge it by maximum.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["sum"] = 0
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "merge", "sum": s["sum"]})
            cx.after(200, "tell")
        case "merge":
            s["sum"] = max(s["sum"], event["sum"])
        case "add":
            s["sum"] += event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": s["sum"]})
