# All nodes keep one sum in the store `lin-kv`.
async def node(event, cx):
    match event["type"]:
        case "add":
            store = cx.kv("lin-kv")
            total = await store.read("sum", 0)
            await store.write("sum", total + event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event,
                {
                    "type": "read_ok",
                    "value": await cx.kv("lin-kv").read("sum", 0),
                },
            )
