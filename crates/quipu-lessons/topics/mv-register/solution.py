# A multi-value register: a write replaces only what its client has read.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["values"] = {}
            s["seen"] = {}
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(
                    peer,
                    {"type": "merge", "values": s["values"], "seen": s["seen"]},
                )
            cx.after(200, "tell")
        case "merge":
            merge(s, s["values"], event["values"], event["seen"])
        case "write":
            read = event.get("context")
            removed = [
                name for name in s["values"] if read is None or name in read
            ]
            for name in removed:
                del s["values"][name]
            name = new_name(s, cx.me)
            s["values"][name] = event["value"]
            cx.reply(
                event, {"type": "write_ok", "added": [name], "removed": removed}
            )
        case "read":
            cx.reply(
                event,
                {
                    "type": "read_ok",
                    "values": list(s["values"].values()),
                    "context": list(s["values"]),
                },
            )


# True if the node that sent `seen` has had the change,
# even if it was removed since.
def covers(seen, name):
    node, number = name.split("-")
    return int(number) <= seen.get(node, 0)


# Drops what the others have removed, and takes what is new here.
def merge(s, mine, theirs, seen):
    for name in list(mine):
        if name not in theirs and covers(seen, name):
            del mine[name]
    for name in theirs:
        if not covers(s["seen"], name):
            mine[name] = theirs[name]
    for n in seen:
        s["seen"][n] = max(s["seen"].get(n, 0), seen[n])


# Returns a name that no other change has.
def new_name(s, me):
    s["seen"][me] = s["seen"].get(me, 0) + 1
    return f"{me}-{s['seen'][me]}"
