# Each node sends all that it knows to a random peer.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["up"] = {n: 0 for n in cx.nodes}
            s["down"] = {n: 0 for n in cx.nodes}
            cx.after(100, "tell")
        case "timer":
            peer = cx.peers[int(cx.random() * len(cx.peers))]
            cx.send(peer, {"type": "merge", "up": s["up"], "down": s["down"]})
            cx.after(100, "tell")
        case "merge":
            merge(s["up"], event["up"])
            merge(s["down"], event["down"])
        case "add":
            if event["delta"] > 0:
                s["up"][cx.me] += event["delta"]
            else:
                s["down"][cx.me] -= event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event,
                {
                    "type": "read_ok",
                    "value": sum(s["up"].values()) - sum(s["down"].values()),
                },
            )


def merge(mine, theirs):
    for n, count in theirs.items():
        mine[n] = max(mine[n], count)
