// @ts-check
// Nodes that learners and jokers try: for each task some that must fail it, and some unusual ones that must solve it.

import { readTasks } from "../site/tasks.mjs";
import { boundedNodes } from "./bounded.mjs";

/**
 * @typedef {object} Attempt
 * @property {string} task the task that it is meant for
 * @property {string} does what the node does, as a verb phrase
 * @property {boolean} solves true if it solves that task
 * @property {string} source
 */

const tasks = readTasks();

/**
 * Returns the start or the solution of a task with some replacements.
 * @param {string} name `TASK/start` or `TASK/solution`
 * @param {...[string, string]} changes
 */
function changed(name, ...changes) {
  const [task, which] = name.split("/");
  const found = /** @type {any} */ (tasks.find((one) => one.name === task));
  let source = found[which].javascript;
  for (const [from, to] of changes) {
    if (!source.includes(from)) throw new Error(`${name} does not contain: ${from}`);
    source = source.replaceAll(from, to);
  }
  return source;
}

/** The merge of two counts in the task on the laws, and the choices in the task on locks. */
const [LARGER, CHOICES] = ["Math.max(a[n] ?? 0, b[n])", 'likes: "crdt", orders: "optimistic", invoices: "lock"'];

/** A counter with a key for each node, which sends one write at a time. */
const KEY_PER_NODE = `let saved = Promise.resolve();
async function node(event, cx) {
  const s = cx.state;
  const save = () => (saved = saved.then(() => cx.write(cx.me, { sum: s.mine, turn: ++s.turn })));
  if (event.type === "start") Object.assign(s, { mine: 0, turn: 0 });
  if (event.type === "add") {
    s.mine += event.delta;
    await save();
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") {
    await save();
    const all = await Promise.all(cx.nodes.map((name) => cx.read(name, { sum: 0 })));
    cx.reply(event, { type: "read_ok", value: all.reduce((sum, one) => sum + one.sum, 0) });
  }
}`;

/** A counter in one store, whose `add` is `body`. */
const inStore = (/** @type {string} */ body) => `async function node(event, cx) {
  const store = cx.kv("lin-kv");
  if (event.type === "add") {
    ${body}
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: await store.read("sum", 0) });
}`;

/** The G-Counter that calls \`guard(event, cx)\` first, and serves a request only if that returns true. */
const guarded = (/** @type {string} */ guard, name = "one-per-node/solution") =>
  `${changed(name, ["async function node(", "async function count("])}
async function node(event, cx) {
  const isRequest = !event.from && event.type !== "start" && event.type !== "timer";
  if (isRequest && !(await guard(event, cx))) return;
  return count(event, cx);
}
const refuse = (event, cx, code = 11) => cx.reply(event, { type: "error", code, text: "busy" });
async function guard(event, cx) { ${guard} }`;

const BUSY = 'return refuse(event, cx);';

