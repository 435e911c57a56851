// @ts-check
// Compares a node's memory before and after an input with that input, entry by entry, and says why each result is what it is.
//
// It knows shapes, not programs: a map from nodes to numbers has *slots*, and a map with keys such as `n0-1` has *tags*.
// Anything else is compared as plain fields.

import { isCounts, isObject, isTag, number, same } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Body} Body
 * @typedef {import("../types.d.ts").Step} Step
 *
 * @typedef {object} Entry
 * @property {"slot" | "tag" | "field"} kind
 * @property {string} group the name of the map that contains it, or ""
 * @property {string} name
 *
 * @typedef {Entry & { mine?: any, received?: any, result?: any }} Row
 * @typedef {{ word: string, detail?: string }} Reason
 */

/** Objects below this depth count as one value. */
const DEPTH = 2;

/**
 * Returns a row for each entry that a message offers or could have offered, and for each one that has changed.
 * @param {Step} step
 * @param {string[]} nodes
 * @returns {Row[]}
 */
export function rowsOf({ from, body, before, after }, nodes) {
  const offered = from === null ? {} : aligned(body, { ...before, ...after });
  /** @type {Map<string, Row>} */
  const rows = new Map();
  for (const [side, state] of Object.entries({ result: after, mine: before, received: offered })) {
    for (const [entry, value] of entriesOf(state ?? {}, [], nodes)) {
      const key = `${entry.group} ${entry.name}`;
      rows.set(key, { ...entry, ...rows.get(key), [side]: value });
    }
  }

  const isOffered = (/** @type {Row} */ { group, name }) => Object.hasOwn(offered, group.split(".")[0] || name);
  const isZero = (/** @type {Row} */ { kind, mine, received, result }) => kind === "slot" && !mine && !received && !result;
  const shown = [...rows.values()].filter((row) => (isOffered(row) || isChanged(row)) && !isZero(row));

  const groups = [...new Set([...shown.filter(({ kind }) => kind === "tag"), ...shown].map(({ group }) => group))];
  const byName = (/** @type {Row} */ a, /** @type {Row} */ b) => (a.kind === "field" ? 0 : a.name.localeCompare(b.name, "en", { numeric: true }));
  return groups.flatMap((group) => shown.filter((row) => row.group === group).sort(byName));
}

export const isChanged = (/** @type {Row} */ { mine, result }) => !same(mine, result);

/** True if the result lacks what the message offered. A number that is merely out of date does not count. */
export const isDeclined = (/** @type {Row} */ { received, result }) => {
  return received !== undefined && !same(received, result) && !(typeof received === "number" && received < result);
};

/** True if both sides had the same, and it has stayed so. */
export const isSettled = (/** @type {Row} */ row) => same(row.mine, row.received) && !isChanged(row);

/**
 * Returns the content of a message under the names that the state uses for it.
 * @param {Body} message
 * @param {Body} state
 * @returns {Body}
 */
function aligned({ type: _type, msg_id: _id, in_reply_to: _answered, ...fields }, state) {
  const unmatched = (/** @type {Body} */ one, /** @type {Body} */ other) => Object.keys(one).filter((key) => isObject(one[key]) && !(key in other));
  const [theirs, mine] = [unmatched(fields, state), unmatched(state, fields)];
  if (theirs.length !== 1) return fields;

  const { [theirs[0]]: content, ...rest } = fields;
  if (Object.keys(content).every((key) => key in state)) return { ...rest, ...content };
  return mine.length === 1 ? { ...rest, [mine[0]]: content } : fields;
}

/**
 * @param {Body} object
 * @param {string[]} path
 * @param {string[]} nodes
 * @returns {[Entry, unknown][]}
 */
function entriesOf(object, path, nodes) {
  return Object.entries(object).flatMap(([name, value]) => {
    const kind = isTag(name) ? "tag" : nodes.includes(name) && typeof value === "number" ? "slot" : "field";
    if (kind === "field" && isObject(value) && path.length < DEPTH) return entriesOf(value, [...path, name], nodes);
    return value === null ? [] : [/** @type {[Entry, unknown]} */ ([{ kind, group: path.join("."), name }, value])];
  });
}

/**
 * Returns true if the causal context of a state or message includes a tag, and undefined if it has no such context.
 * @param {Body | null} state
 * @param {string} tag
 * @param {string[]} nodes
 */
export function hasSeen(state, tag, nodes) {
  const [, author, count] = tag.match(/^(n\d+)\D(\d+)$/) ?? [];
  const context = Object.values(state ?? {}).find((value) => isCounts(value, nodes)) ?? (same(state?.seen, {}) ? {} : undefined);
  return author && context ? Number(count) <= (context[author] ?? 0) : undefined;
}

/**
 * Explains a row. Only a program that `usesMax` is said to take the maximum: overwriting can have the same result.
 * @param {Row} row
 * @param {Step} step
 * @param {{ nodes: string[], usesMax: boolean, isRegister?: boolean, wasHeld?: boolean }} facts `wasHeld`: the node had this tag earlier
 * @returns {Reason}
 */
export function reasonOf(row, step, facts) {
  const { kind, mine, received, result } = row;
  if (step.from === null) return { word: mine === undefined ? "new" : result === undefined ? "removed" : "changed" };
  if (kind === "tag") return tagReason(row, step, facts);

  const [a, b] = kind === "slot" ? [mine ?? 0, received ?? 0] : [mine, received];
  if (typeof a === "number" && typeof b === "number") {
    if (facts.usesMax && result === Math.max(a, b)) return { word: `max(${number(a)}, ${number(b)})` };
    if (a !== 0 && b !== 0 && result === a + b) return { word: `${number(a)} + ${number(b)}` };
  }
  if (mine === undefined && result === undefined) return { word: "" };
  if (!isChanged(row)) return { word: same(a, b) ? "same" : received === undefined ? "kept" : "ignored" };
  if (result === undefined) return { word: "removed" };
  return { word: mine === undefined ? "new" : same(result, received) ? "overwritten" : "changed" };
}

/** @type {typeof reasonOf} */
function tagReason(row, { node, from, body, before }, { nodes, isRegister, wasHeld }) {
  const { name, mine, received, result } = row;
  const [knewIt, senderKnewIt] = [hasSeen(before, name, nodes), hasSeen(body, name, nodes)];
  const removed = isRegister ? "replaced" : "removed";

  if (mine === undefined && result === undefined) return { word: "declined", detail: knewIt ? `${node} has ${removed} it` : undefined };
  if (mine === undefined && wasHeld) return { word: "back again", detail: `${node} had ${removed} it` };
  if (mine === undefined) return { word: "new", detail: knewIt === false ? `${node} never saw it` : undefined };
  if (result === undefined) return { word: removed, detail: received !== undefined ? undefined : senderKnewIt ? `${from} has ${removed} it` : `${from} does not have it` };
  if (isChanged(row)) return { word: result?.deleted ? "deleted" : "changed" };
  if (received !== undefined) return { word: "kept", detail: "both have it" };
  return { word: "kept", detail: senderKnewIt === false ? `${from} never saw it` : undefined };
}
