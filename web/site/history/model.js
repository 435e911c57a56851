// @ts-check
// The history of `seq-kv`: its states in order (pages), and the state that each node saw last (its bookmark).
//
// The rules are those of `crates/quipu-sim/src/services/versions.rs`, except that the caller picks the page instead of a
// random number, and that all pages are kept. No function changes its arguments.

/**
 * @typedef {object} Page
 * @property {string | null} by the node that added the page; null for page 0, the empty store
 * @property {string | null} key the key that it wrote
 * @property {Map<string, string>} values the whole store as display text, in the order of the last writes
 *
 * @typedef {{ pages: Page[], bookmarks: Record<string, number> }} History
 */

/**
 * Returns an empty store, with all bookmarks on page 0.
 * @param {string[]} nodes
 * @returns {History}
 */
export function emptyHistory(nodes) {
  return { pages: [{ by: null, key: null, values: new Map() }], bookmarks: Object.fromEntries(nodes.map((node) => [node, 0])) };
}

/** Returns the number of the last page. */
export const newest = (/** @type {History} */ { pages }) => pages.length - 1;

/**
 * Returns the numbers of the pages that may answer a node: from its bookmark to the end.
 * @param {History} history
 * @param {string} node
 */
export function allowedPages({ pages, bookmarks }, node) {
  return [...pages.keys()].slice(bookmarks[node]);
}

/**
 * Answers a request that changes nothing from a page, and moves the node's bookmark there.
 * @param {History} history
 * @param {string} node
 * @param {number} page
 * @returns {History}
 * @throws {RangeError} if the page is not allowed
 */
export function answerFrom(history, node, page) {
  if (!allowedPages(history, node).includes(page)) throw new RangeError(`page ${page} cannot answer ${node}`);
  return { ...history, bookmarks: { ...history.bookmarks, [node]: page } };
}

/**
 * Tries a write on a page. If the value is already there, that page answers. Otherwise the write adds a last page, even if that
 * equals the page before it.
 * @param {History} history
 * @param {string} node
 * @param {string} key
 * @param {string} value
 * @param {number} [page] by default that of the node's bookmark
 */
export function write(history, node, key, value, page = history.bookmarks[node]) {
  const tried = answerFrom(history, node, page);
  return history.pages[page].values.get(key) === value ? tried : append(history, node, key, value);
}

/**
 * Adds a last page with a change, and moves the writer's bookmark there.
 * @param {History} history
 * @param {string} node
 * @param {string} key
 * @param {string} value
 * @returns {History}
 */
export function append({ pages, bookmarks }, node, key, value) {
  const values = new Map(pages[pages.length - 1].values);
  values.delete(key);
  return { pages: [...pages, { by: node, key, values: values.set(key, value) }], bookmarks: { ...bookmarks, [node]: pages.length } };
}