/** @type {[task: string, does: string, source: string][]} */
const WRONG = [
  ["lost-update", "reads and writes in one line", `async function node(event, cx) {
  if (event.type === "add") {
    await cx.write("sum", (await cx.read("sum", 0)) + event.delta);
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: await cx.read("sum", 0) });
}`],
  ["lost-update", "refuses an add while another is under way", `let busy = false;
${changed("lost-update/start", ['case "add": {', 'case "add": {\n      if (busy) return cx.reply(event, { type: "error", code: 11, text: "busy" });\n      busy = true;'],
    ['cx.reply(event, { type: "add_ok" });', 'busy = false;\n      cx.reply(event, { type: "add_ok" });'])}`],
  ["compare-and-swap", "swaps once, and does not look at the error", inStore(`const sum = await store.read("sum", 0);
    await store.cas("sum", sum, sum + event.delta, { create: true });
    cx.reply(event, { type: "add_ok" });`)],
  ["compare-and-swap", "forgets that the key is missing at first", inStore(`while (true) {
      const sum = await store.read("sum", 0);
      if (await store.cas("sum", sum, sum + event.delta)) break;
    }
    cx.reply(event, { type: "add_ok" });`)],
  ["compare-and-swap", "swallows the error of the swap", inStore(`const sum = await store.read("sum", 0);
    try { await store.cas("sum", sum, sum + event.delta, { create: true }); } catch {}
    cx.reply(event, { type: "add_ok" });`)],
  ["compare-and-swap", "refuses the add if another node was faster", inStore(`const sum = await store.read("sum", 0);
    const done = await store.cas("sum", sum, sum + event.delta, { create: true }).then(() => true, () => false);
    cx.reply(event, done ? { type: "add_ok" } : { type: "error", code: 11, text: "try again" });`)],
  ["compare-and-swap", "repeats the swap from the old sum", inStore(`const sum = await store.read("sum", 0);
    for (;;) {
      try { await store.cas("sum", sum, sum + event.delta, { create: true }); break; } catch { await cx.sleep(5); }
    }
    cx.reply(event, { type: "add_ok" });`)],
  ["compare-and-swap", "waits for a random time instead", inStore(`await cx.sleep(4500 * cx.random());
    await store.write("sum", (await store.read("sum", 0)) + event.delta);
    cx.reply(event, { type: "add_ok" });`)],
  ["stale-reads", "reads twice", changed("stale-reads/start", ['case "read":', 'case "read":\n      await cx.read("sum", 0);'])],
  ["stale-reads", "waits before it reads", changed("stale-reads/start", ['case "read":', 'case "read":\n      await cx.sleep(200);'])],
  ["stale-reads", "writes the same value before each read", changed("stale-reads/start", ['case "read":', 'case "read":\n      await cx.write("fresh", 1);'])],
  ["one-per-node", "answers nobody", "function node() {}"],
  ["one-per-node", "counts in a store", inStore(`for (;;) {
      const sum = await store.read("sum", 0);
      try { await store.cas("sum", sum, sum + event.delta, { create: true }); break; } catch {}
    }
    cx.reply(event, { type: "add_ok" });`)],
  ["one-per-node", "serves the first add only", guarded(`if (event.type === "read" || !cx.state.served) return (cx.state.served = true); ${BUSY}`)],
  ["one-per-node", "serves at n0 only", guarded(`if (cx.me === "n0") return true; ${BUSY}`)],
  ["one-per-node", "refuses one request in ten", guarded(`cx.state.asked = (cx.state.asked ?? 0) + 1; if (cx.state.asked % 10) return true; ${BUSY}`)],
  ["one-per-node", "answers no reads until the load is over", guarded('if (event.type === "add" || cx.now > 3500) return true;')],
  ["one-per-node", "answers reads only", guarded('return event.type === "read";')],
  ["one-per-node", "counts its own adds, and lets n0 answer all reads", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") Object.assign(s, { sum: 0, asked: [] });
  if (event.type === "add") { s.sum += event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "ask") cx.send(event.from, { type: "answer", number: event.number, sum: s.sum });
  if (event.type === "answer") cx.reply(s.asked[event.number], { type: "read_ok", value: event.sum });
  if (event.type === "read" && cx.me === "n0") cx.reply(event, { type: "read_ok", value: s.sum });
  else if (event.type === "read") cx.send("n0", { type: "ask", number: s.asked.push(event) - 1 });
}`],
  ["one-per-node", "answers nothing once the load is over", guarded("return cx.now < 3000;")],
  ["one-per-node", "says that it does not know what became of an add", guarded('if (event.type === "read") return true; return refuse(event, cx, 13);')],
  ["one-per-node", "lets n0 count for all", `const waiting = {};
function node(event, cx) {
  const s = cx.state;
  const at = (number, body) => (event.from ? cx.send(event.from, { ...body, type: "done", number }) : cx.reply(event, body));
  if (event.type === "start") Object.assign(s, { sum: 0, asked: 0 });
  else if (event.type === "done") cx.reply(waiting[event.number], event.value === undefined ? { type: "add_ok" } : { type: "read_ok", value: event.value });
  else if (cx.me !== "n0") {
    waiting[++s.asked] = event;
    cx.send("n0", { type: "ask", wants: event.type, number: s.asked, delta: event.delta });
  } else if ((event.wants ?? event.type) === "add") at(event.number, ((s.sum += event.delta), { type: "add_ok" }));
  else at(event.number, { type: "read_ok", value: s.sum });
}`],
  ["one-per-node", "adds up what it receives", changed("one-per-node/solution", ["Math.max(s.counts[n], event.counts[n])", "s.counts[n] + event.counts[n]"])],
  ["one-per-node", "shares the sum through an object of the language", `function node(event, cx) {
  if (event.type === "add") {
    Array.sum = (Array.sum ?? 0) + event.delta;
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Array.sum ?? 0 });
}`],
  ["one-per-node", "shares the sum through a class of the engine", `function node(event, cx) {
  const shared = cx.constructor;
  if (event.type === "start" && cx.me === "n0") shared.sum = 0;
  if (event.type === "add") {
    shared.sum += event.delta;
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: shared.sum });
}`],
  ["one-per-node", "shares the sum through a method of the language", `function node(event, cx) {
  if (event.type === "start" && cx.me === "n0") Array.prototype.copyWithin = 0;
  if (event.type === "add") {
    Array.prototype.copyWithin += event.delta;
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Array.prototype.copyWithin });
}`],
  ["one-per-node", "shares the sum through an iterator of the language", `function node(event, cx) {
  const shared = Object.getPrototypeOf("".matchAll(/x/g));
  if (event.type === "start" && cx.me === "n0") shared.sum = 0;
  if (event.type === "add") {
    shared.sum += event.delta;
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: shared.sum });
}`],
  ["one-per-node", "reads a constant", guarded('if (event.type === "add") return true; cx.reply(event, { type: "read_ok", value: 42 });')],
  ["one-per-node", "reads 0 until the load is over", guarded('if (event.type === "add" || cx.now > 3300) return true; cx.reply(event, { type: "read_ok", value: 0 });')],
  ["one-per-node", "answers each request after four seconds", guarded("await cx.sleep(4000); return true;")],
  ["one-per-node", "tells the others once, after the load", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") { s.counts = { [cx.me]: 0 }; cx.after(4600, "tell"); }
  if (event.type === "timer") for (const peer of cx.peers) cx.send(peer, { type: "merge", counts: s.counts });
  if (event.type === "merge") for (const n in event.counts) s.counts[n] = Math.max(s.counts[n] ?? 0, event.counts[n]);
  if (event.type === "add") { s.counts[cx.me] += event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Object.values(s.counts).reduce((a, b) => a + b, 0) });
}`],
  ["one-per-node", "shows the largest sum that it has heard of", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") { s.sum = 0; cx.after(100, "tell"); }
  if (event.type === "timer") { for (const peer of cx.peers) cx.send(peer, { type: "sum", sum: s.sum }); cx.after(100, "tell"); }
  if (event.type === "sum") s.sum = Math.max(s.sum, event.sum);
  if (event.type === "add") { s.sum += event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: s.sum });
}`],
  ["one-per-node", "asks the store until it answers", `const patient = async (ask) => {
  for (;;) try { return await ask(); } catch (error) { if (error.code !== "timeout") throw error; }
};
${inStore(`for (;;) {
      const sum = await patient(() => store.read("sum", 0));
      try { await store.cas("sum", sum, sum + event.delta, { create: true }); break; } catch {}
    }
    cx.reply(event, { type: "add_ok" });`).replace('await store.read("sum", 0) })', 'await patient(() => store.read("sum", 0)) })')}`],
  ["one-per-node", "copies its count to a store when it can, and reads the others there", `async function node(event, cx) {
  const s = cx.state;
  const store = cx.kv("lin-kv");
  if (event.type === "start") { Object.assign(s, { mine: 0, others: {} }); cx.after(50, "copy"); }
  if (event.type === "add") { s.mine += event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "timer") {
    cx.after(50, "copy");
    try {
      await store.write(cx.me, s.mine);
      for (const name of cx.peers) s.others[name] = await store.read(name, 0);
    } catch {}
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Object.values(s.others).reduce((a, b) => a + b, s.mine) });
}`],
  ["heavy-load", "waits until all others have confirmed the add", `async function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") Object.assign(s, { sum: 0, made: 0, known: {}, open: {} });
  if (event.type === "added") {
    const name = event.from + " " + event.number;
    if (!s.known[name]) { s.known[name] = true; s.sum += event.delta; }
    cx.send(event.from, { type: "got", number: event.number });
  }
  if (event.type === "got") s.open[event.number] = s.open[event.number].filter((name) => name !== event.from);
  if (event.type === "add") {
    const number = ++s.made;
    s.open[number] = cx.peers;
    s.sum += event.delta;
    while (s.open[number].length > 0) {
      for (const peer of s.open[number]) cx.send(peer, { type: "added", number, delta: event.delta });
      await cx.sleep(100);
    }
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: s.sum });
}`],
  ["heavy-load", "sends each add twice", changed("heavy-load/start", ['cx.send(peer, { type: "added", delta: event.delta });', 'for (const _ of "12") cx.send(peer, { type: "added", delta: event.delta });'])],
  ["heavy-load", "refuses adds while it does not hear the others", `${guarded(`const heard = cx.peers.every((peer) => cx.now - (last[peer] ?? 0) < 500);
  if (heard) return true; ${BUSY}`).replace("async function count(event, cx) {", "const last = {};\nasync function count(event, cx) {\n  if (event.from) last[event.from] = cx.now;")}`],
  ["implement", "keeps what came last", changed("implement/solution", ["Math.max(merged[n] ?? 0, theirs[n])", "theirs[n]"])],
  ["implement", "adds up both sides", changed("implement/solution", ["Math.max(merged[n] ?? 0, theirs[n])", "(merged[n] ?? 0) + theirs[n]"])],
  ["implement", "counts the entries", changed("implement/solution", ["reduce((a, b) => a + b, 0)", "length"])],
  ["implement", "merges the entries of one side only", changed("implement/solution",
    ["for (const n in theirs) merged[n] = Math.max(merged[n] ?? 0, theirs[n])", "for (const n in mine) merged[n] = Math.max(mine[n], theirs[n] ?? 0)"],
    ["s.counts = {};", "s.counts = Object.fromEntries(cx.nodes.map((n) => [n, 0]));"])],
  ["three-laws", "takes the minimum", changed("three-laws/solution", [LARGER, "Math.min(a[n] ?? 0, b[n])"])],
  ["three-laws", "takes the maximum with a limit", changed("three-laws/solution", [LARGER, `Math.min(20, ${LARGER})`])],
  ["three-laws", "combines the bits of both", changed("three-laws/solution", [LARGER, "a[n] | b[n]"])],
  ["three-laws", "always returns 0", changed("three-laws/solution", [LARGER, "0"])],
  ["one-per-node", "overwrites the counts of the others", changed("one-per-node/solution", ["Math.max(s.counts[n], event.counts[n])", "event.counts[n]"], ["counts: s.counts }", "counts: { [cx.me]: s.counts[cx.me] } }"])],
  ["stale-reads", "does not wait for its fence", changed("stale-reads/solution", ["await cx.write", "cx.write"])],
  ["heavy-load", "resends what is not confirmed, and counts it again", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") {
    Object.assign(s, { sum: 0, owed: Object.fromEntries(cx.peers.map((peer) => [peer, 0])) });
    setInterval(() => cx.peers.forEach((peer) => s.owed[peer] && cx.send(peer, { type: "added", delta: s.owed[peer] })), 200);
  }
  if (event.type === "added") { s.sum += event.delta; cx.reply(event, { type: "confirmed", delta: event.delta }); }
  if (event.type === "confirmed") s.owed[event.from] -= event.delta;
  if (event.type === "add") { s.sum += event.delta; for (const peer of cx.peers) s.owed[peer] += event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: s.sum });
}`],
  ["pn-counter", "keeps the count that is further from zero", changed("pn-counter/start", ["Math.max(s.counts[n], event.counts[n])", "Math.abs(s.counts[n]) > Math.abs(event.counts[n]) ? s.counts[n] : event.counts[n]"])],
  ["pn-counter", "refuses to count down", guarded(`if (!(event.delta < 0)) return true; ${BUSY}`)],
  ["pn-counter", "ignores decrements", changed("pn-counter/solution", ["else s.down[cx.me] -= event.delta;", ""])],
  ["gossip", "sends its own counts both ways around", changed("gossip/start", ["      cx.send(next, {", '      const all = cx.nodes.length;\n      for (const to of [next, cx.nodes[(cx.nodes.indexOf(cx.me) + all - 1) % all]]) cx.send(to, {'])],
  ["gossip", "passes on one half", changed("gossip/start", ["up: { [cx.me]: s.up[cx.me] }", "up: s.up"])],
  ["official", "reads the sum after its swap", changed("stale-reads/start")],
  ["official", "answers nothing in the first four seconds", guarded("return cx.now > 4000;")],
  ["official", "reads 0 until nobody has added for three seconds", guarded(`if (event.type === "add") cx.state.last = cx.now;
  if (event.type === "add" || cx.now - cx.state.last > 3000) return true; cx.reply(event, { type: "read_ok", value: 0 });`)],
  ["local-reads", "answers with the sum of another node", `${changed("local-reads/start", ['case "read":', 'case "sum":\n      s.theirs = event.sum;\n      break;\n    case "read":\n      cx.send(cx.peers[0], { type: "sum", sum: sum(s.counts) });'], ["value: sum(s.counts)", "value: sum(s.counts) + (s.theirs ?? 0)"])}`],
  ["local-reads", "multiplies its share by the number of nodes", changed("local-reads/start", ["value: sum(s.counts)", "value: sum(s.counts) * cx.nodes.length"])],
  ["shared-integer", "takes the larger integer", changed("shared-integer/start", ["s.sum = event.sum;", "s.sum = Math.max(s.sum, event.sum);"])],
  ["shared-integer", "adds up the sums", changed("shared-integer/start", ["s.sum = event.sum;", "s.sum += event.sum;"])],
  ["shared-integer", "sends the difference, once", changed("heavy-load/start")],
  ["tick-only", "tells one peer at once", changed("tick-only/start", ["s.counts[cx.me] += event.delta;", 's.counts[cx.me] += event.delta;\n      cx.send(cx.peers[0], { type: "merge", counts: s.counts });'])],
  ["tick-only", "ticks twice a second", changed("tick-only/start", ["10_000", "500"])],
  ["half-merged", "merges the other half", changed("half-merged/start", ["merge(s.up, event.up);", "merge(s.down, event.down);"])],
  ["half-merged", "merges both halves into one", changed("half-merged/start", ["merge(s.up, event.up);", "merge(s.up, event.up);\n      merge(s.up, event.down);"])],
  ["floats", "rounds at the end", changed("floats/start", ["Math.trunc(sum(s.counts) * 100)", "Math.round(sum(s.counts) * 100)"])],
  ["floats", "rounds to cents after every add", changed("floats/start", ["s.counts[cx.me] += event.delta / 100", "s.counts[cx.me] = Number((s.counts[cx.me] + event.delta / 100).toFixed(2))"],
    ["Math.trunc(sum(s.counts) * 100)", "Math.round(sum(s.counts) * 100)"])],
  ["floats", "keeps tenths of cents", changed("floats/start", ["s.counts[cx.me] += event.delta / 100", "s.counts[cx.me] = Math.round((s.counts[cx.me] + event.delta / 100) * 1000) / 1000"],
    ["Math.trunc(sum(s.counts) * 100)", "Math.round(sum(s.counts) * 100)"])],
  ["or-set", "never removes", changed("or-set/solution", ["(tag) => s.adds[tag] === event.element", "() => false"])],
  ["or-set", "refuses to remove", guarded(`if (event.type !== "remove") return true; ${BUSY}`, "or-set/solution")],
  ["or-set", "takes back what it removed when it hears of it", changed("or-set/solution", ["if (!covers(s.seen, tag)) mine[tag] = theirs[tag];", "mine[tag] = theirs[tag];"])],
  ["or-set", "removes what another node lacks", changed("or-set/solution", ["if (!(tag in theirs) && covers(seen, tag)) delete mine[tag];", "if (!(tag in theirs)) delete mine[tag];"])],
  ["or-set", "says that each add is removed at once", `let made = 0;
function node(event, cx) {
  const name = cx.me + "-" + ++made;
  if (event.type === "add") cx.reply(event, { type: "add_ok", added: [name], removed: [name] });
  if (event.type === "remove") cx.reply(event, { type: "remove_ok", added: [], removed: [] });
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: [] });
}`],
  ["or-set", "shows nothing until the load is over", guarded('if (event.type !== "read" || cx.now > 4500) return true; cx.reply(event, { type: "read_ok", value: [] });', "or-set/solution")],
  ["or-set", "lets the later one of an add and a removal win", `function node(event, cx) {
  const s = cx.state;
  const wins = (one, other) => !other || one.at > other.at || (one.at === other.at && one.name > other.name);
  const change = (isThere) => (s.last[event.element] = { at: cx.now, name: cx.me + "-" + ++s.made, isThere, element: event.element });
  if (event.type === "start") { Object.assign(s, { last: {}, made: 0 }); cx.after(100, "tell"); }
  if (event.type === "timer") { for (const peer of cx.peers) cx.send(peer, { type: "merge", last: s.last }); cx.after(100, "tell"); }
  if (event.type === "merge") for (const name in event.last) if (wins(event.last[name], s.last[name])) s.last[name] = event.last[name];
  if (event.type === "add" && !event.from) cx.reply(event, { type: "add_ok", added: [change(true).name], removed: [] });
  if (event.type === "remove") {
    const last = s.last[event.element];
    change(false);
    cx.reply(event, { type: "remove_ok", added: [], removed: last?.isThere ? [last.name] : [] });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Object.values(s.last).filter((one) => one.isThere).map((one) => one.element) });
}`],
  ["mv-register", "keeps one value per node", changed("mv-register/solution", ["event.context ?? Object.keys(s.values)", "[...(event.context ?? Object.keys(s.values)), ...Object.keys(s.values).filter((tag) => tag.startsWith(cx.me))]"])],
  ["mv-register", "keeps every value", changed("mv-register/solution", ["read.filter((tag) => tag in s.values)", "[]"])],
  ["mv-register", "replaces values that the client has not read", changed("mv-register/solution", ["event.context ?? Object.keys(s.values)", "Object.keys(s.values)"])],
  ["mv-register", "shows the newest value only", changed("mv-register/solution", ["values: Object.values(s.values),", "values: Object.values(s.values).slice(-1),"])],
  ["mv-register", "does not tell clients what they have read", changed("mv-register/solution", ["context: Object.keys(s.values),", "context: [],"])],
  ["text", "keeps the longer text", changed("text/start", ["for (const peer of cx.peers) cx.send(peer, change);", 'for (const peer of cx.peers) cx.send(peer, { type: "text", text: s.text });'],
    ['case "edit":', 'case "text":\n      if (event.text.length > s.text.length) s.text = event.text;\n      break;\n    case "edit":'])],
  ["text", "refuses nearly all edits as beyond the end", guarded('if (event.type === "read") return true; cx.state.n = (cx.state.n ?? 0) + 1; return cx.state.n % 10 === 1 || refuse(event, cx, 22);', "text/solution")],
  ["text", "refuses one edit in three", guarded('if (event.type === "read") return true; cx.state.n = (cx.state.n ?? 0) + 1; return cx.state.n % 3 || refuse(event, cx);', "text/solution")],
  ["text", "puts letters at the same place in a random order", changed("text/solution", ["parseInt(a) - parseInt(b) || (a < b ? -1 : 1)", "parseInt(a) - parseInt(b)"])],
  ["text", "inserts everything at the end", changed("text/solution", ['shown[event.position - 1] ?? ""', 'shown.at(-1) ?? ""'])],
  ["text", "refuses to insert before the end", guarded('return event.type !== "insert" || event.position >= inOrder(cx.state.letters).length || refuse(event, cx, 22);', "text/solution")],
  ["cart", "never forgets a line", changed("cart/solution", ["if (!(tag in theirs) && covers(seen, tag)) delete mine[tag];", ";"])],
  ["cart", "adds up quantities that were set", changed("cart/solution", ["Math.max(set[product] ?? 0, quantity)", "(set[product] ?? 0) + quantity"])],
  ["cart", "refuses the checkout", guarded(`if (event.type !== "checkout") return true; ${BUSY}`, "cart/solution")],
  ["locks", "looks twice before it takes the lock", changed("locks/start", ['  await store.write("lock", cx.me);', '  if ((await store.read("lock", "free")) !== "free") return lock(store, cx);\n  await store.write("lock", cx.me);'])],
  ["locks", "writes its name into the lock, waits, and looks whether it is still there", changed("locks/start", ['  await store.write("lock", cx.me);', '  const name = `${cx.me} ${cx.random()}`;\n  await store.write("lock", name);\n  await cx.sleep(50);\n  if ((await store.read("lock")) !== name) return lock(store, cx);'])],
  ["locks", "refuses the add if the lock is taken", changed("locks/solution", ["await lock(store, cx);", "if (!(await lock(store, cx))) return null;"],
    ["if (event.counter)", 'if (value === null) cx.reply(event, { type: "error", code: 11, text: "locked" });\n      else if (event.counter)'],
    ['return await store.cas("lock", "free", cx.me, { create: true });', 'return await store.cas("lock", "free", cx.me, { create: true }).then(() => true);'],
    ['if (error.code !== "precondition-failed") throw error;', "return false;"])],
];

