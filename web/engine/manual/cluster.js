// @ts-check
// Learners' nodes without the simulator. Nothing happens by itself: the caller passes each message, and fires each timer.

import { errorName } from "../../../crates/quipu-lessons/runtimes/js/runtime/member.js";
import { attributing } from "../attribution.js";
import { freeMemory, limited } from "../guard.js";

/**
 * @typedef {import("../../site/types.d.ts").Body} Body
 * @typedef {import("../../site/types.d.ts").Packet} Packet
 * @typedef {import("../attribution.js").Compiled} Compiled
 * @typedef {{ node: string, due: number, number: number }} Timer
 */

/** The largest number of steps of all nodes together. More means that messages or timers multiply. */
const STEPS_MAX = 50_000;

/** The answer that a node gets if a store stays silent. */
export const TIMEOUT = { type: "error", code: 0, text: "no answer in time" };

export class ManualCluster {
  /** The clock of all nodes, in milliseconds. */
  now = 0;
  /**
   * The messages that nodes have sent, until the caller takes them.
   * @type {Packet[]}
   */
  outbox = [];
  /**
   * The timers that are set, the earliest first.
   * @type {Timer[]}
   */
  timers = [];
  /**
   * The reply to each request, by the request's number.
   * @type {Map<number, Body>}
   */
  replies = new Map();
  #program;
  #seeds;
  #members = new Map();
  #disks = new Map();
  #requests = 0;
  #steps = 0;

  /**
   * @param {Compiled} program
   * @param {number[]} seeds the seed of each node's random numbers
   */
  constructor(program, seeds) {
    this.#program = attributing(program);
    this.#seeds = seeds;
    this.nodes = seeds.map((_, index) => `n${index}`);
    freeMemory();
    for (const node of this.nodes) this.start(node);
  }

  /** @param {string} node */
  start(node) {
    const identity = { me: node, nodes: this.nodes, seed: this.#seeds[this.nodes.indexOf(node)] };
    limited(() => this.#members.set(node, this.#program.member(this.#host(node), identity)));
    this.#step(node, (member) => member.start(this.now, structuredClone(this.#disks.get(node) ?? null)));
  }

  /** @param {string} node */
  stop(node) {
    this.#members.delete(node);
    this.timers = this.timers.filter((timer) => timer.node !== node);
  }

  /**
   * Passes a client's request, and returns its number.
   * @param {string} node
   * @param {Body} body
   */
  request(node, body) {
    const number = ++this.#requests;
    this.#step(node, (member) => member.request(this.now, number, structuredClone(body)));
    return number;
  }

  /**
   * Passes the message of a peer, or the answer of a store.
   * @param {Packet} packet
   */
  deliver({ from, to, body: original, question }) {
    const body = structuredClone(original);
    this.#step(to, (member) => {
      if (question === undefined) member.peer(this.now, from, body);
      else if (body.type === "error") member.answer(this.now, question, errorName(body.code), body.text);
      else member.answer(this.now, question, null, body.value);
    });
  }

  /**
   * Fires a timer. The clock advances to its time.
   * @param {Timer} timer
   */
  fire(timer) {
    this.timers = this.timers.filter((other) => other !== timer);
    this.now = Math.max(this.now, timer.due);
    this.#step(timer.node, (member) => member.timer(this.now, timer.number));
  }

  /**
   * Returns a copy of a node's memory, or null if it is stopped.
   * @param {string} node
   * @returns {Body | null}
   */
  state(node) {
    let state = null;
    limited(() => { state = this.#members.get(node)?.state() ?? null; });
    return state;
  }

  /**
   * @param {string} node
   * @param {(member: any) => void} step
   */
  #step(node, step) {
    if (++this.#steps > STEPS_MAX) throw new Error("The nodes send ever more messages. Does each message cause several others?");
    if (this.#members.has(node)) limited(() => step(this.#members.get(node)));
  }

  /**
   * @param {string} from
   * @returns {import("../../../crates/quipu-lessons/runtimes/js/runtime/member.js").Host}
   */
  #host(from) {
    let [questions, timers] = [0, 0];
    return {
      send: (to, body) => this.outbox.push({ from, to, body }),
      reply: (request, body) => this.replies.set(request, body),
      ask: (to, body, /** @type {Packet["origin"]} */ origin = undefined) => {
        this.outbox.push({ from, to, body, question: ++questions, origin });
        return questions;
      },
      timer: (ms) => {
        const due = this.now + ms;
        this.timers.splice(this.timers.findLastIndex((timer) => timer.due <= due) + 1, 0, { node: from, due, number: ++timers });
        return timers;
      },
      persist: (value) => this.#disks.set(from, value),
      log: () => {},
      uncaught: () => {},
    };
  }
}

/**
 * Returns a value as JSON with sorted keys, so that equal values have equal texts.
 * @param {unknown} value
 */
export function canonical(value) {
  const sorted = (/** @type {object} */ object) => Object.fromEntries(Object.entries(object).sort(([a], [b]) => (a < b ? -1 : 1)));
  return JSON.stringify(value, (_, part) => (typeof part === "object" && part !== null && !Array.isArray(part) ? sorted(part) : part));
}
