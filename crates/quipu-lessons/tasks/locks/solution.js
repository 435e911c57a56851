// The lock is taken by a swap, so only one server can succeed.
async function node(event, cx) {
  switch (event.type) {
    case "add": {
      const store = cx.kv("lin-kv");
      await lock(store, cx);
      const sum = await store.read("sum", 0);
      await store.write("sum", sum + event.delta);
      await store.write("lock", "free");
      cx.reply(event, { type: "add_ok" });
      break;
    }
    case "read":
      cx.reply(event, {
        type: "read_ok",
        value: await cx.kv("lin-kv").read("sum", 0),
      });
      break;
  }
}

// Tries to take the lock until it succeeds.
async function lock(store, cx) {
  for (;;) {
    try {
      return await store.cas("lock", "free", cx.me, { create: true });
    } catch (error) {
      if (error.code !== "precondition-failed") throw error;
    }
    await cx.sleep(2 + 8 * cx.random());
  }
}
