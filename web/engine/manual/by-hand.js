// @ts-check
// The reader as the network: plays a list of moves, between which every message waits.
//
// Each call starts from fresh nodes. So undoing a move is dropping it from the list, and another program can play the same moves.

import { problemOf } from "../runtime.js";
import { ManualCluster, TIMEOUT } from "./cluster.js";
import { Store } from "./store.js";

/**
 * @typedef {import("../../site/types.d.ts").Body} Body
 * @typedef {import("../../site/types.d.ts").Move} Move
 * @typedef {import("../../site/types.d.ts").Packet} Packet
 * @typedef {import("../../site/types.d.ts").Waiting} Waiting
 * @typedef {import("../../site/types.d.ts").HandTrace} HandTrace
 * @typedef {import("../../site/types.d.ts").HandScene} HandScene
 */

/** A reliable network runs for this many milliseconds before the final reads, or until this many timers have fired. */
const QUIET_TIME = 30_000, QUIET_TIMERS = 2000;

const READ = { type: "read" };

/**
 * Plays the moves. The time of each entry in the result is the number of its move, from 1.
 * @param {import("./cluster.js").Compiled} program
 * @param {HandScene} scene
 * @param {Move[]} moves
 * @returns {HandTrace}
 */
export function byHand(program, scene, moves) {
  const watched = new Game(program, scene, true).play(moves);
  return (watched.isDisturbed ? new Game(program, scene, false).play(moves) : watched).trace;
}

class Game {
  /** @type {HandTrace} */
  trace = { actions: [], replies: [], messages: [], states: [], steps: [], readings: [], log: [], waiting: [], timers: [], problem: null };
  /** True if a hidden read has sent a message or set a timer. */
  isDisturbed = false;
  #cluster;
  #scene;
  #watches;
  #at = 0;
  /** @type {Map<string, Store>} */
  #stores = new Map();
  /**
   * The number of messages so far on each link.
   * @type {Map<string, number>}
   */
  #sent = new Map();
  /**
   * The index among the actions of each unanswered request, by its number.
   * @type {Map<number, number>}
   */
  #open = new Map();
  /**
   * The index among the actions of every request, by its number.
   * @type {Map<number, number>}
   */
  #indices = new Map();

  /**
   * @param {import("./cluster.js").Compiled} program
   * @param {HandScene} scene
   * @param {boolean} watches whether to read each node after each move, to show its value
   */
  constructor(program, scene, watches) {
    this.#cluster = new ManualCluster(program, Array.from({ length: scene.nodeCount }, (_, index) => index + 1));
    this.#scene = scene;
    this.#watches = watches;
  }

