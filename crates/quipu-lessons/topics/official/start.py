# A read swaps the sum with itself, to check that it is current.
async def node(event, cx):
    match event["type"]:
        case "add":
            await change(cx, event["delta"])
            cx.reply(event, {"type": "add_ok"})
        case "read":
            cx.reply(event, {"type": "read_ok", "value": await change(cx, 0)})


# Adds to the sum, and returns it.
async def change(cx, delta):
    while True:
        old = await cx.read("counter", 0)
        try:
            await cx.cas("counter", old, old + delta, create=True)
            return old + delta
        except Exception as error:
            if error.code != "precondition-failed":
                raise
