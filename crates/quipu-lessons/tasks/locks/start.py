# A counter in `lin-kv`, protected by a lock.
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


# Waits until the lock is free, and takes it.
async def lock(store, cx):
    while await store.read("lock", "free") != "free":
        await cx.sleep(2 + 8 * cx.random())
    await store.write("lock", cx.me)
