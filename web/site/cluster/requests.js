// @ts-check
// The requests of a node that uses a store, each with what it has read and written so far.

import { h } from "../dom.js";
import { isMissing, offered } from "./calls.js";
import { isImpossible, possibleSums } from "./verdict.js";
import { isObject, letterOf, progressWords, rangeWords, valueWords } from "./words.js";

/**
 * @typedef {import("../types.d.ts").StoreCall} StoreCall
 * @typedef {import("./verdict.js").Request} Request
 * @typedef {{ requests: Record<string, Request[]>, calls: StoreCall[] }} Trace
 * @typedef {{ verb: string, value?: string, isOpen?: boolean, isBad?: boolean }} CallLine
 * @typedef {{ letter: string, title: string, isOpen: boolean, isWrong: boolean, lines: CallLine[] }} Card
 */

/** No more open requests are listed. */
const LISTED_MAX = 6;
/** The number of calls that are listed for a request. */
const CALLS = 3;

/**
 * Returns a node's open requests at a time, and its latest answered ones. `omitted` counts the open ones that do not fit.
 * @param {Trace} trace
 * @param {string} node
 * @param {number} time
 * @param {number} [length] answered requests are listed while the list is no longer than this
 * @returns {{ cards: Card[], omitted: number }}
 */
export function cardsAt({ requests, calls }, node, time, length = 3) {
  const arrived = (requests[node] ?? []).filter(({ at }) => at <= time);
  const open = arrived.filter(({ answer }) => !answer || answer.at > time);
  const answered = arrived.filter((request) => !open.includes(request)).reverse();
  const listed = new Set([...open.slice(0, LISTED_MAX), ...answered.slice(0, Math.max(0, length - open.length))]);
  const hasOneKey = calls.every(({ key }) => key === calls[0].key);
  const all = Object.values(requests).flat();

  const cards = arrived.filter((request) => listed.has(request)).map((request) => {
    const own = calls.filter((call) => call.request === request.index && call.sent <= time);
    const lines = latestCalls(own, time).map((call) => lineOf(call, time, hasOneKey));
    const isWrong = isImpossible(request, all, time);
    if (isWrong) lines.push({ verb: "should be", value: rangeWords(possibleSums(all, request.at, request.answer?.at ?? time)), isBad: true });
    return { letter: letterOf(request.position), title: progressWords(request, time), isOpen: open.includes(request), isWrong, lines };
  });
  return { cards, omitted: Math.max(0, open.length - LISTED_MAX) };
}

/**
 * Returns the last calls of a request. They always include its last answered read.
 * @param {StoreCall[]} calls
 * @param {number} time
 */
function latestCalls(calls, time) {
  const last = calls.slice(-CALLS);
  const read = calls.findLast(({ body, ended = Infinity }) => body.type === "read" && ended <= time);
  return read && !last.includes(read) ? [read, ...last.slice(1)] : last;
}

/**
 * Describes a call as its node knows it at a time.
 * @param {StoreCall} call
 * @param {number} time
 * @param {boolean} hasOneKey
 * @returns {CallLine}
 */
function lineOf({ key, body, answer, ended = Infinity, isLost }, time, hasOneKey) {
  // The fields of a value have names already, and a column is narrow.
  const named = (/** @type {string} */ verb, /** @type {unknown} */ value, colon = ":") => (hasOneKey && isObject(value) ? verb : `${verb} ${key}${colon}`);
  const value = offered(body);
  const [isRead, isSwap] = [body.type === "read", body.type === "cas"];
  const changing = (/** @type {string} */ writes, /** @type {string} */ swaps) =>
    ({ verb: isSwap ? `${named(swaps, value, "")} to` : named(writes, value), value: valueWords(value) });

  if (ended > time) return { ...(isRead ? { verb: `reading ${key}` } : changing("writing", "swapping")), isOpen: true };
  if (isLost || !answer) return { verb: `no answer to its ${isSwap ? "swap" : body.type}`, isBad: true };
  if (isRead && isMissing(answer)) return { verb: `read ${key}:`, value: "nothing" };
  if (answer.type === "error") return { verb: `${isSwap ? "swap" : body.type} refused`, isBad: true };
  return isRead ? { verb: named("read", answer.value), value: valueWords(answer.value) } : changing("wrote", "swapped");
}

/**
 * Draws the result of `cardsAt`.
 * @param {ReturnType<typeof cardsAt>} listed
 */
export function drawCards({ cards, omitted }) {
  const line = (/** @type {CallLine} */ { verb, value, isOpen, isBad }) =>
    h("div", { class: isBad ? "bad" : null }, verb, value !== undefined && [" ", h("b", {}, unbroken(value))], isOpen && "\u00a0…");
  const card = (/** @type {Card} */ { letter, title, isOpen, isWrong, lines }) =>
    h("li", { class: isWrong ? "wrong" : isOpen ? "open" : null }, h("div", { class: "title" }, badge(letter), " ", unbroken(title)), lines.map(line));
  return h("ul", {}, cards.map(card), omitted > 0 && h("li", {}, `${omitted} more are open`));
}

/** Keeps each number on the line of the word before it. */
const unbroken = (/** @type {string} */ text) => text.replace(/ (?=\d)/g, "\u00a0");

/** Draws the letter of a request. */
export const badge = (/** @type {string} */ letter) => h("span", { class: "letter-badge" }, letter);
