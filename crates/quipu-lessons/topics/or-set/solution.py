# An OR-Set: adds by name, and a summary of all names that the node has seen.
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
            name = new_name(s, cx.me)
            s["adds"][name] = event["element"]
            cx.reply(event, {"type": "add_ok", "added": [name], "removed": []})
        case "remove":
            removed = [
                name
                for name in s["adds"]
                if s["adds"][name] == event["element"]
            ]
            for name in removed:
                del s["adds"][name]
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
