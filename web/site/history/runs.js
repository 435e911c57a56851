// @ts-check
// The history of `seq-kv` after each request of a run: of a live cluster, or of a counterexample.

import { latest } from "../cluster/trace.js";
import { allowedPages, answerFrom, append, emptyHistory, newest } from "./model.js";

/**
 * @typedef {import("./model.js").History} History
 * @typedef {import("../types.d.ts").Line} Line
 *
 * @typedef {object} Step
 * @property {History} history the history after the request
 * @property {string} node the sender of the request. Its bookmark is on the page that answered.
 * @property {boolean} addsPage
 * @property {boolean} isStale
 */

const STORE = "seq-kv";

/**
 * Returns the steps of a counterexample, each with its line.
 * @param {import("../types.d.ts").Story} story
 * @returns {(Step & { line: Line })[]}
 */
export function stepsOfStory({ story, changes = [] }) {
  const nodes = [...new Set([...changes.map(({ by }) => by), ...story.flatMap(({ store }) => store?.node ?? [])])];
  const empty = emptyHistory(nodes.sort((a, b) => a.localeCompare(b, "en", { numeric: true })));
  const { pages } = changes.reduce((history, { by, key, value }) => append(history, by, key, value), empty);

  let history = empty;
  return story.flatMap((line) => {
    if (!line.store) return [];
    const { node, state, newest: last } = line.store;
    const addsPage = last > newest(history) && state === last && pages[last]?.by === node;
    history = { pages: pages.slice(0, last + 1), bookmarks: { ...history.bookmarks, [node]: state } };
    return [{ history, node, addsPage, isStale: state < last, line }];
  });
}

/**
 * Returns the steps of a live cluster, each with the time at which the store handled it.
 *
 * A trace has the answers, but not the pages that they came from. Of several pages that give the same answer, this takes the
 * earliest, so a bookmark moves only when an answer proves it.
 * @param {{ nodes: string[], messages: any[], states: Record<string, any[]> }} trace
 * @returns {(Step & { at: number })[]}
 */
export function stepsOfTrace({ nodes, messages, states }) {
  const replies = messages.filter(({ from }) => from === STORE);
  const requests = messages.filter(({ to, arrived }) => to === STORE && arrived !== null).sort((a, b) => a.arrived - b.arrived);

  let history = emptyHistory(nodes);
  return requests.flatMap(({ from: node, arrived: at, body }) => {
    const index = replies.findIndex(({ to, sent }) => to === node && sent === at);
    if (index < 0) return [];
    const [{ body: reply }] = replies.splice(index, 1);
    const key = typeof body.key === "string" ? body.key : display(body.key);
    const held = (/** @type {number} */ page) => history.pages[page].values.get(key);

    const written = reply.type === "write_ok" ? display(body.value) : reply.type === "cas_ok" ? display(body.to) : undefined;
    const page = allowedPages(history, node).find((page) => explains(held(page), body, reply));
    const hasChanged = written !== undefined && written !== held(newest(history)) && written === display(latest(states[STORE], at)?.state[key]);
    const addsPage = written !== undefined && (page === undefined || hasChanged);
    history = addsPage ? append(history, node, key, written) : answerFrom(history, node, page ?? history.bookmarks[node]);
    return [{ history, node, addsPage, isStale: held(history.bookmarks[node]) !== held(newest(history)), at }];
  });
}

/**
 * Returns true if a page gives this reply, and is not changed by the request.
 * @param {string | undefined} held the value of the request's key on that page
 * @param {Record<string, any>} request
 * @param {Record<string, any>} reply
 */
function explains(held, request, reply) {
  switch (reply.type) {
    case "read_ok": return held === display(reply.value);
    case "write_ok": return held === display(request.value);
    case "cas_ok": return held === display(request.from) && held === display(request.to);
    default: return /not exist/.test(reply.text) ? held === undefined : held !== undefined && held !== display(request.from);
  }
}

/** @param {unknown} value */
const display = (value) => (typeof value === "string" ? `“${value}”` : JSON.stringify(value));
