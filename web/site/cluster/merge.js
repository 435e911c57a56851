// @ts-check
// A merge as a table: the node's own entries, the received ones and the result side by side, each with its reason.

import { h } from "../dom.js";
import { hasSeen, isChanged, isSettled, reasonOf, rowsOf } from "./difference.js";
import { dyeOf, valueWords } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Step} Step
 * @typedef {import("./difference.js").Row} Row
 */

/** A longer table leaves out the entries that both sides already had. */
export const ROWS = 4;
/** No table is longer. */
const ROWS_MAX = 12;

/**
 * Draws what a message or a request did to a node's memory. Returns null if there is nothing to compare.
 * @param {Step} step
 * @param {{ nodes: string[], usesMax: boolean, states: Record<string, any[]> }} trace
 * @param {string} workload
 */
export function drawMerge(step, { nodes, usesMax, states }, workload) {
  const all = rowsOf(step, nodes);
  if (all.length === 0) return null;

  const telling = all.filter((row) => !isSettled(row));
  const rows = all.length > ROWS && telling.length > 0 ? telling.slice(0, ROWS_MAX) : all.slice(0, ROWS);
  const omitted = all.length - rows.length;
  const hasGroups = Object.values(step.after ?? {}).filter((value) => typeof value === "object").length > 1;
  const { node, from, before, body, after } = step;
  const isRegister = workload === "mv-register";

  const line = (/** @type {Row} */ row) => {
    const wasHeld = states[node]?.some(({ at, state }) => at < step.at && state?.[row.group]?.[row.name] !== undefined);
    const { word, detail } = reasonOf(row, step, { nodes, usesMax, isRegister, wasHeld });
    return h("tr", { class: isChanged(row) ? "changed" : null, style: dyeOf(row.name) },
      h("th", { scope: "row" }, row.kind !== "tag" && hasGroups && row.group && h("span", {}, `${row.group} `), row.name),
      h("td", {}, cell(row, row.mine, hasSeen(before, row.name, nodes))),
      from && h("td", {}, cell(row, row.received, hasSeen(body, row.name, nodes))),
      h("td", { class: "merged" }, cell(row, row.result, row.mine !== undefined || hasSeen(after, row.name, nodes))),
      h("td", { class: "why" }, h("b", {}, word), detail && [" ", h("span", {}, detail)]));
  };

  const siblings = isRegister ? all.filter(({ kind, result }) => kind === "tag" && result !== undefined).length : 0;
  const titles = from ? [["mine", `at ${node}`], ["received", `from ${from}`], ["result", siblings > 1 ? `${siblings} siblings` : `at ${node}`]]
    : [["before", `at ${node}`], ["after", `at ${node}`]];
  const caption = omitted > 0 && `${omitted} more ${omitted === 1 ? "entry" : "entries"}${telling.length > ROWS_MAX ? "" : ", the same on both sides"}`;
  return drawTable(from ? `The merge at ${node}` : `The change at ${node}`, titles, rows.map(line), caption);
}

/**
 * Draws the frame of a table whose rows have a name, a value for each title, and a reason.
 * @param {string} label
 * @param {string[][]} titles each with its second line
 * @param {HTMLElement[]} rows
 * @param {string | false} [caption]
 */
export function drawTable(label, titles, rows, caption = false) {
  const words = rows.flatMap((row) => row.querySelector("th")?.textContent?.split(" ") ?? []);
  return h("table", { "aria-label": label, style: `--longest-word: ${Math.min(Math.max(0, ...words.map(({ length }) => length)), 10)}` },
    caption && h("caption", {}, caption),
    h("thead", {}, h("tr", {},
      h("th", { scope: "col" }, h("span", { class: "unseen" }, "entry")),
      titles.map(([title, where]) => h("th", { scope: "col" }, h("b", {}, title), ` ${where}`)),
      h("th", { scope: "col", class: "why" }, h("span", { class: "unseen" }, "reason")))),
    h("tbody", {}, rows));
}

/** Draws the lack of a value. */
export const absent = (text = "–") => h("span", { class: "absent", role: "img", "aria-label": "none" }, text);

/**
 * Draws one side of a row. An entry that this side has had, and no longer has, is struck out.
 * @param {Row} row
 * @param {any} value
 * @param {boolean | undefined} isKnown
 */
function cell({ kind, mine, received, result }, value, isKnown) {
  if (value !== undefined) return tile(value);
  if (isKnown) return tile(mine ?? received ?? result, { isRemoved: true });
  return kind === "slot" ? tile(0) : absent();
}

/**
 * Draws a value, with its tag below it if one is given.
 * @param {any} value
 * @param {{ tag?: string, isRemoved?: boolean }} [options]
 */
export function tile(value, { tag, isRemoved = value?.deleted === true } = {}) {
  const text = valueWords(value);
  return h("span", { class: `tile${isRemoved ? " removed" : ""}${text.length > 7 ? " long" : ""}`, style: tag && dyeOf(tag) },
    h("b", {}, text), isRemoved && h("span", { class: "unseen" }, " (removed)"), tag && h("small", {}, tag));
}
