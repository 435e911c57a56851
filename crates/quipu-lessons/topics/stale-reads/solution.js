// A write of a new value before each read makes the read current.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.reads = 0;
      break;
    case "add":
      await add(cx, event.delta);
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      s.reads += 1;
      await cx.write("fresh", `${cx.me} ${s.reads}`);
      cx.reply(event, { type: "read_ok", value: await cx.read("sum", 0) });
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
