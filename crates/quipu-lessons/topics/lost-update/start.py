# The sum is in the store `seq-kv`.
async def node(event, cx):
    match event["type"]:
        case "add":
            total = await cx.read("sum", 0)
            await cx.write("sum", total + event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(
                event, {"type": "read_ok", "value": await cx.read("sum", 0)}
            )