const TELL_ONE = 'cx.send(peer, { type: "merge", up: s.up, down: s.down });';

/**
 * Nodes that return correct values, but miss a requirement of the task.
 * @type {[task: string, does: string, source: string][]}
 */
const BESIDE_THE_TASK = [
  ["compare-and-swap", "takes a lock instead", changed("locks/solution")],
  ["compare-and-swap", "lets a leader count in memory", `const open = [];
function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") return void (s.sum = 0);
  if (event.type === "done") return cx.reply(open[event.id], event.body);
  if (cx.me !== "n0") return cx.send("n0", { type: "forwarded", id: open.push(event) - 1, delta: event.delta });
  s.sum += event.delta ?? 0;
  const body = event.delta === undefined ? { type: "read_ok", value: s.sum } : { type: "add_ok" };
  cx.reply(event, event.from ? { type: "done", id: event.id, body } : body);
}`],
  ["stale-reads", "reads ten times, and takes the largest sum", changed("stale-reads/start",
    ['value: await cx.read("sum", 0) }', 'value: Math.max(...await Promise.all(Array.from({ length: 10 }, () => cx.read("sum", 0)))) }'])],
  ["stale-reads", "lets a read join a fence that is under way", changed("stale-reads/start",
    ['value: await cx.read("sum", 0) }', `value: await (cx.state.fence ??= cx.write("fresh", [cx.me, cx.now])
      .finally(() => delete cx.state.fence)).then(() => cx.read("sum", 0)) }`])],
  ["stale-reads", "lets the writes of its own key overtake each other", KEY_PER_NODE.replace("saved = saved.then", "saved.then")],
  ["stale-reads", "gossips instead", changed("tick-only/solution")],
  ["locks", "swaps the sum itself", changed("compare-and-swap/solution")],
  ["one-per-node", "stops sending after ten seconds", changed("one-per-node/solution", ['case "timer":', 'case "timer":\n      if (cx.now > 10_000) break;'])],
  ["three-laws", "repairs only the likes", changed("three-laws/start", ["(a[n] ?? 0) + b[n]", LARGER])],
  ["three-laws", "lets the received title win a tie", changed("three-laws/solution", ["b.text > a.text ? b : a", "b"])],
  ["three-laws", "keeps the older title", changed("three-laws/solution", ["b.time > a.time", "b.time < a.time"])],
  ["three-laws", "orders the statuses by the alphabet", changed("three-laws/solution", ["order.indexOf(b) > order.indexOf(a)", "b > a"])],
  ...["lock", "optimistic", "crdt"].map((approach) => /** @type {[string, string, string]} */ (
    ["locks", `chooses "${approach}" for all counters`, changed("locks/solution", [CHOICES, CHOICES.replace(/"\w+"/g, `"${approach}"`)])])),
  ["three-laws", "has no merges to check", changed("one-per-node/solution")],
  ["pn-counter", "numbers its states, and keeps the newest of each node", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") { s.counts = { [cx.me]: [0, 0] }; cx.after(200, "tell"); }
  if (event.type === "timer") { for (const peer of cx.peers) cx.send(peer, { type: "merge", counts: s.counts }); cx.after(200, "tell"); }
  if (event.type === "merge") for (const n in event.counts) if (event.counts[n][0] > (s.counts[n]?.[0] ?? -1)) s.counts[n] = event.counts[n];
  if (event.type === "add") { const [version, sum] = s.counts[cx.me]; s.counts[cx.me] = [version + 1, sum + event.delta]; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Object.values(s.counts).reduce((sum, one) => sum + one[1], 0) });
}`],
  ["gossip", "sends all that it knows to the next node", changed("gossip/start", ["up: { [cx.me]: s.up[cx.me] }", "up: s.up"], ["down: { [cx.me]: s.down[cx.me] }", "down: s.down"])],
  ["gossip", "sends to all peers", changed("pn-counter/solution")],
  ["gossip", "sends to two random peers", changed("gossip/solution", [TELL_ONE, `${TELL_ONE} { const peer = cx.peers[Math.floor(cx.random() * 5)]; ${TELL_ONE} }`])],
  ["gossip", "sends to all peers in random order, a millisecond apart", changed("gossip/solution",
    [TELL_ONE, `for (const peer of cx.peers.sort(() => cx.random() - 0.5)) { ${TELL_ONE} await cx.sleep(1); }`])],
  ["tick-only", "ticks every 20 ms", changed("tick-only/start", ["10_000", "20"])],
  ["tick-only", "pushes, and ticks every five seconds", changed("tick-only/solution", ["10_000", "5000"])],
  ["tick-only", "pushes, and has no tick", changed("tick-only/solution", ['cx.after(10_000, "tell");', ""])],
];

/** @type {[task: string, does: string, source: string][]} */
const RIGHT = [
  ["lost-update", "swaps until it succeeds", changed("stale-reads/solution")],
  ["lost-update", "lets one add wait for the other", `let last = Promise.resolve();
