// @ts-check
// The rules by which "Be the network" judges. Each topic names its rule in the `game` of its scene.

import { hasSerialOrder } from "./order.js";
import { isImpossible, isServed, possibleSums } from "./verdict.js";
import { letterOf, number, rangeWords, short } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Body} Body
 * @typedef {import("../types.d.ts").Game} Game
 * @typedef {import("./verdict.js").Request} Request
 *
 * @typedef {object} Played
 * @property {Request[]} requests in the order of the moves
 * @property {import("../types.d.ts").StoreCall[]} calls
 * @property {import("../types.d.ts").HandTrace["log"]} log
 * @property {Game} game
 *
 * @typedef {{ isBroken: boolean, text: string, node?: string }} Verdict `node` shows the wrong value
 *
 * @typedef {object} Rule
 * @property {(played: Played) => Verdict | null} [always] finds a violation in the answers so far
 * @property {(played: Played, finals: (Body | null)[]) => Verdict | null} atEnd judges once everything is delivered
 */

/** @type {(text: string, node?: string) => Verdict} */
const broken = (text, node) => ({ isBroken: true, text, node });
/** @type {(text: string) => Verdict} */
const intact = (text) => ({ isBroken: false, text });

/** @type {Record<string, Rule>} */
export const RULES = {
  sum: { always: (played) => wrongRead(played, (read) => played.calls.some(({ request }) => request === read.index)), atEnd: finalSum },
  "current-reads": { always: (played) => wrongRead(played, () => true), atEnd: finalSum },
  "surviving-sum": { atEnd: survivingSum },
  stock: { always: oversold, atEnd: finalSum },
  distinct: { atEnd: ({ requests }, finals) => agreement(finals, number(distinct(requests))) },
  views: { atEnd: ({ requests }, finals) => agreement(finals, sorted({ A: distinct(requests), B: 0 })) },
  set: { atEnd: ({ requests }, finals) => agreement(finals, survivors(requests, (live) => live.map(({ element, value }) => element ?? value))) },
  cart: { atEnd: ({ requests }, finals) => agreement(finals, survivors(requests, quantities)) },
  agreement: { atEnd: (_played, finals) => agreement(finals, null) },
  linearizable: serial(asRegister, "A single copy could have given these answers.", "No single copy could have given these answers."),
  serializable: serial(asTransaction, "The transactions could have run one at a time.", "No order of the transactions gives these answers."),
  offsets: { always: sharedOffset, atEnd: () => intact("Each confirmed message has an offset of its own.") },
};

/**
 * Returns the verdict after the reader's last move, or null if there is none yet.
 * @param {{ requests: Record<string, Request[]>, calls: Played["calls"], log: Played["log"], problem: unknown }} trace
 * @param {Game} game
 */
export function judge({ requests, calls, log, problem }, game) {
  if (problem) return null;

  const played = { requests: Object.values(requests).flat().sort((a, b) => a.at - b.at), calls, log, game };
  const [{ always, atEnd }, finals] = [RULES[game.rule], log.at(-1)?.finals];
  return always?.(played) ?? (finals ? atEnd(played, finals) : null);
}

/**
 * Finds a read that misses a confirmed add, or counts too much.
 * @param {Played} played
 * @param {(read: Request) => boolean} mustBeCurrent
 */
function wrongRead({ requests }, mustBeCurrent) {
  const read = requests.find((read) => isImpossible(read, requests, Infinity) && mustBeCurrent(read));
  if (!read?.answer) return null;
  return broken(`${read.node} has answered ${read.answer.body.value}, but the sum was ${rangeWords(possibleSums(requests, read.at, read.answer.at))}.`, read.node);
}

/** @type {Rule["atEnd"]} */
function finalSum({ requests }, finals) {
  return sumWithin(finals, possibleSums(requests, Infinity, Infinity));
}

/**
 * An add may vanish in a restart only if no other node has heard of it. A message tells of all adds that its sender knew.
 * @type {Rule["atEnd"]}
 */
function survivingSum({ requests, log }, finals) {
  /** The adds that each node knows, after each move. The object is replaced at each change. */
  const known = [/** @type {Record<string, Request[]>} */ ({})];
  for (const { at, move, message } of log) {
    const next = { ...known[at - 1] };
    const learn = (/** @type {string} */ node, /** @type {Request[]} */ adds = []) => { next[node] = [...new Set([...next[node] ?? [], ...adds])]; };
    if (move.kind === "restart") next[move.node] = [];
    if (move.kind === "request") learn(move.node, requests.filter((request) => request.at === at));
    if (message && move.kind !== "drop") learn(message.to, known[message.sent][message.from]);
    if (move.kind === "settle") for (const index of finals.keys()) learn(`n${index}`, Object.values(known[at - 1]).flat());
    known.push(next);
  }

  const [least] = possibleSums(known[log.length].n0, Infinity, Infinity);
  const [, most] = possibleSums(requests, Infinity, Infinity);
  const verdict = sumWithin(finals, [least, most]);
  return verdict.isBroken || least === most ? verdict : intact(`${verdict.text} No merge can restore an add that every node has forgotten.`);
}

/**
 * @param {(Body | null)[]} finals
 * @param {number[]} range the smallest and the largest correct sum
 */