  /** @param {Move[]} moves */
  play(moves) {
    try {
      this.#record();
      for (const move of moves) {
        if (this.isDisturbed) break;
        this.#at += 1;
        this.#cluster.now += 1;
        this.trace.log.push({ at: this.#at, move, ...this.#make(move) });
        this.#record();
      }
    } catch (error) {
      this.trace.problem = problemOf(error, null);
    }
    return this;
  }

  /**
   * Makes a move, and returns the details for its entry in the log.
   * @param {Move} move
   */
  #make(move) {
    const [cluster, { actions, waiting }] = [this.#cluster, this.trace];
    if (move.kind === "settle") return this.#settle();
    if (move.kind === "restart") {
      cluster.stop(move.node);
      cluster.start(move.node);
      return {};
    }
    if (move.kind === "request") {
      const { node, request } = move;
      actions.push({ at: this.#at, node, request });
      this.#watch({ from: null, to: node, body: request }, () => {
        const number = cluster.request(node, request);
        for (const requests of [this.#open, this.#indices]) requests.set(number, actions.length - 1);
      });
      return {};
    }
    if (move.kind === "timer") {
      const timer = cluster.timers.find(({ node }) => node === move.node);
      if (timer) cluster.fire(timer);
      return { isSkipped: !timer };
    }

    const message = waiting.find(({ id }) => id === move.id);
    if (!message) return { isSkipped: true };
    if (move.kind !== "repeat") waiting.splice(waiting.indexOf(message), 1);
    this.trace.messages.push({ ...message, arrived: move.kind === "drop" ? null : this.#at, end: this.#at });

    if (move.kind === "drop") this.#drop(message);
    else if (message.kind === "peer") this.#watch(message, () => cluster.deliver(message));
    else this.#deliver(message, move.kind === "stale");
    return { message: { ...message } };
  }

  /**
   * @param {Packet} packet
   * @param {boolean} prefersStale
   */
  #deliver(packet, prefersStale) {
    const { from, to, body, question, origin } = packet;
    if (this.#cluster.nodes.includes(to)) return this.#cluster.deliver(packet);

    const store = this.#stores.get(to) ?? new Store(this.#scene.seqKv === "adversary");
    this.#stores.set(to, store);
    this.#cluster.outbox.push({ from: to, to: from, question, origin, body: store.serve(from, body, prefersStale) });
  }

  /**
   * A node whose call to a store is lost, in either direction, gets its timeout at once.
   * @param {Packet} packet
   */
  #drop({ from, to, question }) {
    const [node, store] = this.#cluster.nodes.includes(from) ? [from, to] : [to, from];
    if (question !== undefined) this.#cluster.deliver({ from: store, to: node, question, body: TIMEOUT });
  }

  /**
   * Runs a reliable network until the nodes have had time to agree, and returns each node's reply to a read. A topic's deadline
   * shortens that time, unless a message has been lost.
   */
  #settle() {
    const cluster = this.#cluster;
    const deadline = this.trace.messages.some(({ arrived }) => arrived === null) ? undefined : this.#scene.game?.deadline;
    cluster.outbox.push(...this.trace.waiting.splice(0));
    this.#runUntil(() => false, deadline);

    const reads = cluster.nodes.map((node) => cluster.request(node, READ));
    this.#runUntil(() => reads.every((read) => cluster.replies.has(read)));
    return { deadline, finals: reads.map((read) => cluster.replies.get(read) ?? null) };
  }

  /**
   * @param {() => boolean} isDone
   * @param {number} limit in milliseconds
   */
  #runUntil(isDone, limit = QUIET_TIME) {
    const cluster = this.#cluster;
    const end = cluster.now + limit;
    for (let fired = 0; ; fired += 1) {
      for (let packet; (packet = cluster.outbox.shift());) {
        // The figure lists the calls of each request. A message that has waited keeps the time of its sending.
        const message = { ...this.#describe(packet), ...packet };
        if (message.request !== undefined) this.trace.messages.push({ ...message, arrived: this.#at, end: this.#at });
        this.#deliver(packet, false);
      }
      const [timer] = cluster.timers;
      if (isDone() || !timer || timer.due > end || fired === QUIET_TIMERS) return;
      cluster.fire(timer);
    }
  }

  /**
   * Records a node's memory before and after an input.
   * @param {{ from: string | null, to: string, body: Body }} input
   * @param {() => void} pass
   */
  #watch({ from, to: node, body }, pass) {
    const before = this.#cluster.state(node);
    pass();
    this.trace.steps.push({ at: this.#at, node, from, body, before, after: this.#cluster.state(node) });
  }

  /** Adds the effects of the last move to the trace. */
  #record() {
    const [cluster, trace, at] = [this.#cluster, this.trace, this.#at];
    for (const packet of cluster.outbox.splice(0)) trace.waiting.push(this.#hold(packet));
    for (const message of trace.waiting.filter(({ to }) => to === "seq-kv")) {
      message.canBeStale = this.#stores.get(message.to)?.canBeStale(message.from, message.body);
    }

    for (const [number, request] of this.#open) {
      const body = cluster.replies.get(number);
      if (!body) continue;
      trace.replies.push({ request, at, body });
      this.#open.delete(number);
    }

    trace.timers = [...new Set(cluster.timers.map(({ node }) => node))];
    for (const node of cluster.nodes) trace.states.push({ node, at, state: cluster.state(node) });
    for (const [node, { state }] of this.#stores) trace.states.push({ node, at, state });
    if (this.#watches) this.#read();
  }

  /**
   * Names a message by its link and its position there, which mean the same in another program.
   * @param {Packet} packet
   * @returns {Waiting}
   */
  #hold(packet) {
    const link = `${packet.from} ${packet.to}`;
    this.#sent.set(link, (this.#sent.get(link) ?? 0) + 1);
    const number = [...this.#sent.values()].reduce((a, b) => a + b);
    return { ...this.#describe(packet), id: `${link} ${this.#sent.get(link)}`, number };
  }

  /**
   * Returns a new message with its time and kind. A call to a store and its answer get the same `callId`.
   * @param {Packet} packet
   * @returns {import("../../site/types.d.ts").Sent}
   */
  #describe(packet) {
    const { from, to, question, origin } = packet;
    if (question === undefined) return { ...packet, sent: this.#at, kind: "peer" };

    const node = this.#cluster.nodes.includes(from) ? from : to;
    return { ...packet, sent: this.#at, kind: "service", callId: `${node} ${question}`, request: origin && this.#indices.get(origin.number) };
  }

  #read() {
    const cluster = this.#cluster;
    const timers = cluster.timers.length;
    for (const node of cluster.nodes) {
      const body = cluster.replies.get(cluster.request(node, READ));
      if (body) this.trace.readings.push({ node, at: this.#at, body });
    }
    this.isDisturbed = cluster.outbox.length > 0 || cluster.timers.length !== timers;
  }
}
