# Each node knows only its own adds.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["counts"] = {n: 0 for n in cx.nodes}
        case "add":
            s["counts"][cx.me] += event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event, {"type": "read_ok", "value": sum(s["counts"].values())}
            )
