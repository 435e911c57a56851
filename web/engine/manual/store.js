// @ts-check
// A sequentially consistent key-value store whose caller decides whether an answer is stale.
//
// The store keeps the order of its operations. A current one goes to the end, and a stale one directly after its node's last
// operation. `seq-kv` in `crates/quipu-sim` has the same rules.

import { canonical } from "./cluster.js";

/**
 * @typedef {import("../../site/types.d.ts").Body} Body
 * @typedef {{ node: string, request: Body, answer: Body, state: Body }} Operation `state` is the store after it
 */

const MISSING = { type: "error", code: 20, text: "key does not exist" };

export class Store {
  /** @type {Operation[]} */
  #order = [];
  #isAdversary;

  /** @param {boolean} isAdversary whether a change may go into the past, too. Maelstrom's store puts each change last. */
  constructor(isAdversary) {
    this.#isAdversary = isAdversary;
  }

  /** The newest state. Each change replaces the object. */
  get state() {
    return this.#order.at(-1)?.state ?? {};
  }

  /**
   * Returns true if an older state may answer a request.
   * @param {string} node
   * @param {Body} request
   */
  canBeStale(node, request) {
    return this.#inPast(node, request) !== null;
  }

  /**
   * Carries out a request, and returns its answer.
   * @param {string} node
   * @param {Body} request
   * @param {boolean} prefersStale
   */
  serve(node, request, prefersStale) {
    const past = prefersStale ? this.#inPast(node, request) : null;
    if (past) {
      this.#order = past.order;
      return past.answer;
    }

    const outcome = apply(this.state, request);
    this.#order.push({ node, request, ...outcome });
    return outcome.answer;
  }

  /**
   * Returns the order with a request directly after its node's last operation, and its answer there. Returns null if the node is
   * up to date, or if the request may not go there, for example because it would contradict an answer that has been given.
   * @param {string} node
   * @param {Body} request
   */
  #inPast(node, request) {
    const position = this.#order.findLastIndex((operation) => operation.node === node) + 1;
    const old = this.#order[position - 1]?.state ?? {};
    if (canonical(old) === canonical(this.state)) return null;

    const { state, answer } = apply(old, request);
    if (!this.#isAdversary && canonical(state) !== canonical(old)) return null;

    const order = [...this.#order.slice(0, position), { node, request, state, answer }];
    for (const later of this.#order.slice(position)) {
      const outcome = apply(order[order.length - 1].state, later.request);
      if (canonical(outcome.answer) !== canonical(later.answer)) return null;
      order.push({ ...later, ...outcome });
    }
    return { order, answer };
  }
}

/**
 * @param {Body} state
 * @param {Body} request
 * @returns {{ state: Body, answer: Body }}
 */
function apply(state, { type, key: given, value, from, to, create_if_not_exists: creates }) {
  const key = typeof given === "string" ? given : canonical(given);
  const exists = Object.hasOwn(state, key);
  if (type === "write") return { state: { ...state, [key]: value }, answer: { type: "write_ok" } };
  if (!exists && !creates) return { state, answer: MISSING };
  if (type === "read") return { state, answer: { type: "read_ok", value: state[key] } };
  if (exists && canonical(state[key]) !== canonical(from)) return { state, answer: refusal(state[key], from) };
  return { state: { ...state, [key]: to }, answer: { type: "cas_ok" } };
}

/**
 * Returns Maelstrom's answer to a swap that finds another value.
 * @param {unknown} found
 * @param {unknown} expected
 * @returns {Body}
 */
function refusal(found, expected) {
  return { type: "error", code: 22, text: `current value ${clojure(found)} is not ${clojure(expected)}` };
}

/**
 * Returns a value as Clojure prints it, like `crates/quipu-sim/src/services/refusal.rs`.
 * @param {unknown} value
 * @returns {string}
 */
function clojure(value) {
  if (value === null || value === undefined) return "nil";
  if (Array.isArray(value)) return `[${value.map(clojure).join(" ")}]`;
  if (typeof value === "object") {
    const fields = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1));
    return `{${fields.map(([name, field]) => `${clojure(name)} ${clojure(field)}`).join(", ")}}`;
  }

  const hasExponent = typeof value === "number" && !Number.isInteger(value) && (Math.abs(value) < 1e-3 || Math.abs(value) >= 1e7);
  return hasExponent ? value.toExponential().replace(/^(-?\d)e/, "$1.0e").replace(/e\+?/, "E") : JSON.stringify(value);
}
