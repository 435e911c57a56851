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
            name = new_name(s, cx.me)
            s["lines"][name] = {
                "product": event["product"],
                "quantity": event["quantity"],
                "isSet": False,
            }
            cx.reply(
                event, {"type": "add_item_ok", "added": [name], "removed": []}
            )
        case "set_quantity":
            removed = remove(s["lines"], event["product"])
            name = new_name(s, cx.me)
            s["lines"][name] = {
                "product": event["product"],
                "quantity": event["quantity"],
                "isSet": True,
            }
            cx.reply(
                event,
                {
                    "type": "set_quantity_ok",
                    "added": [name],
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


# Removes the lines of a product, or all, and returns their names.
def remove(lines, product=None):
    removed = [
        name for name in lines if product in (None, lines[name]["product"])
    ]
    for name in removed:
        del lines[name]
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