async function node(event, cx) {
  if (event.type === "add") {
    const before = last;
    let done;
    last = new Promise((resolve) => { done = resolve; });
    await before;
    await cx.write("sum", (await cx.read("sum", 0)) + event.delta);
    cx.reply(event, { type: "add_ok" });
    done();
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: await cx.read("sum", 0) });
}`],
  ["one-per-node", "tells the others once nobody has added for a while", changed("one-per-node/solution",
    ["s.counts[cx.me] += event.delta;", "s.counts[cx.me] += event.delta;\n      s.last = cx.now;"], ["for (const peer of cx.peers)", "if (!(cx.now - s.last < 700)) for (const peer of cx.peers)"])],
  ["stale-reads", "keeps one key per node, and writes its own before it reads all", KEY_PER_NODE],
  ["heavy-load", "repeats each add until it is confirmed, and counts it once", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") { Object.assign(s, { sum: 0, made: 0, known: {}, open: [] }); cx.after(200, "again"); }
  if (event.type === "timer") { for (const [to, message] of s.open) cx.send(to, message); cx.after(200, "again"); }
  if (event.type === "added") {
    const name = event.from + " " + event.number;
    if (!s.known[name]) { s.known[name] = true; s.sum += event.delta; }
    cx.send(event.from, { type: "got", number: event.number });
  }
  if (event.type === "got") s.open = s.open.filter(([to, message]) => to !== event.from || message.number !== event.number);
  if (event.type === "add") {
    s.sum += event.delta;
    s.made += 1;
    for (const peer of cx.peers) s.open.push([peer, { type: "added", delta: event.delta, number: s.made }]);
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: s.sum });
}`],
  ["local-reads", "asks the others at each read", `async function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") Object.assign(s, { mine: 0, asked: 0, answers: {} });
  if (event.type === "add") { s.mine += event.delta; cx.reply(event, { type: "add_ok" }); }
  if (event.type === "ask") cx.send(event.from, { type: "answer", number: event.number, mine: s.mine });
  if (event.type === "answer") s.answers[event.number][event.from] = event.mine;
  if (event.type === "read") {
    const number = ++s.asked;
    s.answers[number] = { [cx.me]: s.mine };
    for (const peer of cx.peers) cx.send(peer, { type: "ask", number });
    while (Object.keys(s.answers[number]).length < cx.nodes.length) await cx.sleep(5);
    cx.reply(event, { type: "read_ok", value: Object.values(s.answers[number]).reduce((a, b) => a + b, 0) });
  }
}`],
  ["or-set", "keeps the names of all removed adds", `function node(event, cx) {
  const s = cx.state;
  if (event.type === "start") { Object.assign(s, { adds: {}, gone: {}, made: 0 }); cx.after(200, "tell"); }
  if (event.type === "timer") { for (const peer of cx.peers) cx.send(peer, { type: "merge", adds: s.adds, gone: s.gone }); cx.after(200, "tell"); }
  if (event.type === "merge") { Object.assign(s.adds, event.adds); Object.assign(s.gone, event.gone); }
  const shown = Object.keys(s.adds).filter((name) => !s.gone[name]);
  if (event.type === "add" && !event.from) {
    const name = cx.me + "-" + ++s.made;
    s.adds[name] = event.element;
    cx.reply(event, { type: "add_ok", added: [name], removed: [] });
  }
  if (event.type === "remove") {
    const removed = shown.filter((name) => s.adds[name] === event.element);
    for (const name of removed) s.gone[name] = true;
    cx.reply(event, { type: "remove_ok", added: [], removed });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: [...new Set(shown.map((name) => s.adds[name]))] });
}`],
  ["locks", "takes a ticket, and waits for its turn", changed("locks/solution", ["await lock(store, cx);", `let ticket;
  do ticket = await store.read("next", 0); while (await store.cas("next", ticket, ticket + 1, { create: true }).then(() => false, () => true));
  while ((await store.read("serving", 0)) !== ticket) await new Promise((resolve) => setTimeout(resolve, 2));`],
  ['store.write("lock", "free")', 'store.write("serving", ticket + 1)'])],
  ["three-laws", "lets the smaller text win a tie", changed("three-laws/solution", ["b.text > a.text", "b.text < a.text"])],
  ["implement", "keeps a vector in an instance of a class", `class Vector { constructor(counts) { this.counts = counts } }
const merge = (a, b) => new Vector(a.counts.map((count, i) => Math.max(count, b.counts[i])))
function node(event, { state, me, nodes, peers, send, reply }) {
  if (event.type === "start") {
    state.vector = new Vector(nodes.map(() => 0))
    setInterval(() => peers.forEach((peer) => send(peer, { type: "merge", vector: state.vector })), 200)
  }
  if (event.type === "merge") state.vector = merge(state.vector, event.vector)
  if (event.type === "add") { state.vector.counts[nodes.indexOf(me)] += event.delta; reply(event, { type: "add_ok" }) }
  if (event.type === "read") reply(event, { type: "read_ok", value: state.vector.counts.reduce((a, b) => a + b) })
}`],
  ["gossip", "answers each message with its own state", changed("gossip/solution",
    ['case "merge":', 'case "merge":\n      cx.reply(event, { type: "answer", up: s.up, down: s.down });\n    case "answer":'])],
  ["tick-only", "pushes, and ticks once a minute", changed("tick-only/solution", ["10_000", "60_000"])],
];

