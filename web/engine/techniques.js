// @ts-check
// Recognizes the techniques that a node uses, by experiments on its behaviour.
//
// The page names only techniques from this list. An experiment may therefore miss an unusual implementation, but
// it must not report a technique that the node does not use.

import { add, amount, amountsIn, contains, read, unlessNodeFails } from "./scenes.js";

/**
 * @typedef {import("./scenes.js").Stage} Stage
 * @typedef {import("./scenes.js").Call} Call
 */

/** The length of a replication scene in milliseconds: two rounds of the slowest tick in the course. */
const TWO_TICKS = 21_000;

/** @type {Record<string, (stage: Stage) => boolean>} */
const OF_COUNTERS = {
  "in-memory": (stage) => stage.nodes.length === 1 && stage.once(contention).calls.length === 0,
  "compare-and-swap": swapsSum,
  chain: (stage) => swapsSum(stage) && callsOfReads(stage).every(endsWithChange),
  fence: (stage) => callsOfReads(stage).every(isFenced),
  lock: locksSum,
  "key-per-node": keepsKeyPerNode,
  "g-counter": (stage) => stage.workload === "g-counter" && sendsTotals(stage) && mergesByMaximum(stage, 1),
  "pn-counter": (stage) => sendsHalves(stage) && mergesByMaximum(stage, 1) && mergesByMaximum(stage, -1),
  "fixed-point": (stage) => stage.once(replication).messages.some(({ body }) => amountsIn(body).length > 0),
  "eager-push": pushesEagerly,
  "anti-entropy": (stage) => relayed(stage).some(({ sent }) => sent > TWO_TICKS / 2),
  gossip: (stage) => relayed(stage).length > 0 && fanOut(stage) === 1 && choosesAtRandom(stage),
};

/** @type {Record<string, Record<string, (stage: Stage) => boolean>>} */
const BY_WORKLOAD = {
  "g-counter": OF_COUNTERS,
  "pn-counter": OF_COUNTERS,
  "or-set": {
    "causal-context": (stage) => stage.once(growthPerRemoval) < 1,
    tombstones: (stage) => stage.once(growthPerRemoval) >= 1,
  },
  text: { rga: ordersLikeRga },
};

/**
 * Returns the names of the techniques that a node uses.
 * @param {Stage} stage
 */
export function techniquesOf(stage) {
  const experiments = Object.entries(BY_WORKLOAD[stage.workload] ?? {});
  return experiments.filter(([, isUsed]) => unlessNodeFails(() => isUsed(stage), false)).map(([name]) => name);
}

// Counters in a store.

/** The time at which the reads of `contention` begin, and the time between them. */
const [READS_FROM, READ_EVERY] = [3000, 500];

/**
 * Four simultaneous adds on each of up to three nodes. Later, one read on each node.
 * @param {Stage} stage
 */
function contention(stage) {
  const nodes = stage.nodes.slice(0, 3);
  const adds = nodes.flatMap((node, place) => [0, 1, 2, 3].map((turn) => add(100, node, amount(4 * place + turn))));
  const reads = nodes.map((node, place) => read(READS_FROM + place * READ_EVERY, node));
  const until = READS_FROM + nodes.length * READ_EVERY;
  return { ...stage.play({ actions: [...adds, ...reads], until, latency: 5 }), reads };
}

/** The sums of deltas that a call stores. */
const stored = (/** @type {Call} */ { body }) => amountsIn(body.type === "cas" ? body.to : body.value);

/** True for a write or a swap that tries to add to a sum. */
const changesSum = (/** @type {Call} */ call) => stored(call).some((sum) => !amountsIn(call.body.from).includes(sum));

const isRefused = (/** @type {Call} */ call) => call.error === "precondition-failed";

const writers = (/** @type {Call[]} */ calls) => new Set(calls.map(({ node }) => node)).size;

/**
 * Returns the calls that change a sum, grouped by key.
 * @param {Stage} stage
 */
function changesByKey(stage) {
  const keyOf = (/** @type {Call} */ { service, body }) => JSON.stringify([service, body.key]);
  const changes = stage.once(contention).calls.filter(changesSum);
  return [...new Set(changes.map(keyOf))].map((key) => changes.filter((call) => keyOf(call) === key));
}

/**
 * True if a sum changes by compare-and-swap alone, and the store refuses outdated swaps.
 * @param {Stage} stage
 */
export function swapsSum(stage) {
  return changesByKey(stage).some((calls) => calls.some(isRefused) && calls.every(({ body }) => body.type === "cas"));
}

