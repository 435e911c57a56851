# Each add is sent to the other nodes once.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["sum"] = 0
        case "added":
            s["sum"] += event["delta"]
        case "add":
            s["sum"] += event["delta"]
            for peer in cx.peers:
                cx.send(peer, {"type": "added", "delta": event["delta"]})
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": s["sum"]})
