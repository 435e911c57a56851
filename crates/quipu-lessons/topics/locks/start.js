// The approach of each counter: "lock", "optimistic" or "crdt".
const APPROACH = { likes: "lock", orders: "crdt", invoices: "optimistic" };

// Waits until the lock is free, and takes it.
async function lock(store, cx) {
  while ((await store.read("lock", "free")) !== "free")
    await cx.sleep(2 + 8 * cx.random());
  await store.write("lock", cx.me);
}

// The rest is complete. Each of the three ways to add returns the new total.
async function addWithLock(cx, counter, delta) {
  const store = cx.kv("lin-kv");
  await lock(store, cx);
  const total = (await store.read(counter, 0)) + delta;
  await prepare(store, counter, total);
  await store.write(counter, total);
  await store.write("lock", "free");
  return total;
}

async function addOptimistically(cx, counter, delta) {
  const store = cx.kv("lin-kv");
  for (;;) {
    const old = await store.read(counter, 0);
    await prepare(store, counter, old + delta);
    try {
      await store.cas(counter, old, old + delta, { create: true });
      return old + delta;
    } catch (error) {
      if (error.code !== "precondition-failed") throw error;
    }
  }
}

async function addToCrdt(cx, counter, delta) {
  const counts = (cx.state[counter] ??= {});
  counts[cx.me] = (counts[cx.me] ?? 0) + delta;
  const total = sum(counts);
  await prepare(cx.kv("lin-kv"), counter, total);
  return total;
}

// An invoice is printed before its number is saved. That cannot be undone.
async function prepare(store, counter, number) {
  if (counter === "invoices") await store.write("printer", number);
}

const ADD = { lock: addWithLock, optimistic: addOptimistically, crdt: addToCrdt };

async function node(event, cx) {
  // The requests of the test runs name no counter. They test the lock.
  const counter = event.counter ?? "sum";
  const approach = APPROACH[counter] ?? "lock";
  switch (event.type) {
    case "start":
      cx.after(200, "tell");
      break;
    case "timer":
      for (const [name, counts] of Object.entries(cx.state))
        for (const peer of cx.peers)
          cx.send(peer, { type: "merge", counter: name, counts });
      cx.after(200, "tell");
      break;
    case "merge": {
      const counts = (cx.state[counter] ??= {});
      for (const n in event.counts)
        counts[n] = Math.max(counts[n] ?? 0, event.counts[n]);
      break;
    }
    case "add": {
      const value = await ADD[approach](cx, counter, event.delta);
      if (event.counter) cx.reply(event, { type: "add_ok", value });
      else cx.reply(event, { type: "add_ok" });
      break;
    }
    case "read": {
      const value =
        approach === "crdt"
          ? sum(cx.state[counter] ?? {})
          : await cx.kv("lin-kv").read(counter, 0);
      cx.reply(event, { type: "read_ok", value });
      break;
    }
  }
}

function sum(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}
