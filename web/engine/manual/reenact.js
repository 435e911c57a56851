// @ts-check
// Feeds the inputs of a failing run to fresh nodes, to see their memory. The grader itself sees only messages.

import { ManualCluster, TIMEOUT, canonical } from "./cluster.js";

/**
 * @typedef {import("../../site/types.d.ts").Body} Body
 * @typedef {import("../../site/types.d.ts").Input} Input
 * @typedef {import("../../site/types.d.ts").Memory} Memory
 */

/** The milliseconds after which a call to a store times out. */
const ANSWER_WITHIN = 1000;

/**
 * Returns the memory of the nodes during the run. Returns null if they answer a client differently than they did there, because
 * their memory then explains nothing.
 * @param {import("./cluster.js").Compiled} program
 * @param {{ inputs: Input[], seeds: number[] }} run
 * @returns {Memory | null}
 */
export function reenact(program, { inputs, seeds }) {
  const cluster = new ManualCluster(program, seeds);
  const calls = new StoreCalls(cluster);
  /** @type {Memory} */
  const memory = { states: cluster.nodes.map((node) => ({ node, at: 0, state: cluster.state(node) })), steps: [], calls: calls.all };
  /** @type {Map<string, number>} */
  const requests = new Map();

  for (const { at, kind, from, to: node, body: text } of inputs) {
    calls.advanceTo(at);
    const whole = JSON.parse(text ?? "{}");
    const { msg_id: id, in_reply_to: answered, ...body } = whole;
    const request = requests.get(`${node} ${answered}`);
    if (request !== undefined && !agree(body, cluster.replies.get(request))) return null;
    if (!cluster.nodes.includes(node) || body.type === "init") continue;

    const before = cluster.state(node);
    const [isPeer, isClient] = [cluster.nodes.includes(from), /^c\d+$/.test(from)];
    if (kind === "crash") cluster.stop(node);
    else if (kind === "restart") calls.restart(node);
    else if (text === null) return null;
    else if (isPeer) cluster.deliver({ from, to: node, body: whole });
    else if (isClient) requests.set(`${from} ${id}`, cluster.request(node, body));
    else calls.answer(node, answered, body);

    const after = cluster.state(node);
    memory.states.push({ node, at, state: after });
    if (kind === "message" && (isPeer || isClient)) memory.steps.push({ at, node, from: isPeer ? from : null, body, before, after });
  }
  return memory;
}

/**
 * Compares two replies. The grader's copy lacks unknown fields, and may have its lists in another order.
 * @param {Body} recorded
 * @param {Body | undefined} repeated
 */
function agree(recorded, repeated) {
  if (recorded.type !== repeated?.type || !repeated) return false;

  const text = (/** @type {unknown} */ value) => canonical(Array.isArray(value) ? value.map(canonical).sort() : value);
  return recorded.type === "error" || Object.keys(recorded).every((key) => !(key in repeated) || text(recorded[key]) === text(repeated[key]));
}

/** The open calls to stores. Their timeouts, like timers, are not among the inputs. */
class StoreCalls {
  /**
   * All calls so far, open or not.
   * @type {NonNullable<Memory["calls"]>}
   */
  all = [];
  /** @type {(import("../../site/types.d.ts").Packet & { due: number })[]} */
  #open = [];
  #cluster;

  /** @param {ManualCluster} cluster */
  constructor(cluster) {
    this.#cluster = cluster;
  }

  /**
   * Fires the timers and the timeouts up to a time, in order.
   * @param {number} time
   */
  advanceTo(time) {
    const cluster = this.#cluster;
    for (;;) {
      const asked = cluster.outbox.splice(0).filter(({ question }) => question !== undefined);
      this.all.push(...asked.map(({ from, question, origin }) => ({ node: from, question, sent: cluster.now, requested: origin?.at })));
      this.#open.push(...asked.map((packet) => ({ ...packet, due: cluster.now + ANSWER_WITHIN })));

      const [[timer], [call]] = [cluster.timers, this.#open];
      const due = Math.min(timer?.due ?? Infinity, call?.due ?? Infinity);
      cluster.now = Math.min(due, time);
      if (due > time) return;
      if (due === timer?.due) cluster.fire(timer);
      else this.answer(call.from, call.question, TIMEOUT);
    }
  }

  /**
   * Ends a call, unless it has timed out.
   * @param {string} node
   * @param {number | undefined} question
   * @param {Body} body
   */
  answer(node, question, body) {
    const call = this.#open.find((call) => call.from === node && call.question === question);
    this.#open = this.#open.filter((other) => other !== call);
    if (call) this.#cluster.deliver({ from: call.to, to: node, question, body });
  }

  /**
   * Starts a node again, without the calls of its earlier life.
   * @param {string} node
   */
  restart(node) {
    this.#open = this.#open.filter(({ from }) => from !== node);
    this.#cluster.start(node);
  }
}
