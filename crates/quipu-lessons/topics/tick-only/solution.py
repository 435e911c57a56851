# Each change is sent at once. The tick repeats what was lost.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["counts"] = {n: 0 for n in cx.nodes}
            cx.after(10_000, "tell")
        case "timer":
            tell(s, cx)
            cx.after(10_000, "tell")
        case "merge":
            for n, count in event["counts"].items():
                s["counts"][n] = max(s["counts"][n], count)
        case "add":
            s["counts"][cx.me] += event["delta"]
            tell(s, cx)
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event, {"type": "read_ok", "value": sum(s["counts"].values())}
            )


def tell(s, cx):
    for peer in cx.peers:
        cx.send(peer, {"type": "merge", "counts": s["counts"]})
