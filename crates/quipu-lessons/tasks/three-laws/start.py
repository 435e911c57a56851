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
def merge(a, b):
    return {
        "likes": merge_likes(a["likes"], b["likes"]),
        "title": merge_title(a["title"], b["title"]),
        "status": merge_status(a["status"], b["status"]),
    }


async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            title = {"time": 0, "text": ""}
            s["post"] = {"likes": {}, "title": title, "status": "draft"}
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "merge", "post": s["post"]})
            cx.after(200, "tell")
        case "merge":
            s["post"] = merge(s["post"], event["post"])
        case "add":
            likes = s["post"]["likes"]
            likes[cx.me] = likes.get(cx.me, 0) + event["delta"]
            cx.reply(event, {"type": "add_ok"})
        case "read":
            likes = sum(s["post"]["likes"].values())
            cx.reply(event, {"type": "read_ok", "value": likes})
