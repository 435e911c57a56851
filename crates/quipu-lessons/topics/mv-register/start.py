# The write with the highest number wins.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["last"] = None
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(peer, {"type": "merge", "last": s["last"]})
            cx.after(200, "tell")
        case "merge":
            if event["last"] and newer(event["last"], s["last"]):
                s["last"] = event["last"]
        case "write":
            removed = [tag_of(s["last"])] if s["last"] else []
            number = s["last"]["number"] + 1 if s["last"] else 1
            s["last"] = {
                "number": number,
                "author": cx.me,
                "value": event["value"],
            }
            cx.reply(
                event,
                {
                    "type": "write_ok",
                    "added": [tag_of(s["last"])],
                    "removed": removed,
                },
            )
        case "read":
            values = [s["last"]["value"]] if s["last"] else []
            cx.reply(event, {"type": "read_ok", "values": values, "context": 0})


def newer(write, other):
    if not other:
        return True
    return (write["number"], write["author"]) > (
        other["number"],
        other["author"],
    )


def tag_of(write):
    return f"{write['author']}-{write['number']}"
