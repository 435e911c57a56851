# A G-Counter whose own entry may also go down.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["counts"] = {n: 0 for n in cx.nodes}
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "merge", "counts": s["counts"]})
            cx.after(200, "tell")
        case "merge":
            for n, count in event["counts"].items():
                s["counts"][n] = max(s["counts"][n], count)
        case "add":
            s["counts"][cx.me] += event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event, {"type": "read_ok", "value": sum(s["counts"].values())}
            )