function sumWithin(finals, [least, most]) {
  const wrong = finals.findIndex((reply) => reply?.type === "read_ok" && !(least <= reply.value && reply.value <= most));
  if (wrong < 0) return agreement(finals, null);
  return broken(`n${wrong} shows ${short(finals[wrong]?.value)}, but should show ${rangeWords([least, most])}.`, `n${wrong}`);
}

/** Finds the first confirmed sale that the stock did not cover. */
function oversold(/** @type {Played} */ { requests }) {
  let [stocked, sold] = [0, 0];
  for (const { node, request: { delta = 0 } } of requests.filter((request) => isServed(request, Infinity))) {
    if (delta > 0) stocked += delta;
    else sold -= delta;
    if (sold > stocked) return broken(`The nodes have sold ${sold} items from a stock of ${stocked}.`, node);
  }
  return null;
}

/** Finds two confirmed messages with the same offset. */
function sharedOffset(/** @type {Played} */ { requests }) {
  const sends = requests.filter((request) => isServed(request, Infinity));
  for (const send of sends) {
    const offset = send.answer?.body.offset;
    const first = sends.find((other) => other.answer?.body.offset === offset) ?? send;
    if (first !== send) return broken(`${letterOf(first.position)} and ${letterOf(send.position)} have both got offset ${offset}.`);
  }
  return null;
}

/**
 * Returns the rule that the requests have an order in which they could have run one at a time.
 * @param {(request: Request) => Omit<import("./order.js").Transaction, "isCertain">} convert
 * @param {string} kept
 * @param {string} violated
 * @returns {Rule}
 */
function serial(convert, kept, violated) {
  const hasOrder = (/** @type {Played} */ { requests, game }) =>
    hasSerialOrder(requests.map((request) => ({ ...convert(request), isCertain: isServed(request, Infinity) })), game.initial);
  return {
    always: (played) => (hasOrder(played) === false ? broken(violated) : null),
    atEnd: (played) => (hasOrder(played) ? intact(kept) : null),
  };
}

/** @type {Parameters<typeof serial>[0]} */
function asRegister(served) {
  const { at, request, answer } = served;
  /** @type {import("./order.js").Operation} */
  const operation = request.type === "write" ? ["w", "", request.value] : ["r", "", answer?.body.value];
  return { operations: [operation], began: at, ended: answer && isServed(served, Infinity) ? answer.at : Infinity };
}

/**
 * Serializability allows any order, whatever the times.
 * @type {Parameters<typeof serial>[0]}
 */
function asTransaction({ request, answer }) {
  return { operations: answer?.body.txn ?? request.txn, began: 0, ended: Infinity };
}

/**
 * Demands that all nodes show the same value in the end.
 * @param {(Body | null)[]} finals the reply of each node
 * @param {string | null} expected the value in words, if only one is right
 */
function agreement(finals, expected) {
  const silent = finals.findIndex((reply) => reply?.type !== "read_ok");
  if (silent >= 0) return broken(`n${silent} does not serve a read.`, `n${silent}`);

  const replies = /** @type {Body[]} */ (finals);
  const values = replies.map((reply) => (reply.text === undefined ? sorted(reply.value ?? reply.values ?? reply.lines) : `“${reply.text}”`));
  const wrong = expected === null ? -1 : values.findIndex((value) => value !== expected);
  if (wrong >= 0) return broken(`n${wrong} shows ${values[wrong]}, but should show ${expected}.`, `n${wrong}`);

  const other = values.findIndex((value) => value !== values[0]);
  if (other >= 0) return broken(`n0 shows ${values[0]}, but n${other} shows ${values[other]}.`, `n${other}`);
  return intact(`${values.length > 1 ? "Every node" : "n0"} shows ${values[0]}.`);
}

/** Returns the number of different elements that clients have added. */
const distinct = (/** @type {Request[]} */ requests) => new Set(requests.flatMap(({ request }) => request.element ?? [])).size;

/**
 * Returns the value of a set, register or cart in words: the changes whose tags no reply lists as removed. Null if the replies
 * name no tags.
 * @param {Request[]} requests
 * @param {(live: Body[]) => object} valueOf
 */
function survivors(requests, valueOf) {
  const changes = requests.filter(({ request }) => request.type !== "read").map(({ request, answer }) => ({ request, reply: answer?.body ?? {} }));
  if (!changes.every(({ reply }) => Array.isArray(reply.added) && Array.isArray(reply.removed))) return null;

  const removed = new Set(changes.flatMap(({ reply }) => reply.removed));
  const live = changes.filter(({ reply }) => reply.added.some((/** @type {string} */ tag) => !removed.has(tag)));
  return sorted(valueOf(live.map(({ request }) => request)));
}

/** Returns the quantity of each product. */
function quantities(/** @type {Body[]} */ items) {
  /** @type {Record<string, number>} */
  const lines = {};
  for (const { product, quantity } of items) lines[product] = (lines[product] ?? 0) + quantity;
  return lines;
}

/** Returns a value in words, whatever the order of its parts. */
function sorted(/** @type {any} */ value) {
  if (Array.isArray(value)) return short([...new Set(value)].sort());
  return short(typeof value === "object" && value !== null ? Object.fromEntries(Object.entries(value).sort()) : value);
}