/**
 * True if several nodes take turns to change one sum: each change builds on the previous one, none is refused,
 * and the nodes coordinate through other writes or messages.
 * @param {Stage} stage
 */
export function locksSum(stage) {
  const { calls, messages } = stage.once(contention);
  const coordinates = messages.length > 0 || calls.some((call) => call.body.type !== "read" && !changesSum(call));
  return coordinates && changesByKey(stage).some((changes) => {
    const sums = changes.map((call) => Math.max(...stored(call)));
    const isSerial = sums.every((sum, index) => index === 0 || contains(sum, sums[index - 1]));
    return writers(changes) > 1 && isSerial && !changes.some(isRefused);
  });
}

/** @param {Stage} stage */
function keepsKeyPerNode(stage) {
  const keys = changesByKey(stage);
  return keys.length > 1 && keys.length === stage.nodes.length && keys.every((calls) => writers(calls) === 1);
}

/**
 * Returns the successful calls to `seq-kv` that each read of `contention` causes.
 * @param {Stage} stage
 */
function callsOfReads(stage) {
  const { calls, replyTo, reads } = stage.once(contention);
  return reads.map((action) => calls.filter(({ node, service, at, error }) =>
    node === action.node && service === "seq-kv" && error === null && at >= action.at && at < (replyTo(action)?.at ?? 0)));
}

/** @param {Call[]} calls */
function isFenced(calls) {
  const write = calls.findIndex(({ body }) => body.type !== "read");
  return write >= 0 && calls.slice(write).some(({ body }) => body.type === "read");
}

/** @param {Call[]} calls */
function endsWithChange(calls) {
  const body = calls.at(-1)?.body;
  return body?.type === "cas" && JSON.stringify(body.from) !== JSON.stringify(body.to);
}

// Replicated counters.

/** The nodes that receive adds in `replication`, each with the deltas of its increments and its decrements. */
const UPDATES = [
  { node: "n0", up: [amount(0), amount(1)], down: [amount(2), amount(3)] },
  { node: "n1", up: [amount(4), amount(5)], down: [amount(6), amount(7)] },
];

const total = (/** @type {number[]} */ deltas) => deltas.reduce((sum, delta) => sum + delta, 0);

/**
 * Adds on two nodes, far enough apart that no batch combines them, followed by an idle period.
 * @param {Stage} stage
 */
function replication(stage, seed = 1) {
  const adds = UPDATES.slice(0, stage.nodes.length).flatMap(({ node, up, down }, place) => {
    const deltas = stage.workload === "pn-counter" ? [up[0], -down[0], up[1], -down[1]] : up;
    // Odd times, which coincide with no tick.
    return deltas.map((delta, turn) => add(100.3 + 310.1 * place + 1010.7 * turn, node, delta));
  });
  return stage.play({ actions: adds, until: TWO_TICKS, seed });
}

/** @type {(stage: Stage, node: string) => Set<number>} */
const amountsSentBy = (stage, node) =>
  new Set(stage.once(replication).messages.filter(({ from }) => from === node).flatMap(({ body }) => amountsIn(body)));

/**
 * True if each node sends the total of its own adds.
 * @param {Stage} stage
 */
export function sendsTotals(stage) {
  return UPDATES.every(({ node, up }) => amountsSentBy(stage, node).has(total(up)));
}

/**
 * True if each node sends two growing totals. Any two of these will do: its increments, its decrements, and both.
 * @param {Stage} stage
 */
export function sendsHalves(stage) {
  return UPDATES.every(({ node, up, down }) => {
    const sent = amountsSentBy(stage, node);
    return [up, down, [...up, ...down]].filter((deltas) => sent.has(total(deltas))).length >= 2;
  });
}

/**
 * Returns the messages in which a node passes on the total of another one.
 * @param {Stage} stage
 */
function relayed(stage) {
  return stage.once(replication).messages.filter(({ from, body }) =>
    UPDATES.some(({ node, up }) => node !== from && amountsIn(body).includes(total(up))));
}

/**
 * True if a receiver keeps the larger count. It gets a real message, a copy with three times the count, and the
 * real one again.
 * @param {Stage} stage
 * @param {1 | -1} sign Selects the increments or the decrements.
 */
