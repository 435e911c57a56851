// A counter with one key per node. It polls the store, gossips what it has seen, and reads from memory.

const readline = require("node:readline");

/** @typedef {Record<string, any>} Body */

/** @type {string} With "replies early", an add is acknowledged before it is stored. */
const MISTAKE = "no mistake";

/** @type {Map<number, (answer: Body) => void>} */
const waiting = new Map();
/** @type {Record<string, number>} */
const counts = {};
let me = "";
let lastId = 0;

/** @type {(dest: string, body: Body) => void} */
function send(dest, body) {
  console.log(JSON.stringify({ src: me, dest, body }));
}

/** @type {(request: Body) => Promise<Body>} */
function askStore(request) {
  lastId += 1;
  send("seq-kv", { ...request, msg_id: lastId });
  return new Promise((resolve) => waiting.set(lastId, resolve));
}

/** @type {(node: string) => Promise<number>} */
async function storedCount(node) {
  return (await askStore({ type: "read", key: node })).value ?? 0;
}

/** @type {(node: string, count: number) => void} */
function observe(node, count) {
  counts[node] = Math.max(counts[node] ?? 0, count);
}

/** @type {(delta: number) => Promise<void>} */
async function add(delta) {
  for (;;) {
    const from = await storedCount(me);
    const answer = await askStore({ type: "cas", key: me, from, to: from + delta, create_if_not_exists: true });
    if (answer.type === "cas_ok") return observe(me, from + delta);
  }
}

/** @type {(nodes: string[]) => Promise<void>} */
async function tick(nodes) {
  await askStore({ type: "write", key: `fence-${me}`, value: Math.random() });
  observe(me, await storedCount(me));
  for (const node of nodes) {
    if (node !== me) send(node, { type: "gossip", count: counts[me] });
  }
}

readline.createInterface({ input: process.stdin }).on("line", async (line) => {
  console.error("received", line);
  const { src, dest, body } = JSON.parse(line);
  const reply = { type: `${body.type}_ok`, in_reply_to: body.msg_id };

  if (body.type === "init") {
    me = dest;
    setInterval(tick, 300, body.node_ids);
    send(src, reply);
  } else if (body.type === "add") {
    const stored = add(body.delta);
    if (MISTAKE !== "replies early") await stored;
    send(src, reply);
  } else if (body.type === "read") {
    send(src, { ...reply, value: Object.values(counts).reduce((sum, count) => sum + count, 0) });
  } else if (body.type === "gossip") {
    observe(src, body.count);
  } else {
    waiting.get(body.in_reply_to)?.(body);
    waiting.delete(body.in_reply_to);
  }
});
