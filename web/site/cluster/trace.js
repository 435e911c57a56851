// A trace of the engine, prepared for display: what each node knows and shows at any time, and which messages bring news.

import { explain, hasContent, requestWords } from "./words.js";

/** Milliseconds between two hidden reads, which tell what a client would see. */
const WATCH = 20;
const LOST_AFTER = 50;
/** Times that differ by less are the same, apart from rounding. */
const MOMENT = 0.001;

/** The stores that a program uses. Without any, reads have no effect, and the page may read at any time. */
export function storesOf({ source = "" }) {
  const named = [...source.matchAll(/\bcx\.kv\("([\w-]+)"\)/g)].map(([, name]) => name);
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
  const readings = groupBy(trace.replies.filter((reply) => reply.request >= setup.actions.length), (reply) => {
    return nodes[(reply.request - setup.actions.length) % nodes.length];
  });
  const requests = setup.actions.flatMap((action, index) => {
    return action.request ? [{ ...action, answer: answers.get(index) }] : [];
  });
  const messages = travelling(trace.messages, states, setup.actions);
  const prepared = { nodes, stores, messages, states, readings, requests: groupBy(requests, (request) => request.node), problem: trace.problem };
  return { ...prepared, events: events(prepared, setup.actions, /\bmax\b/.test(program.source)) };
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
function travelling(messages, states, actions) {
  const isStopped = (node, at) => actions.findLast((action) => action.at <= at && (action.kill ?? action.restart) === node)?.kill === node;
  const first = Math.min(...actions.filter((action) => action.request).map((action) => action.at), Infinity);
  const before = new Map();
  const shown = messages.filter((message) => message.kind === "peer" || message.kind === "service");
  return shown.sort((a, b) => a.sent - b.sent).map((message) => {
    const link = `${message.from} ${message.to}`;
    const text = JSON.stringify([message.body, latest(states[message.from], message.sent)?.at]);
    const news = message.kind === "service" || (message.sent >= first && before.get(link) !== text);
    before.set(link, text);
    const isMissed = message.arrived !== null && isStopped(message.to, message.arrived);
    // The part of the way that a message travels: one that is lost on a cut link vanishes in the middle.
    const reach = message.arrived === null ? 0.5 : 1;
    return { ...message, news, reach, end: message.arrived ?? message.sent + LOST_AFTER, arrived: isMissed ? null : message.arrived };
  });
}

/**
 * The events in words, in the order of time: requests, answers to reads, faults, and the arrival of news. `usesMax` is true if
 * the program merges by maximum.
 */
function events({ nodes, messages, states, readings, requests }, actions, usesMax) {
  const all = [];
  for (const request of Object.values(requests).flat()) {
    all.push({ at: request.at, node: request.node, words: [`A client asks ${request.node} to ${requestWords(request.request)}.`] });
    const { answer } = request;
    if (answer && hasContent(answer.body)) {
      all.push({ at: answer.at, node: request.node, words: [`${request.node} answers the client: ${requestWords(answer.body)}.`] });
    }
  }
  for (const { at, cut, heal, kill, restart } of actions) {
    if (cut) all.push({ at, words: [`The link between ${cut[0]} and ${cut[1]} is cut. Messages on it are lost.`] });
    if (heal) all.push({ at, words: [`The link between ${heal[0]} and ${heal[1]} works again.`] });
    if (kill) all.push({ at, node: kill, words: [`${kill} stops and loses its memory.`] });
    if (restart) all.push({ at, node: restart, words: [`${restart} restarts.`] });
  }
  const arrivals = groupBy(messages, ({ to, arrived }) => `${to} ${arrived}`);
  for (const message of messages.filter((message) => message.news && message.arrived !== null)) {
    const before = latest(states[message.to], message.arrived - MOMENT)?.state;
    const after = (states[message.to] ?? []).filter(({ at }) => Math.abs(at - message.arrived) < MOMENT).map(({ state }) => state);
    // Several messages may be handled at the same moment, and some of them may change nothing.
    const isAlone = arrivals[`${message.to} ${message.arrived}`].length === 1;
    const told = explain(message, before, isAlone && after.length > 0 ? after : [...after, before], nodes, usesMax);
    const [old, now] = [message.arrived, message.arrived + WATCH].map((time) => latest(readings[message.to], time)?.body);
    const shows = told && !told.merges?.length && now && JSON.stringify(old) !== JSON.stringify(now);
    if (shows) told.words.push(`It now shows: ${requestWords(now)}.`);
    if (told) all.push({ at: message.arrived, node: message.to, ...told });
  }
  return all.sort((a, b) => a.at - b.at);
}