function mergesByMaximum(stage, sign) {
  const [real, forged] = [amount(0), 3 * amount(0)];
  let isForged = false;
  const deliver = (/** @type {any} */ body) => {
    if (isForged || !amountsIn(body).includes(real)) return [body];
    isForged = true;
    const text = JSON.stringify(body);
    return [text, text.replaceAll(String(real), String(forged)), text].map((copy) => JSON.parse(copy));
  };
  const reads = stage.nodes.map((node) => read(TWO_TICKS / 2, node));
  const { replyTo } = stage.play({ actions: [add(100, "n0", sign * real), ...reads], until: TWO_TICKS / 2 + 100, deliver });
  return reads.some((action) => replyTo(action)?.body.value === sign * forged);
}

/**
 * True if a node sends to all others at the moment at which an add arrives.
 * @param {Stage} stage
 */
function pushesEagerly(stage) {
  const { messages, requests } = stage.once(replication);
  return stage.nodes.length > 1 && requests.every(({ to: node, arrived }) => {
    const pushed = messages.filter(({ from, sent }) => from === node && sent === arrived);
    return new Set(pushed.map(({ to }) => to)).size === stage.nodes.length - 1;
  });
}

/** Messages of an idle node that are less than this many milliseconds apart belong to one round. */
const ROUND = 10;

/**
 * Returns the largest number of peers that a node contacts at once, on its own initiative or for one message.
 * Answers to the sender of a message do not count.
 * @param {Stage} stage
 */
export function fanOut(stage) {
  const { messages } = stage.once(replication);
  return Math.max(0, ...stage.nodes.map((node) => {
    /** @type {Map<number | null, string[]>} The senders of the messages that arrive at each time. */
    const arrivals = new Map();
    for (const { from, to, arrived } of messages) {
      if (to === node) arrivals.set(arrived, [...(arrivals.get(arrived) ?? []), from]);
    }
    const own = messages.filter(({ from, to, sent }) => from === node && !arrivals.get(sent)?.includes(to));
    return own.reduce((most, { sent }, index) => {
      const span = sent > TWO_TICKS / 2 ? ROUND : Number.EPSILON;
      const round = own.slice(index, index + stage.nodes.length).filter((later) => later.sent - sent < span);
      const causes = Math.max(1, arrivals.get(sent)?.length ?? 0);
      return Math.max(most, Math.ceil(new Set(round.map(({ to }) => to)).size / causes));
    }, 0);
  }));
}

/**
 * True if each node sends to several peers, in an order that depends on the seed.
 * @param {Stage} stage
 */
export function choosesAtRandom(stage) {
  const runs = [stage.once(replication), replication(stage, 2)];
  return stage.nodes.every((node) => {
    const [one, other] = runs.map(({ messages }) => messages.filter(({ from }) => from === node).map(({ to }) => to));
    return new Set(one).size > 1 && one.some((peer, index) => index < other.length && peer !== other[index]);
  });
}

// Sets and text.

/**
 * Returns the bytes by which each removed element enlarges the periodic messages. NaN if there are none.
 * @param {Stage} stage
 */
function growthPerRemoval(stage) {
  const [few, many] = [10, 50];
  const size = (/** @type {number} */ count) => {
    const actions = Array.from({ length: 2 * count }, (_, index) =>
      ({ at: 100 + 20 * index, node: "n0", request: { type: index % 2 ? "remove" : "add", element: 1 } }));
    const last = stage.play({ actions, until: 6000 }).messages.findLast(({ from, sent }) => from === "n0" && sent > 4000);
    return last && Object.keys(last.body).length > 1 ? JSON.stringify(last.body).length : NaN;
  };
  return (size(many) - size(few)) / (many - few);
}

/**
 * True if concurrent words merge as in an RGA: typed forwards they stay whole, and typed backwards they interleave,
 * newest letter first. Fractional indexes interleave in both cases, Fugue and YATA in neither.
 * @param {Stage} stage
 */
function ordersLikeRga(stage) {
  const merged = (/** @type {(turn: number) => number} */ position) => {
    const inserts = [..."axbycz"].map((text, index) =>
      ({ at: 100 + 50 * index, node: `n${index % 2}`, request: { type: "insert", position: position(index >> 1), text } }));
    const last = read(5000, "n0");
    const actions = [...stage.links("cut", 0), ...inserts, ...stage.links("heal", 500), last];
    return stage.play({ actions, until: 5100 }).replyTo(last)?.body.text ?? "";
  };
  return /^(abcxyz|xyzabc)$/.test(merged((turn) => turn)) && /^[cz]{2}[by]{2}[ax]{2}$/.test(merged(() => 0));
}
