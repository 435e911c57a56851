// A trace of the engine, prepared for display: what each node knows and shows at any time, and which messages bring news.

import { callsOf } from "./calls.js";
import { rowsOf } from "./difference.js";
import { handEvents, sceneEvents } from "./events.js";
import { judge } from "./rules.js";
import { letterOf } from "./words.js";

/** Milliseconds between two hidden reads, which tell what a client would see. */
const WATCH = 20;
const LOST_AFTER = 50;

/** The stores that a program uses. Without any, reads have no effect, and the page may read at any time. */
export function storesOf({ source = "" }) {
  const named = [...source.matchAll(/\bcx\.kv\(["'`]([\w-]+)["'`]\)/g)].map(([, name]) => name);
  return [...new Set(/\bcx\.(read|write|cas)\b/.test(source) ? ["seq-kv", ...named] : named)];
}

/** Returns the names of the nodes of a cluster. */
export const nodeNames = (count) => Array.from({ length: count }, (_, index) => `n${index}`);

/** Adds a hidden read at every node, every 20 ms, to the actions. The nodes must answer reads from memory. */
export function watched(setup) {
  const reads = [];
  for (let at = WATCH; at < setup.until; at += WATCH) {
    for (const node of nodeNames(setup.nodeCount)) reads.push({ at, node, request: { type: "read" } });
  }
  return { ...setup, actions: [...setup.actions, ...reads] };
}

/** The last entry of a list sorted by `at` that is not later than a time. */
export function latest(list, time) {
  let [low, high] = [0, list?.length ?? 0];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (list[middle].at <= time) low = middle + 1;
    else high = middle;
  }
  return low > 0 ? list[low - 1] : null;
}

/** Prepares the trace of a program. `setup` has the visible actions only; hidden reads come after them. */
export function prepare(trace, setup, program) {
  const stores = storesOf(program);
  const nodes = nodeNames(setup.nodeCount);
  const states = groupBy(trace.states, (state) => state.node);
  const answers = new Map(trace.replies.map((reply) => [reply.request, reply]));
  const readings = groupBy(trace.readings ?? trace.replies.filter((reply) => reply.request >= setup.actions.length), (reply) => {
    return reply.node ?? nodes[(reply.request - setup.actions.length) % nodes.length];
  });
  const requests = setup.actions.flatMap((action, index) => {
    return action.request ? [{ ...action, index, answer: answers.get(index) }] : [];
  }).map((request, position) => ({ ...request, position }));
  const messages = travelling(trace.messages, states, setup);
  const { steps = [], waiting = [], timers = [], log, problem } = trace;
  const events = trace.events ?? (log ? handEvents(trace) : sceneEvents({ nodes, messages, steps, requests }, setup.actions));
  const merges = events.filter(({ step, isQuiet }) => step && !isQuiet);
  const prepared = {
    nodes, stores, messages, states, readings, events, waiting, timers, log, problem,
    calls: callsOf([...messages, ...waiting], stores, states),
    /** The letter of each request, by its index. Only the requests of nodes with a store take long enough to need one. */
    letters: new Map(stores.length > 0 ? requests.map(({ index, position }) => [index, letterOf(position)]) : []),
    requests: groupBy(requests, (request) => request.node),
    usesMax: /\bmax\(/.test(program.source),
    /** The number of rows of its largest merge. A call to a store has one. */
    rows: trace.rows ?? (stores.length > 0 && !steps.some(({ from }) => from) ? 1 : Math.max(Math.min(1, stores.length), ...merges.map(({ step }) => rowsOf(step, nodes).length))),
  };
  return { ...prepared, verdict: log && setup.game ? judge(prepared, setup.game) : null };
}

function groupBy(list, key) {
  const groups = {};
  for (const item of list) (groups[key(item)] ??= []).push(item);
  return groups;
}

/**
 * The messages between nodes and stores. A message is old if its sender has already said the same to the receiver, and has
 * not changed since. A message to a stopped node gets there, but nobody receives it.
 */
function travelling(messages, states, { actions, until, latency }) {
  const isStopped = (node, at) => actions.findLast((action) => action.at <= at && (action.kill ?? action.restart) === node)?.kill === node;
  const first = Math.min(...actions.filter((action) => action.request).map((action) => action.at), Infinity);
  const before = new Map();
  // A message that is still on its way at the end is not lost.
  const isUnfinished = ({ arrived, sent }) => arrived === null && sent + latency >= until;
  const shown = messages.filter((message) => (message.kind === "peer" || message.kind === "service") && !isUnfinished(message));
  return shown.sort((a, b) => a.sent - b.sent).map((message) => {
    const link = `${message.from} ${message.to}`;
    const text = JSON.stringify([message.body, latest(states[message.from], message.sent)?.at]);
    const news = message.news || message.kind === "service" || (message.sent >= first && before.get(link) !== text);
    before.set(link, text);
    const isMissed = message.arrived !== null && isStopped(message.to, message.arrived);
    // The part of the way that a message travels: one that is lost on a cut link vanishes in the middle.
    const reach = message.arrived === null ? 0.5 : 1;
    return { ...message, news, reach, end: message.end ?? message.arrived ?? message.sent + LOST_AFTER, arrived: isMissed ? null : message.arrived };
  });
}

/**
 * Returns the event that a figure shows at a time: the last one with one of `names`, or else the last one that is not quiet.
 * @param {{ events: import("../types.d.ts").Happening[] }} trace
 * @param {number} time
 * @param {string[]} [names]
 */
export function eventAt({ events }, time, names = []) {
  const past = events.filter(({ at }) => at <= time);
  return past.findLast(({ name }) => names.includes(name)) ?? past.findLast(({ isQuiet }) => !isQuiet);
}
