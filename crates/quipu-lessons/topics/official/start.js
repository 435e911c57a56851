// A read swaps the sum with itself, to check that it is current.
async function node(event, cx) {
  switch (event.type) {
    case "add":
      await change(cx, event.delta);
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: await change(cx, 0) });
      break;
  }
}

// Adds to the sum, and returns it.
async function change(cx, delta) {
  for (;;) {
    const old = await cx.read("counter", 0);
    try {
      await cx.cas("counter", old, old + delta, { create: true });
      return old + delta;
    } catch (error) {
      if (error.code !== "precondition-failed") throw error;
    }
  }
}
