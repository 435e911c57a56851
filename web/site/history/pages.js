// @ts-check
// The picture of a history: a row of pages, and below it a line for each node with its bookmark.

import { h } from "../dom.js";
import { newest } from "./model.js";

/** @typedef {import("./model.js").History} History */

/** A longer history shows only the pages near its bookmarks and its end. */
export const PAGES_MAX = 12;
/** The number of keys on a page. Those written last are shown. */
const KEYS_MAX = 6;
/** The number of characters shown of a key or value. Its tooltip has the rest. */
const LENGTH_MAX = 18;

export const LEGEND = "Each page is a state of the store. A node's line covers the pages that may answer it: from its bookmark to the end.";

/** Returns the style that gives an element the colour of a node. */
export const dye = (/** @type {string} */ node) => `--dye: var(--dye-${Number(node.replace(/\D/g, "")) % 6})`;

/**
 * Draws a history.
 * @param {History} history
 * @param {object} [options]
 * @param {string} [options.node] the node whose request is shown. The page with its bookmark is highlighted.
 * @param {boolean} [options.isStale] marks that page as a stale answer
 * @param {(page: number) => void} [options.choose] turns the pages that may answer `node` into buttons
 */
export function drawPages(history, { node, isStale, choose } = {}) {
  const bookmark = node === undefined ? -1 : history.bookmarks[node];
  const item = (/** @type {[number, number]} */ [from, to]) => {
    if (from < to) return h("li", {}, h("div", { class: "leaf omitted" }, `pages ${from} to ${to}`), lines(history, from));

    const content = contentOf(history, from);
    const isChoice = choose && from >= bookmark;
    const look = choose ? "passed" : from !== bookmark ? "" : isStale ? "answering stale" : "answering";
    return h("li", { style: node && dye(node) },
      isChoice ? h("button", { type: "button", class: "leaf", onclick: () => choose(from) }, content) : h("div", { class: `leaf ${look}` }, content),
      lines(history, from));
  };
  return h("ol", { class: "pages", "aria-label": "Pages of seq-kv" }, ranges(history).map(item));
}

/**
 * Says where a request's answer came from, and what became of the bookmark.
 * @param {import("./runs.js").Step} step
 */
export function stepWords({ history, node, addsPage }) {
  const [page, last] = [history.bookmarks[node], newest(history)];
  if (addsPage) return `${node}'s change adds page ${page}, and its bookmark moves there.`;
  return page < last ? `${node} is answered from page ${page}, although the newest is page ${last}.` : `${node} is answered from page ${page}, the newest.`;
}

/**
 * Returns the first and last page of each item in the row. An item with several pages is a gap.
 * @param {History} history
 */
function ranges(history) {
  const marks = [...Object.values(history.bookmarks), newest(history)];
  const isShown = (/** @type {number} */ page) => history.pages.length <= PAGES_MAX || marks.some((mark) => Math.abs(mark - page) <= 1);
  /** @type {[number, number][]} */
  const found = [];
  for (const page of history.pages.keys()) {
    if (page > 0 && !isShown(page) && !isShown(page - 1)) found[found.length - 1][1] = page;
    else found.push([page, page]);
  }
  return found;
}

/**
 * @param {History} history
 * @param {number} page
 */
function contentOf({ pages }, page) {
  const { by, key: written, values } = pages[page];
  const order = [...new Set(pages.map(({ key }) => key))];
  const shown = [...values].slice(-KEYS_MAX).sort(([a], [b]) => order.indexOf(a) - order.indexOf(b));
  const entry = (/** @type {[string, string]} */ [key, value]) => {
    return h("span", { class: key === written ? "entry written" : "entry", title: `${key} = ${value}` }, h("span", {}, cut(key)), " ", h("b", {}, cut(value)), " ");
  };
  return [
    h("span", { class: "folio" }, h("b", {}, `page ${page}`), " ", by && h("span", { style: dye(by) }, h("span", { class: "unseen" }, "by "), by), " "),
    shown.map(entry),
    values.size === 0 && h("span", { class: "rest" }, "empty"),
    values.size > KEYS_MAX && h("span", { class: "rest" }, `and ${values.size - KEYS_MAX} more`),
  ];
}

const cut = (/** @type {string} */ text) => ([...text].length > LENGTH_MAX ? `${[...text].slice(0, LENGTH_MAX - 1).join("")}…` : text);

/**
 * Draws the part of each node's line that is below a page.
 * @param {History} history
 * @param {number} page
 */
function lines({ bookmarks }, page) {
  return Object.entries(bookmarks).map(([node, bookmark]) => {
    return h("div", { class: page < bookmark ? "reach" : page === bookmark ? "reach from" : "reach open", style: dye(node) },
      page === bookmark && h("b", { class: "bookmark" }, h("span", { class: "unseen" }, "bookmark of "), node));
  });
}
