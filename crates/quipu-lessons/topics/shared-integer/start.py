# All nodes write the same integer.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["sum"] = 0
        case "changed":
            s["sum"] = event["sum"]
        case "add":
            s["sum"] += event["delta"]
            for peer in cx.peers:
                cx.send(peer, {"type": "changed", "sum": s["sum"]})
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": s["sum"]})
