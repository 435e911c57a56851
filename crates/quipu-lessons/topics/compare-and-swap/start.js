// All nodes keep one sum in the store `lin-kv`.
async function node(event, cx) {
  switch (event.type) {
    case "add": {
      const store = cx.kv("lin-kv");
      const sum = await store.read("sum", 0);
      await store.write("sum", sum + event.delta);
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
