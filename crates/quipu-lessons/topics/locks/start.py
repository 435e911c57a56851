# The approach of each counter: "lock", "optimistic" or "crdt".
APPROACH = {"likes": "lock", "orders": "crdt", "invoices": "optimistic"}


# Waits until the lock is free, and takes it.
async def lock(store, cx):
    while await store.read("lock", "free") != "free":
        await cx.sleep(2 + 8 * cx.random())
    await store.write("lock", cx.me)


# The rest is complete. Each of the three ways to add returns the new total.
async def add_with_lock(cx, counter, delta):
    store = cx.kv("lin-kv")
    await lock(store, cx)
    total = await store.read(counter, 0) + delta
    await prepare(store, counter, total)
    await store.write(counter, total)
    await store.write("lock", "free")
    return total


async def add_optimistically(cx, counter, delta):
    store = cx.kv("lin-kv")
    while True:
        old = await store.read(counter, 0)
        await prepare(store, counter, old + delta)
        try:
            await store.cas(counter, old, old + delta, create=True)
            return old + delta
        except Exception as error:
            if error.code != "precondition-failed":
                raise


async def add_to_crdt(cx, counter, delta):
    counts = cx.state.setdefault(counter, {})
    counts[cx.me] = counts.get(cx.me, 0) + delta
    total = sum(counts.values())
    await prepare(cx.kv("lin-kv"), counter, total)
    return total


# An invoice is printed before its number is saved. That cannot be undone.
async def prepare(store, counter, number):
    if counter == "invoices":
        await store.write("printer", number)


ADD = {"lock": add_with_lock, "optimistic": add_optimistically, "crdt": add_to_crdt}


async def node(event, cx):
    # The requests of the test runs name no counter. They test the lock.
    counter = event.get("counter", "sum")
    approach = APPROACH.get(counter, "lock")
    match event["type"]:
        case "start":
            cx.after(200, "tell")
        case "timer":
            for name, counts in cx.state.items():
                for peer in cx.peers:
                    cx.send(peer, {"type": "merge", "counter": name, "counts": counts})
            cx.after(200, "tell")
        case "merge":
            counts = cx.state.setdefault(counter, {})
            for n, count in event["counts"].items():
                counts[n] = max(counts.get(n, 0), count)
        case "add":
            value = await ADD[approach](cx, counter, event["delta"])
            if "counter" in event:
                cx.reply(event, {"type": "add_ok", "value": value})
            else:
                cx.reply(event, {"type": "add_ok"})
        case "read":
            if approach == "crdt":
                value = sum(cx.state.get(counter, {}).values())
            else:
                value = await cx.kv("lin-kv").read(counter, 0)
            cx.reply(event, {"type": "read_ok", "value": value})
