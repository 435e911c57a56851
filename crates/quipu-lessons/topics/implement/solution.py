def increment(counts, me, delta):
    return {**counts, me: counts.get(me, 0) + delta}


def merge(mine, theirs):
    return {
        n: max(mine.get(n, 0), theirs.get(n, 0)) for n in {**mine, **theirs}
    }


def value(counts):
    return sum(counts.values())


# The node sends and receives. The three functions above count.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["counts"] = {}
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "merge", "counts": s["counts"]})
            cx.after(200, "tell")
        case "merge":
            s["counts"] = merge(s["counts"], event["counts"])
        case "add":
            s["counts"] = increment(s["counts"], cx.me, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": value(s["counts"])})
        # The check of the laws calls `merge` with this request.
        case "combine":
            merged = merge(event["a"], event["b"])
            cx.reply(event, {"type": "combine_ok", "value": merged})
