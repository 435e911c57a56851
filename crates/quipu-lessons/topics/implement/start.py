# Returns the counts after `me` has added `delta`.
def increment(counts, me, delta):
    return counts


# Returns what both nodes know together.
def merge(mine, theirs):
    return mine


# Returns the number that a client reads.
def value(counts):
    return 0


# This part is complete. The three functions above are not.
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
