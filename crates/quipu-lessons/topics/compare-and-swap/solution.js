// A swap succeeds only if the sum has not changed since it was read.
async function node(event, cx) {
  switch (event.type) {
    case "add":
      await add(cx.kv("lin-kv"), event.delta);
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, {
        type: "read_ok",
        value: await cx.kv("lin-kv").read("sum", 0),
      });
      break;
  }
}

async function add(store, delta) {
  for (;;) {
    const sum = await store.read("sum", 0);
    try {
      return await store.cas("sum", sum, sum + delta, { create: true });
    } catch (error) {
      if (error.code !== "precondition-failed") throw error;
    }
  }
}
