# Each merge breaks one law. `a` is this node's value, `b` was received.


# The likes that each node has counted, such as {"n0": 2, "n1": 1}.
def merge_likes(a, b):
    return {n: a.get(n, 0) + b.get(n, 0) for n in a | b}


# The title and the time of its edit, such as {"time": 2, "text": "Hello"}.
def merge_title(a, b):
    return b if b["time"] > a["time"] else a


# "draft", "published" or "hidden".
def merge_status(a, b):
    beats = {"published": ["draft"], "hidden": ["published"], "draft": ["hidden"]}
    return b if a in beats[b] else a


# The rest is complete.
MERGES = {"likes": merge_likes, "title": merge_title, "status": merge_status}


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
            s["counts"] = merge_likes(s["counts"], event["counts"])
        case "add":
            s["counts"][cx.me] += event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event, {"type": "read_ok", "value": sum(s["counts"].values())}
            )
        # The check of the laws calls the merges with this request.
        case "combine":
            value = MERGES[event["field"]](event["a"], event["b"])
            cx.reply(event, {"type": "combine_ok", "value": value})