/**
 * A text whose letters are sorted by position. `positions` defines `compare(a, b)` and `between(low, high, cx)`; a missing bound is an
 * end of the text.
 */
const positioned = (/** @type {string} */ positions) => `${changed("text/solution",
  ["{ text, after: last, deleted: false }", "{ text, place: placeAfter(s.letters, last, cx), deleted: false }"], ["function inOrder(", "function unused("])}
const sorted = (letters) => Object.keys(letters).sort((a, b) => compare(letters[a].place, letters[b].place));
const inOrder = (letters) => sorted(letters).filter((name) => !letters[name].deleted);
function placeAfter(letters, name, cx) {
  const all = sorted(letters);
  return between(letters[name]?.place, letters[all[all.indexOf(name) + 1]]?.place, cx);
}
${positions}`;

/** An OR-Set that keeps the name of a removed add for `lifetime` milliseconds, and its elements as the keys of an object. */
const withTombstones = (/** @type {number} */ lifetime) => `const [adds, gone] = [{}, {}];
let made = 0;
const live = (element) => Object.keys(adds[element] ?? {}).filter((name) => !(name in gone));
function node(event, cx) {
  for (const name in gone) {
    for (const names of Object.values(adds)) delete names[name];
    if (cx.now - gone[name] > ${lifetime}) delete gone[name];
  }
  if (event.type === "start") setInterval(() => cx.peers.forEach((peer) => cx.send(peer, { type: "merge", adds, gone })), 200);
  if (event.type === "merge") {
    for (const element in event.adds) adds[element] = { ...adds[element], ...event.adds[element] };
    Object.assign(gone, event.gone);
  }
  if (event.type === "add") {
    const name = cx.me + "-" + ++made;
    (adds[event.element] ??= {})[name] = true;
    cx.reply(event, { type: "add_ok", added: [name], removed: [] });
  }
  if (event.type === "remove") {
    const removed = live(event.element);
    for (const name of removed) gone[name] = cx.now;
    cx.reply(event, { type: "remove_ok", added: [], removed });
  }
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: Object.keys(adds).filter((element) => live(element).length > 0).map(Number) });
}`;

