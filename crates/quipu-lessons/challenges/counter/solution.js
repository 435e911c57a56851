// Every swap, even that of a read, changes the store.

/** @type {(event: any, cx: any) => Promise<void>} */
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

/**
 * Adds to the sum, and returns it.
 * @type {(cx: any, delta: number) => Promise<number>}
 */
async function change(cx, delta) {
  for (;;) {
    const old = await cx.read("counter", { sum: 0, version: 0 });
    const next = { sum: old.sum + delta, version: old.version + 1 };
    try {
      await cx.cas("counter", old, next, { create: true });
      return next.sum;
    } catch (error) {
      if (/** @type {any} */ (error).code !== "precondition-failed") throw error;
    }
  }
}
