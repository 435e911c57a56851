// A counter in `lin-kv`, protected by a lock.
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

// Waits until the lock is free, and takes it.
async function lock(store, cx) {
  while ((await store.read("lock", "free")) !== "free")
    await cx.sleep(2 + 8 * cx.random());
  await store.write("lock", cx.me);
}
