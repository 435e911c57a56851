# A swap succeeds only if the sum has not changed since it was read.
async def node(event, cx):
    match event["type"]:
        case "add":
            await add(cx.kv("lin-kv"), event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event,
                {
                    "type": "read_ok",
                    "value": await cx.kv("lin-kv").read("sum", 0),
                },
            )


async def add(store, delta):
    while True:
        total = await store.read("sum", 0)
        try:
            return await store.cas("sum", total, total + delta, create=True)
        except Exception as error:
            if error.code != "precondition-failed":
                raise
