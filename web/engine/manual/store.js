// @ts-check
// A key-value store whose caller decides whether an answer is stale. It has the rules of `seq-kv` in `crates/quipu-sim`.

import { canonical } from "./cluster.js";

/** @typedef {import("../../site/types.d.ts").Body} Body */

const MISSING = { type: "error", code: 20, text: "key does not exist" };

export class Store {
  /**
   * The newest state. Each change replaces the object.
   * @type {Body}
   */
  state = {};
  /**
   * The state that each node saw last.
   * @type {Map<string, Body>}
   */
  #seen = new Map();

  /**
   * Returns true if an older state may answer a request: the node is behind, and the request changes nothing there.
   * @param {string} node
   * @param {Body} request
   */
  canBeStale(node, request) {
    const old = this.#seen.get(node) ?? {};
    return canonical(old) !== canonical(this.state) && canonical(apply(old, request).state) === canonical(old);
  }

  /**
   * Carries out a request, and returns its answer.
   * @param {string} node
   * @param {Body} request
   * @param {boolean} prefersStale
   */
  serve(node, request, prefersStale) {
    if (prefersStale && this.canBeStale(node, request)) return apply(this.#seen.get(node) ?? {}, request).answer;

    const { state, answer } = apply(this.state, request);
    this.state = state;
    this.#seen.set(node, state);
    return answer;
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
