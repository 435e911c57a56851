# An OR-Set: adds by tag, and a summary of all tags that the node has seen.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["adds"] = {}
            s["seen"] = {}
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(
                    peer,
                    {"type": "merge", "adds": s["adds"], "seen": s["seen"]},
                )
            cx.after(200, "tell")
        case "merge":
            merge(s, s["adds"], event["adds"], event["seen"])
        case "add":
            tag = new_tag(s, cx.me)
            s["adds"][tag] = event["element"]
            cx.reply(event, {"type": "add_ok", "added": [tag], "removed": []})
        case "remove":
            removed = [
                tag
                for tag in s["adds"]
                if s["adds"][tag] == event["element"]
            ]
            for tag in removed:
                del s["adds"][tag]
            cx.reply(
                event, {"type": "remove_ok", "added": [], "removed": removed}
            )
        case "read":
            cx.reply(
                event,
                {"type": "read_ok", "value": sorted(set(s["adds"].values()))},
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
