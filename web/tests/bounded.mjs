// @ts-check
// Nodes with a bounded memory or a truncated message. They are right until their limit is reached.

/** The default limit. A random run has fewer changes. */
const LIMIT = 150;

/** Keeps the newest entries of an object. */
const NEWEST = "const newest = (entries, limit) => Object.fromEntries(Object.entries(entries).slice(-limit));";

/** Turns the summary of seen tags in a solution into tombstones. The limits apply to those that it `keeps` and `sends`, and to the `adds` that it sends.
 * @param {(name: string, ...changes: [string, string][]) => string} changed
 * @param {string} task
 * @param {string} field the name of the live entries
 */
const withTombstones = (changed, task, field, { keeps = Infinity, sends = Infinity, adds = Infinity }) => `${changed(`${task}/solution`,
  ["async function node(", "async function inner("], ["function merge(", "function unused("],
  [`${field}: s.${field}, seen: s.seen }`, `${field}: newest(s.${field}, ${adds}), seen: newest(s.gone, ${sends}) }`])}
${NEWEST}
async function node(event, cx) {
  const s = cx.state;
  s.gone ??= {};
  const before = Object.keys(s.${field} ?? {});
  const handled = inner(event, cx);
  for (const tag of before) if (!(tag in s.${field})) s.gone[tag] = true;
  if (${keeps} < Infinity) s.gone = newest(s.gone, ${keeps});
  await handled;
}
function merge(s, mine, theirs, gone) {
  for (const tag in gone) { s.gone[tag] = true; delete mine[tag]; }
  for (const tag in theirs) if (!(tag in s.gone)) mine[tag] = theirs[tag];
}`;

/** A counter that sends each add until it is acknowledged. It `remembers` a number of IDs, and `repeats` a number of adds. */
const withEvents = ({ remembers = Infinity, repeats = Infinity }) => `let [sum, made, seen, open] = [0, 0, [], []];
function node(event, cx) {
  if (event.type === "start") setInterval(() => open.forEach(({ peer, body }) => cx.send(peer, body)), 200);
  if (event.type === "add") {
    sum += event.delta;
    const body = { type: "added", id: cx.me + "-" + ++made, delta: event.delta };
    for (const peer of cx.peers) cx.send(peer, body);
    open = [...open, ...cx.peers.map((peer) => ({ peer, body }))].slice(-${repeats});
    cx.reply(event, { type: "add_ok" });
  }
  if (event.type === "added") {
    if (!seen.includes(event.id)) [sum, seen] = [sum + event.delta, [...seen, event.id].slice(-${remembers})];
    cx.send(event.from, { type: "got", id: event.id });
  }
  if (event.type === "got") open = open.filter(({ peer, body }) => peer !== event.from || body.id !== event.id);
  if (event.type === "read") cx.reply(event, { type: "read_ok", value: sum });
}`;

/**
 * Returns the wrong nodes with the reason that each must be told, and the same nodes without their limits.
 * @param {(name: string, ...changes: [string, string][]) => string} changed
 * @returns {[task: string, does: string, source: string, reason?: RegExp][]}
 */
export function boundedNodes(changed) {
  const textWith = (/** @type {[string, string]} */ change) => `${changed("text/solution", change)}\n${NEWEST}`;
  /** @type {ReturnType<typeof boundedNodes>} */
  const nodes = [
    ["mv-register", "keeps its newest siblings", `${changed("mv-register/solution",
      ["s.values[tag] = event.value;", `s.values = newest({ ...s.values, [tag]: event.value }, ${LIMIT});`])}\n${NEWEST}`, /lacked `0` and 149 more/],
    ["text", "sends its newest characters", textWith(["letters: s.letters,", `letters: newest(s.letters, ${2 * LIMIT - 10}),`]), /In the end, n\d showed/],
    ["text", "looks at all letters for the children of each", `${changed("text/solution", ["function inOrder(", "function unused("])}
const inOrder = (letters, parent = "") => Object.keys(letters).filter((name) => letters[name].after === parent).sort(byAge).reverse()
  .flatMap((name) => [...(letters[name].deleted ? [] : [name]), ...inOrder(letters, name)]);`],
    ["heavy-load", "remembers the ID of every add", withEvents({})],
    ["heavy-load", "remembers the newest IDs", withEvents({ remembers: 2 * LIMIT }), /arrived a second time/],
    ["heavy-load", "repeats its newest adds", withEvents({ repeats: LIMIT }), /links were cut/],
    ["local-reads", "remembers the newest IDs", withEvents({ remembers: LIMIT }), /arrived a second time/],
  ];
  for (const [task, field] of [["or-set", "adds"], ["mv-register", "values"], ["cart", "lines"]]) {
    nodes.push(
      [task, "keeps every tombstone", withTombstones(changed, task, field, {})],
      [task, "keeps its newest tombstones", withTombstones(changed, task, field, { keeps: 2 * LIMIT - 10 }), /links were cut.* wrongly showed/],
      [task, "sends its newest tombstones", withTombstones(changed, task, field, { sends: LIMIT }), /links were cut.* wrongly showed/],
      [task, "sends its newest tags", withTombstones(changed, task, field, { adds: LIMIT }), /lacked/]);
  }
  return nodes;
}
