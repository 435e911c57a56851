# Edits are sent with their position.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["text"] = ""
        case "edit":
            s["text"] = replaced(s["text"], event)
        case "insert":
            at = event["position"]
            if at > len(s["text"]):
                return cx.reply(event, BEYOND)
            after = s["text"][at - 1] if at > 0 else None
            before = s["text"][at] if at < len(s["text"]) else None
            edit(
                s,
                cx,
                {
                    "type": "edit",
                    "position": at,
                    "length": 0,
                    "text": event["text"],
                },
            )
            cx.reply(
                event, {"type": "insert_ok", "after": after, "before": before}
            )
        case "delete":
            at, end = event["position"], event["position"] + event["length"]
            if end > len(s["text"]):
                return cx.reply(event, BEYOND)
            deleted = s["text"][at:end]
            edit(
                s,
                cx,
                {
                    "type": "edit",
                    "position": at,
                    "length": end - at,
                    "text": "",
                },
            )
            cx.reply(event, {"type": "delete_ok", "text": deleted})
        case "read":
            cx.reply(event, {"type": "read_ok", "text": s["text"]})


BEYOND = {"type": "error", "code": 22, "text": "beyond the end of the text"}


# Edits the text here and tells the others.
def edit(s, cx, change):
    s["text"] = replaced(s["text"], change)
    for peer in cx.peers:
        cx.send(peer, change)


def replaced(text, change):
    at = change["position"]
    return text[:at] + change["text"] + text[at + change["length"] :]
