// The sum is in the store `seq-kv`.
async function node(event, cx) {
  switch (event.type) {
    case "add": {
      const sum = await cx.read("sum", 0);
      await cx.write("sum", sum + event.delta);
      cx.reply(event, { type: "add_ok" });
      break;
    }
    case "read":
      cx.reply(event, { type: "read_ok", value: await cx.read("sum", 0) });
      break;
  }
}
