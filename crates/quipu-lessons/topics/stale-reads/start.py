# Adds are correct. Reads may be old.
async def node(event, cx):
    match event["type"]:
        case "add":
            await add(cx, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event, {"type": "read_ok", "value": await cx.read("sum", 0)}
            )


# Complete. The next task is about this loop.
async def add(store, delta):
    while True:
        total = await store.read("sum", 0)
        try:
            return await store.cas("sum", total, total + delta, create=True)
        except Exception as error:
            if error.code != "precondition-failed":
                raise
