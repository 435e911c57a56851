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
                tag for tag in s["values"] if read is None or tag in read
            ]
            for tag in removed:
                del s["values"][tag]
            tag = new_tag(s, cx.me)
            s["values"][tag] = event["value"]
            cx.reply(
                event, {"type": "write_ok", "added": [tag], "removed": removed}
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
def covers(seen, tag):
    node, number = tag.split("-")
    return int(number) <= seen.get(node, 0)


# Drops what the others have removed, and takes what is new here.
def merge(s, mine, theirs, seen):
    for tag in list(mine):
        if tag not in theirs and covers(seen, tag):
            del mine[tag]
    for tag in theirs:
        if not covers(s["seen"], tag):
            mine[tag] = theirs[tag]
    for n in seen:
        s["seen"][n] = max(s["seen"].get(n, 0), seen[n])


# Returns a tag that no other change has.
def new_tag(s, me):
    s["seen"][me] = s["seen"].get(me, 0) + 1
    return f"{me}-{s['seen'][me]}"
