# An RGA: each letter has a name and names the letter before it.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["letters"] = {}
            s["newest"] = 0
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(
                    peer,
                    {
                        "type": "merge",
                        "letters": s["letters"],
                        "newest": s["newest"],
                    },
                )
            cx.after(200, "tell")
        case "merge":
            for name, letter in event["letters"].items():
                own = s["letters"].setdefault(name, letter)
                own["deleted"] = own["deleted"] or letter["deleted"]
            s["newest"] = max(s["newest"], event["newest"])
        case "insert":
            shown, at = in_order(s["letters"]), event["position"]
            if at > len(shown):
                return cx.reply(event, BEYOND)
            last = shown[at - 1] if at > 0 else ""
            after = s["letters"][last]["text"] if last else None
            before = (
                s["letters"][shown[at]]["text"] if at < len(shown) else None
            )
            for text in event["text"]:
                s["newest"] += 1
                name = f"{s['newest']}-{cx.me}"
                s["letters"][name] = {
                    "text": text,
                    "after": last,
                    "deleted": False,
                }
                last = name
            cx.reply(
                event, {"type": "insert_ok", "after": after, "before": before}
            )
        case "delete":
            shown, end = (
                in_order(s["letters"]),
                event["position"] + event["length"],
            )
            if end > len(shown):
                return cx.reply(event, BEYOND)
            deleted = shown[event["position"] : end]
            for name in deleted:
                s["letters"][name]["deleted"] = True
            text = "".join(s["letters"][name]["text"] for name in deleted)
            cx.reply(event, {"type": "delete_ok", "text": text})
        case "read":
            text = "".join(
                s["letters"][name]["text"] for name in in_order(s["letters"])
            )
            cx.reply(event, {"type": "read_ok", "text": text})


BEYOND = {"type": "error", "code": 22, "text": "beyond the end of the text"}


# Returns the names of the visible letters.
# Of several letters after the same one, the newest comes first.
def in_order(letters):
    after = {}
    for name in letters:
        after.setdefault(letters[name]["after"], []).append(name)
    for names in after.values():
        names.sort(key=lambda name: (int(name.split("-")[0]), name))
    open_names, shown = after.get("", []), []
    while open_names:
        name = open_names.pop()
        if not letters[name]["deleted"]:
            shown.append(name)
        open_names.extend(after.get(name, []))
    return shown
