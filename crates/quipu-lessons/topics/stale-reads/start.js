// Adds are correct. Reads may be old.
async function node(event, cx) {
  switch (event.type) {
    case "add":
      await add(cx, event.delta);
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: await cx.read("sum", 0) });
      break;
  }
}

// Complete. The next task is about this loop.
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
