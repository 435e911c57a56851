// Counters for challenge 4 that work on a timer. `timers.rs` picks one by its name, and says whether it is correct.
// Each node counts its adds in a key of its own.

const ALGORITHM = "flush";
const PERIOD = 1000;

let polled = 0;
let flushed = 0;
let count = 0;
/** The adds of one node wait for each other. */
let queue = Promise.resolve();

// eslint-disable-next-line no-unused-vars -- the runtime calls it
async function node(event, cx) {
  switch (event.type) {
    case "start":
      queue = cx.read(cx.me, 0).then((stored) => void (count = stored));
      for (;;) {
        await cx.sleep(PERIOD);
        await tick(cx);
      }
    case "add":
      await (queue = queue.then(() => add(cx, event.delta)));
      return cx.reply(event, { type: "add_ok" });
    case "read":
      return cx.reply(event, { type: "read_ok", value: await read(cx) });
    case "count":
      return repair(cx, event.owner, event.count);
  }
}

async function add(cx, delta) {
  if (ALGORITHM === "poll overwrites the count") return cx.write(cx.me, (count += delta));
  for (;;) {
    const old = await cx.read(cx.me, 0);
    if (await swap(cx, cx.me, old, old + delta)) return;
  }
}

async function read(cx) {
  if (ALGORITHM.startsWith("poll")) return polled;
  await fence(cx);
  if (ALGORITHM.startsWith("repair")) return sum(cx);
  return Object.values(await cx.read("counts", {})).reduce((all, one) => all + one, 0);
}

async function tick(cx) {
  if (ALGORITHM.startsWith("flush")) return flush(cx);
  if (ALGORITHM.startsWith("repair")) {
    const own = await cx.read(cx.me, 0);
    return cx.peers.forEach((peer) => cx.send(peer, { type: "count", owner: cx.me, count: own }));
  }

  if (ALGORITHM === "poll with a swap to itself") return confirmCounts(cx);
  if (ALGORITHM !== "poll without a fence") await fence(cx);
  polled = await sum(cx);
  if (ALGORITHM === "poll overwrites the count") count = await cx.read(cx.me, 0);
}

/** Trusts a count if a swap from it to itself succeeds. */
async function confirmCounts(cx) {
  let total = 0;
  for (const name of cx.nodes) {
    const stored = await cx.read(name, 0);
    if (!(await swap(cx, name, stored, stored))) return;
    total += stored;
  }
  polled = total;
}

/** Copies the node's count into a map of all counts. */
async function flush(cx) {
  const own = await cx.read(cx.me, 0);
  while (flushed < own) {
    const old = await cx.read("counts", {});
    const counts = { ...old, [cx.me]: own };
    if (ALGORITHM === "flush by a write") await cx.write("counts", counts);
    else if (!(await swap(cx, "counts", old, counts))) continue;
    flushed = own;
  }
}

/** Raises the key of a peer to the count that the peer has told. */
async function repair(cx, owner, told) {
  const stored = await cx.read(owner, 0);
  if (stored >= told) return;
  if (ALGORITHM === "repair by a write") await cx.write(owner, told);
  else await swap(cx, owner, stored, told);
}

async function sum(cx) {
  let total = 0;
  for (const name of cx.nodes) total += await cx.read(name, 0);
  return total;
}

const fence = (cx) => cx.write(`fence-${cx.me}`, cx.random());

async function swap(cx, key, old, next) {
  try {
    await cx.cas(key, old, next, { create: true });
    return true;
  } catch (error) {
    if (error.code !== "precondition-failed") throw error;
    return false;
  }
}
