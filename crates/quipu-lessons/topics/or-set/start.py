# Each add has a tag. The merge is a union.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["adds"] = {}
            s["made"] = 0
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "merge", "adds": s["adds"]})
            cx.after(200, "tell")
        case "merge":
            s["adds"].update(event["adds"])
        case "add":
            s["made"] += 1
            tag = f"{cx.me}-{s['made']}"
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
