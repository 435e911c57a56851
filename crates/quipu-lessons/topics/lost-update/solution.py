# The sum is in memory, and an add is one step.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["sum"] = 0
        case "add":
            s["sum"] += event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": s["sum"]})
