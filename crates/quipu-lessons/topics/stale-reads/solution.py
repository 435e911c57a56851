# A write of a new value before each read makes the read current.
async def node(event, cx):
    s = cx.state
    match event["type"]:
        case "start":
            s["reads"] = 0
        case "add":
            await add(cx, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            s["reads"] += 1
            await cx.write("fresh", f"{cx.me} {s['reads']}")
            cx.reply(
                event, {"type": "read_ok", "value": await cx.read("sum", 0)}
            )


async def add(store, delta):
    while True:
        total = await store.read("sum", 0)
        try:
            return await store.cas("sum", total, total + delta, create=True)
        except Exception as error:
            if error.code != "precondition-failed":
                raise
