# The newest cart replaces the others.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["lines"] = {}
            s["version"] = 0
            s["author"] = ""
            s["made"] = 0
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(
                    peer,
                    {
                        "type": "merge",
                        "lines": s["lines"],
                        "version": s["version"],
                        "author": s["author"],
                    },
                )
            cx.after(200, "tell")
        case "merge":
            if (event["version"], event["author"]) > (
                s["version"],
                s["author"],
            ):
                s.update(
                    lines=event["lines"],
                    version=event["version"],
                    author=event["author"],
                )
        case "add_item":
            tag = next_tag(s, cx.me)
            s["lines"][tag] = {
                "product": event["product"],
                "quantity": event["quantity"],
                "isSet": False,
            }
            s.update(version=s["version"] + 1, author=cx.me)
            cx.reply(
                event, {"type": "add_item_ok", "added": [tag], "removed": []}
            )
        case "set_quantity":
            removed = remove(s["lines"], event["product"])
            tag = next_tag(s, cx.me)
            s["lines"][tag] = {
                "product": event["product"],
                "quantity": event["quantity"],
                "isSet": True,
            }
            s.update(version=s["version"] + 1, author=cx.me)
            cx.reply(
                event,
                {
                    "type": "set_quantity_ok",
                    "added": [tag],
                    "removed": removed,
                },
            )
        case "remove_item":
            removed = remove(s["lines"], event["product"])
            s.update(version=s["version"] + 1, author=cx.me)
            cx.reply(
                event,
                {"type": "remove_item_ok", "added": [], "removed": removed},
            )
        case "checkout":
            removed = remove(s["lines"])
            s.update(version=s["version"] + 1, author=cx.me)
            cx.reply(
                event, {"type": "checkout_ok", "added": [], "removed": removed}
            )
        case "read":
            cx.reply(
                event, {"type": "read_ok", "lines": quantities(s["lines"])}
            )


def next_tag(s, me):
    s["made"] += 1
    return f"{me}-{s['made']}"


# Removes the lines of a product, or all, and returns their tags.
def remove(lines, product=None):
    removed = [
        tag for tag in lines if product in (None, lines[tag]["product"])
    ]
    for tag in removed:
        del lines[tag]
    return removed


# Returns the quantity of each product:
# its additions, and the largest of its settings.
def quantities(lines):
    added, fixed = {}, {}
    for line in lines.values():
        product, quantity = line["product"], line["quantity"]
        if line["isSet"]:
            fixed[product] = max(fixed.get(product, 0), quantity)
        else:
            added[product] = added.get(product, 0) + quantity
    return {
        product: added.get(product, 0) + fixed.get(product, 0)
        for product in {**added, **fixed}
    }
