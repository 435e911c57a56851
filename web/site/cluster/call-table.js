// @ts-check
// A call to a store as a table: the value that the request relies on, and the store's value before and after it.

import { h } from "../dom.js";
import { isMissing, offered } from "./calls.js";
import { absent, drawTable, tile } from "./merge.js";
import { dyeOf, same, valueWords } from "./words.js";

/**
 * @typedef {import("../types.d.ts").StoreCall} StoreCall
 * @typedef {{ title: string, where: string, value: any, isLost?: boolean, isResult?: boolean }} Column
 * @typedef {{ columns: Column[], word: string, detail?: string, isBad?: boolean }} Comparison
 */

/**
 * Compares a call with the newest value of its key. Returns null until the store has served it.
 * @param {StoreCall} call
 * @param {(call: StoreCall) => string} nameOf returns the letter of a call's request, or else its node
 * @returns {Comparison | null}
 */
export function compare(call, nameOf) {
  const { store, body, answer, before, after, basis, lastWrite } = call;
  if (!answer || (answer.type === "error" && body.type !== "cas" && !isMissing(answer))) return null;

  const [name, where] = [nameOf(call), `at ${store}`];
  if (body.type === "read") {
    const columns = [{ title: "held", where: `by ${store}`, value: before }, { title: "read", where: `by ${name}`, value: answer.value }];
    return same(before, answer.value) ? { columns, word: "was current" } : { columns, word: "stale", detail: "from an old state", isBad: true };
  }

  /** @type {Column[]} */
  const change = [{ title: "before", where, value: before }, { title: "after", where, value: after, isResult: true }];
  if (body.type === "cas") return { columns: [{ title: "expected", where: `by ${name}`, value: body.from }, ...change], ...swapReason(call) };

  const read = basis?.body.type === "read" ? [{ title: "read", where: `by ${name}`, value: basis.answer?.value }] : [];
  const known = basis && (basis.body.type === "read" ? basis.answer?.value : basis.after);
  if (!same(after, offered(body))) return { columns: [...read, ...change], word: "no effect", detail: "ordered before a newer write" };
  if (basis && lastWrite && lastWrite.request !== call.request && !same(known, before)) {
    const columns = [...read, { ...change[0], isLost: true }, change[1]];
    return { columns, word: "overwritten", detail: `${name} never saw ${nameOf(lastWrite)}'s write`, isBad: true };
  }
  return { columns: [...read, ...change], word: before === undefined ? "new" : same(before, after) ? "same" : "changed" };
}

/** @param {StoreCall} call */
function swapReason({ body, answer, before }) {
  const matches = before === undefined ? body.create_if_not_exists === true : same(before, body.from);
  if (answer?.type === "cas_ok") return matches ? { word: "swapped" } : { word: "accepted", detail: "by an old state", isBad: true };
  if (matches) return { word: "refused", detail: "by an old state" };
  return { word: "refused", detail: before === undefined ? "no value yet" : `it is not ${typeof body.from === "object" ? "as expected" : valueWords(body.from)}` };
}

/**
 * Draws the table of a call, or returns null.
 * @param {StoreCall} call
 * @param {(call: StoreCall) => string} nameOf
 */
export function drawCall(call, nameOf) {
  const comparison = compare(call, nameOf);
  if (!comparison) return null;

  const { columns, word, detail, isBad } = comparison;
  const cell = (/** @type {Column} */ { value, isLost, isResult }) =>
    h("td", { class: isResult ? "merged" : null }, value === undefined ? absent("nothing") : tile(value, { isRemoved: isLost === true }));
  const isChanged = columns.some(({ isLost }) => isLost) || !same(call.before, call.after);
  const row = h("tr", { class: [isChanged && "changed", isBad && "wrong"].filter(Boolean).join(" "), style: dyeOf(call.node) },
    h("th", { scope: "row" }, call.key), columns.map(cell),
    h("td", { class: "why" }, h("b", {}, word), detail && [" ", h("span", {}, detail)]));
  return drawTable(`The key ${call.key} at ${call.store}`, columns.map(({ title, where }) => [title, where]), [row]);
}
