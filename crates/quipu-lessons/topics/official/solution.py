# Every swap, even that of a read, changes the store.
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
        old = await cx.read("counter", {"sum": 0, "version": 0})
        try:
            await cx.cas(
                "counter",
                old,
                {"sum": old["sum"] + delta, "version": old["version"] + 1},
                create=True,
            )
            return old["sum"] + delta
        except Exception as error:
            if error.code != "precondition-failed":
                raise