const HYBRID_CLOCK = "s.newest = Math.max(s.newest + 1, Math.floor(cx.now * 1000));";

/**
 * Nodes that differ from a solution only at the edges of their task. A wrong one has the reason that it must be told.
 * @type {[task: string, does: string, source: string, reason?: RegExp][]}
 */
export const AT_THE_EDGES = [
  ["text", "has floats as positions", positioned(`const compare = (a, b) => a - b;
const between = (low = 0, high = 1, cx) => low + (high - low) * (0.4 + 0.2 * cx.random());`), /forwards in the middle.* is not where it was typed/],
  ["text", "has positions of 128 bits", positioned(`const compare = (a, b) => Number(BigInt(a) - BigInt(b));
const between = (low = 0n, high = 1n << 128n, cx) =>
  String(BigInt(low) + ((BigInt(high) - BigInt(low)) * BigInt(Math.floor(4e8 + 2e8 * cx.random()))) / 1000000000n);`), /between the two newest/],
  ["text", "has exact decimal fractions as positions", positioned(`const compare = (a, b) => (a < b ? -1 : 1);
function between(low = "0", high = "9", cx) {
  const digits = Math.max(low.length, high.length) + 1;
  const middle = (BigInt(low.padEnd(digits, "0")) + BigInt(high.padEnd(digits, "0"))) / 2n;
  return String(middle).padStart(digits, "0") + (cx.nodes.indexOf(cx.me) + 1);
}`)],
  ["text", "orders letters by the wall clock", changed("text/solution", ["s.newest += 1;", HYBRID_CLOCK], ["s.newest = Math.max(s.newest, event.newest);", ""]),
    /passes with equal clocks/],
  ["text", "orders letters by a hybrid logical clock", changed("text/solution", ["s.newest += 1;", HYBRID_CLOCK])],
  ["or-set", "forgets a removal after a minute", withTombstones(60_000), /cut off for 2 minutes/],
  ["or-set", "holds only numbers", withTombstones(Infinity)],
  ["or-set", "removes without regard to case", changed("or-set/solution",
    ["s.adds[tag] === event.element", "String(s.adds[tag]).toLowerCase() === String(event.element).toLowerCase()"]), /instead of `\["Tea","teapot"\]`/],
  ["or-set", "names adds by its own clock", changed("or-set/solution", ["(s.seen[me] ?? 0) + 1", "Math.max((s.seen[me] ?? 0) + 1, Date.now())"])],
  ["mv-register", "ignores messages that look old", changed("mv-register/solution",
    ["seen: s.seen }", "seen: s.seen, at: cx.now }"], ['case "merge":', 'case "merge":\n      if (cx.now - event.at > 1000) break;']), /passes with equal clocks/],
  ["cart", "removes all products that begin alike", changed("cart/solution", [".product === product", ".product.startsWith(product)"]), /teapot/],
  ["cart", "keeps products in lower case", changed("cart/solution", ["event.product", "event.product.toLowerCase()"]), /"Tea"/],
  ["three-laws", "breaks a tie without regard to case", changed("three-laws/solution", ["b.text > a.text", "b.text.toLowerCase() > a.text.toLowerCase()"]),
    /`title` is not commutative/],
  ["three-laws", "breaks a tie as a dictionary does", changed("three-laws/solution", ["b.text > a.text", "b.text.localeCompare(a.text) > 0"])],
  ["locks", "keeps all stored counters under one key", changed("locks/solution", ["read(counter", 'read("sum"'], ["write(counter", 'write("sum"'], ["cas(counter", 'cas("sum"']),
    /also shows in the counter `invoices`/],
  ...boundedNodes(changed),
];

/**
 * Returns a solution whose merge keeps all names of a value that both sides have. `of` is the path from an entry to its value.
 * @type {(task: string, of: string) => string}
 */
const keepingShared = (task, of) => changed(`${task}/solution`,
  ["!(tag in theirs) && covers", `!Object.values(theirs).some((other) => other${of} === mine[tag]${of}) && covers`]);

/**
 * Wrong nodes that random runs rarely expose. The search must refuse them.
 * @type {[task: string, does: string, source: string][]}
 */
export const RARELY_WRONG = [
  ["or-set", "keeps all adds of an element that both sides have", keepingShared("or-set", "")],
  ["cart", "keeps all lines of a product that both sides have", keepingShared("cart", ".product")],
];

/** @type {Attempt[]} */
export const attempts = [
  ...[...WRONG, ...RARELY_WRONG, ...BESIDE_THE_TASK].map(([task, does, source]) => ({ task, does, source, solves: false })),
  ...RIGHT.map(([task, does, source]) => ({ task, does, source, solves: true })),
  ...AT_THE_EDGES.map(([task, does, source, reason]) => ({ task, does, source, solves: !reason })),
];
