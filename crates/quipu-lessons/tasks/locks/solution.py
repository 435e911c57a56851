# The lock is taken by a swap, so only one server can succeed.
async def node(event, cx):
    match event["type"]:
        case "add":
            store = cx.kv("lin-kv")
            await lock(store, cx)
            total = await store.read("sum", 0)
            await store.write("sum", total + event["delta"])
            await store.write("lock", "free")
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event,
                {
                    "type": "read_ok",
                    "value": await cx.kv("lin-kv").read("sum", 0),
                },
            )


# Tries to take the lock until it succeeds.
async def lock(store, cx):
    while True:
        try:
            return await store.cas("lock", "free", cx.me, create=True)
        except Exception as error:
            if error.code != "precondition-failed":
                raise
        await cx.sleep(2 + 8 * cx.random())
