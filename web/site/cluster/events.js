// @ts-check
// The events of a figure in words. The figure shows one at a time, with its merge if it has one.

import { isDeclined, rowsOf } from "./difference.js";
import { hasContent, requestWords, same, serviceWords } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Step} Step
 * @typedef {import("../types.d.ts").Happening} Happening
 * @typedef {import("./verdict.js").Request} Request
 */

/** A request reaches its node within this many milliseconds. */
const CLIENT_DELAY = 5;

const asks = (/** @type {{ node: string, request: any }} */ { node, request }) => `A client asks ${node} to ${requestWords(request)}.`;
const answers = (/** @type {string} */ node, /** @type {any} */ body) => `${node} answers the client: ${requestWords(body)}.`;
const hears = (/** @type {Step} */ { node, from, before, after }) => `${node} hears from ${from}${same(before, after) ? ", and changes nothing" : ""}.`;

/**
 * Returns the events of a scene in order. A step of a worked example can select one by its `name`. One that `isQuiet`
 * repeats what is known, and is shown only then.
 * @param {{ nodes: string[], messages: any[], steps: Step[], requests: Request[] }} trace
 * @param {any[]} actions
 * @returns {Happening[]}
 */
export function sceneEvents({ nodes, messages, steps, requests }, actions) {
  /** @type {Happening[]} */
  const all = [];
  for (const { at, cut, heal, kill, restart } of actions) {
    if (cut) all.push({ at, words: `The link between ${cut[0]} and ${cut[1]} is cut. Messages on it are lost.` });
    if (heal) all.push({ at, words: `The link between ${heal[0]} and ${heal[1]} works again.` });
    if (kill) all.push({ at, words: `${kill} stops and loses its memory.` });
    if (restart) all.push({ at, words: `${restart} restarts.` });
  }

  for (const { from, to, kind, body, arrived, end, news, callId, request } of messages) {
    if (arrived === null) all.push({ at: end, name: `${to} misses a message from ${from}`, words: `A message from ${from} to ${to} is lost.`, isQuiet: !news, request });
    else if (kind === "service") all.push({ at: arrived, name: `${to} hears from ${from}`, call: { from, node: to }, callId, request, words: serviceWords(from, to, body) });
  }
  all.push(...deliveries(steps, nodes));

  const served = new Set(steps.filter(({ from }) => from === null));
  for (const { at, node, request, answer, index } of requests) {
    const step = [...served].find((step) => step.node === node && step.body.type === request.type && at <= step.at && step.at < at + CLIENT_DELAY);
    if (step) served.delete(step);
    all.push({ at: step?.at ?? at, step, request: index, name: `${node} gets a request`, words: requests.filter((other) => other.at === at).map(asks).join(" ") });
    if (answer && hasContent(answer.body)) all.push({ at: answer.at, request: index, words: answers(node, answer.body) });
  }
  return all.sort((a, b) => a.at - b.at);
}

/**
 * A delivery is worth showing if it changes its receiver, brings a client's update, or is the first to offer something in vain.
 * @param {Step[]} steps
 * @param {string[]} nodes
 * @returns {Happening[]}
 */
function deliveries(steps, nodes) {
  const nameOf = (/** @type {string} */ from, /** @type {string} */ to) => `${to} hears from ${from}`;
  /** @type {Map<string, Step>} */
  const last = new Map();
  const awaitsUpdate = new Set();

  return steps.flatMap((step) => {
    const { at, node, from, body, before, after } = step;
    if (from === null) {
      for (const peer of nodes) awaitsUpdate.add(nameOf(node, peer));
      return [];
    }

    const name = nameOf(from, node);
    const previous = last.get(name);
    last.set(name, step);
    const isNew = !same(previous?.body, body);
    const bringsUpdate = isNew && awaitsUpdate.delete(name);
    const isInVain = (isNew || !same(previous?.after, before)) && rowsOf(step, nodes).some(isDeclined);
    return [{ at, name, step, words: hears(step), isQuiet: same(before, after) && !bringsUpdate && !isInVain }];
  });
}

/**
 * Returns one event for each move of the reader.
 * @param {import("../types.d.ts").HandTrace} trace
 * @returns {Happening[]}
 */
export function handEvents({ log, steps, replies, actions }) {
  const opening = { at: 0, words: "Every message now waits for you." };
  return [opening, ...log.map((entry) => {
    const step = steps.find(({ at }) => at === entry.at);
    const told = replies.filter(({ at, body }) => at === entry.at && hasContent(body)).map(({ request, body }) => answers(actions[request].node, body));
    const call = entry.message && entry.move.kind !== "drop" ? { from: entry.message.from, node: entry.message.to } : undefined;
    const request = entry.move.kind === "request" ? actions.findIndex(({ at }) => at === entry.at) : entry.message?.request;
    return { at: entry.at, step, call, callId: call && entry.message?.callId, request, words: [moveWords(entry, step), ...told].join(" ") };
  })];
}

/**
 * @param {import("../types.d.ts").HandTrace["log"][number]} entry
 * @param {Step | undefined} step
 */
function moveWords({ move, message, isSkipped, deadline }, step) {
  if (move.kind === "settle") return `The network delivers every message, and the nodes have ${deadline ? `${deadline} ms` : "time"} to agree.`;
  if (move.kind === "restart") return `${move.node} loses its memory, and restarts.`;
  if (move.kind === "request") return asks(move);
  if (move.kind === "timer") return isSkipped ? `In this program, ${move.node} has no timer.` : `${move.node}'s timer fires.`;
  if (!message) return "This program has not sent the message of your last move.";

  const { from, to, body, kind, canBeStale } = message;
  if (move.kind === "drop") return `The message from ${from} to ${to} is lost${kind === "service" ? ", and the call times out" : ""}.`;
  if (step) return `${hears(step)}${move.kind === "repeat" ? " A copy of the message still waits." : ""}`;
  return `${serviceWords(from, to, body)}${move.kind === "stale" && canBeStale ? " An old state answers." : ""}`;
}
