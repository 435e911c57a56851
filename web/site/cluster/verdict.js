// @ts-check
// Judges what the nodes of a figure answer, from the requests that they have served.

import { number, requestWords, short } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Body} Body
 * @typedef {{ at: number, node: string, request: Body, answer?: { at: number, body: Body } }} Request
 */

/**
 * True if a request had been answered at a time, and not by an error.
 * @param {Request} request
 * @param {number} time
 */
export const isServed = ({ answer }, time) => answer !== undefined && answer.at <= time && answer.body.type !== "error";

/**
 * Returns the smallest and the largest sum that a read between two times may give.
 * @param {Request[]} requests
 * @param {number} began
 * @param {number} ended
 */
function possibleSums(requests, began, ended) {
  const adds = requests.filter(({ request }) => "delta" in request);
  return [-1, 1].map((sign) => {
    const counted = adds.filter((add) => isServed(add, began) || (add.at < ended && add.request.delta * sign > 0));
    return counted.reduce((total, { request }) => total + request.delta, 0);
  });
}

/**
 * True if a counter has answered a read with a sum that no order of the adds explains.
 * @param {Request | null} read
 * @param {Request[]} requests
 * @param {number} time
 */
export function isImpossible(read, requests, time) {
  if (read?.request.type !== "read" || !read.answer || read.answer.at > time) return false;

  const { value } = read.answer.body;
  const [least, most] = possibleSums(requests, read.at, read.answer.at);
  return typeof value === "number" && (value < least || value > most);
}

/**
 * Judges the final reads, which follow a time without faults.
 * @param {(Body | null)[]} finals the reply of each node
 * @param {Request[]} requests
 * @param {string} workload
 * @returns {{ isBroken: boolean, text: string }}
 */
export function judge(finals, requests, workload) {
  const silent = finals.findIndex((reply) => reply?.type !== "read_ok");
  if (silent >= 0) return { isBroken: true, text: `n${silent} does not serve a read.` };

  const replies = /** @type {Body[]} */ (finals);
  const values = replies.map((reply) => (reply.text === undefined ? sorted(reply.value ?? reply.values ?? reply.lines) : `“${reply.text}”`));
  const expected = workload.endsWith("counter") ? sumsWords(requests) : survivors(requests, workload);
  const [least, most] = possibleSums(requests, Infinity, Infinity);
  const wrong = replies.findIndex(({ value }, index) => {
    return workload.endsWith("counter") ? !(least <= value && value <= most) : expected !== null && values[index] !== expected;
  });
  if (wrong >= 0) return { isBroken: true, text: `n${wrong} shows ${requestWords(replies[wrong])}, but should show ${expected}.` };

  const other = values.findIndex((value) => value !== values[0]);
  if (other >= 0) return { isBroken: true, text: `n0 shows ${values[0]}, but n${other} shows ${values[other]}.` };
  return { isBroken: false, text: `Every node shows ${values[0]}.` };
}

/** @param {Request[]} requests */
const sumsWords = (requests) => [...new Set(possibleSums(requests, Infinity, Infinity))].map(number).join(" to ");

/**
 * Returns the value of a set, register or cart in words: the changes whose tags no reply lists as removed. Null if the replies
 * name no tags.
 * @param {Request[]} requests
 * @param {string} workload
 */
function survivors(requests, workload) {
  const changes = requests.filter(({ request }) => request.type !== "read").map(({ request, answer }) => ({ request, reply: answer?.body ?? {} }));
  if (!changes.every(({ reply }) => Array.isArray(reply.added) && Array.isArray(reply.removed))) return null;

  const removed = new Set(changes.flatMap(({ reply }) => reply.removed));
  const live = changes.filter(({ reply }) => reply.added.some((/** @type {string} */ tag) => !removed.has(tag))).map(({ request }) => request);
  if (workload === "or-set" || workload === "mv-register") return sorted(live.map(({ element, value }) => element ?? value));
  if (workload !== "cart") return null;

  /** @type {Record<string, number>} */
  const lines = {};
  for (const { product, quantity } of live) lines[product] = (lines[product] ?? 0) + quantity;
  return sorted(lines);
}

/** Returns a value in words, whatever the order of its parts. */
function sorted(/** @type {any} */ value) {
  if (Array.isArray(value)) return short([...new Set(value)].sort());
  return short(typeof value === "object" && value !== null ? Object.fromEntries(Object.entries(value).sort()) : value);
}
