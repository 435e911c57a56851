# An OR-Set of lines.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["lines"] = {}
            s["seen"] = {}
            cx.after(200, "tell")
        case "timer":
            for peer in cx.peers:
                cx.send(
                    peer,
                    {"type": "merge", "lines": s["lines"], "seen": s["seen"]},
                )
            cx.after(200, "tell")
        case "merge":
            merge(s, s["lines"], event["lines"], event["seen"])
        case "add_item":
            tag = new_tag(s, cx.me)
            s["lines"][tag] = {
                "product": event["product"],
                "quantity": event["quantity"],
                "isSet": False,
            }
            cx.reply(
                event, {"type": "add_item_ok", "added": [tag], "removed": []}
            )
        case "set_quantity":
            removed = remove(s["lines"], event["product"])
            tag = new_tag(s, cx.me)
            s["lines"][tag] = {
                "product": event["product"],
                "quantity": event["quantity"],
                "isSet": True,
            }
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
            cx.reply(
                event,
                {"type": "remove_item_ok", "added": [], "removed": removed},
            )
        case "checkout":
            removed = remove(s["lines"])
            cx.reply(
                event, {"type": "checkout_ok", "added": [], "removed": removed}
            )
        case "read":
            cx.reply(
                event, {"type": "read_ok", "lines": quantities(s["lines"])}
            )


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
