// @ts-check
// Scripted runs that show how a learner's node works. They look at its messages, replies and store calls, never at
// its source, so they work for any language and style.
//
// Each add has a delta of `UNIT` times its own power of two. Any sum of deltas, wherever it appears in a message,
// therefore identifies the adds that it contains.

/**
 * A request to a store, with its outcome.
 * @typedef {object} Call
 * @property {string} node
 * @property {string} service
 * @property {number} at The time of the request in milliseconds.
 * @property {{ type: "read" | "write" | "cas", key: any, value?: any, from?: any, to?: any }} body
 * @property {string | null} [error] Null after success. Missing if there was no answer.
 */

/**
 * @typedef {object} Scene
 * @property {any[]} actions Requests and faults, as in the `cluster` of a task.
 * @property {number} until
 * @property {number} [latency]
 * @property {number} [seed]
 * @property {(body: any) => any[]} [deliver] Returns the messages that a node receives instead of `body`.
 * @property {import("./laws.js").MergeWatcher} [onMerge]
 */

/** @typedef {{ from: string, to: string, sent: number, arrived: number | null, body: any }} Message */

/**
 * @typedef {object} Recording
 * @property {Message[]} messages The messages between nodes.
 * @property {Message[]} requests The messages from clients to nodes.
 * @property {Call[]} calls
 * @property {(action: any) => { at: number, body: any } | undefined} replyTo
 */

/**
 * Runs a program on a scripted cluster, and throws the first error of a node as a `SceneError`.
 * @typedef {(program: any, setup: object) => { messages: any[], replies: any[] }} Simulate
 */

/** An error of a node in a scripted run. */
export class SceneError extends Error {}

/** A prime, so that ids and timestamps are rarely its multiples. */
const UNIT = 100_003;

/** The largest number of adds in a scene. Their sum still fits into 32 bits. */
const ADDS_MAX = 12;

/** The default latency in milliseconds. It divides no usual tick, so that arrivals rarely coincide with ticks. */
const LATENCY = 7;

/** The delta that identifies the add with this index. */
export const amount = (/** @type {number} */ index) => UNIT * 2 ** index;

/**
 * Returns the sums of deltas that occur anywhere in a value, without their signs.
 * @param {any} value
 */
export function amountsIn(value) {
  const numbers = (JSON.stringify(value)?.match(/\d+(\.\d+)?/g) ?? []).map(Number);
  return numbers.filter((number) => number > 0 && number < amount(ADDS_MAX) && number % UNIT === 0);
}

/**
 * True if a sum of deltas contains all adds of another one.
 * @param {number} sum
 * @param {number} part
 */
export const contains = (sum, part) => ((sum / UNIT) & (part / UNIT)) === part / UNIT;

/** @typedef {{ at: number, node: string, request: Record<string, any> }} Request A client's request. */

/** @type {(at: number, node: string, delta: number) => Request} */
export const add = (at, node, delta) => ({ at, node, request: { type: "add", delta } });

/** @type {(at: number, node: string) => Request} */
export const read = (at, node) => ({ at, node, request: { type: "read" } });

/**
 * Returns the result of an experiment, or `fallback` if a node throws an error in it.
 * @template T
 * @param {() => T} experiment
 * @param {T} fallback
 */
export function unlessNodeFails(experiment, fallback) {
  try {
    return experiment();
  } catch (error) {
    if (error instanceof SceneError) return fallback;
    throw error;
  }
}

/** A compiled program on the cluster of a task. */
export class Stage {
  #simulate;
  #hasStores;
  /** @type {Map<Function, any>} */
  #results = new Map();

  /**
   * @param {any} program
   * @param {Record<string, any>} options The options of the task's test.
   * @param {Simulate} simulate
   */
  constructor(program, { workload, nodeCount, nemesis = [] }, simulate) {
    this.program = program;
    this.#simulate = simulate;
    this.#hasStores = !nemesis.includes("no-store");
    /** @type {string} */
    this.workload = workload;
    this.nodes = Array.from({ length: nodeCount }, (_, index) => `n${index}`);
  }

  /**
   * Returns the result of an experiment, which runs only the first time.
   * @template T
   * @param {(stage: Stage) => T} experiment
   * @returns {T}
   */
  once(experiment) {
    if (!this.#results.has(experiment)) this.#results.set(experiment, experiment(this));
    return this.#results.get(experiment);
  }

  /**
   * Returns the actions that cut or heal all links between nodes.
   * @param {"cut" | "heal"} action
   * @param {number} at
   */
  links(action, at) {
    return this.nodes.flatMap((one, index) => this.nodes.slice(0, index).map((other) => ({ at, [action]: [one, other] })));
  }

  /** Returns the actions that cut all nodes off the stores. */
  withoutStores() {
    return this.nodes.map((node) => ({ at: 0, cut: [node, "lin-kv"] }));
  }

  /**
   * @param {Scene} scene
   * @returns {Recording}
   */
  play({ actions, until, latency = LATENCY, seed = 1, ...hooks }) {
    /** @type {Call[]} */
    const calls = [];
    const all = this.#hasStores ? actions : [...actions, ...this.withoutStores()];
    const setup = { nodeCount: this.nodes.length, seed, latency, until, actions: all };
    const { messages, replies } = this.#simulate(recorded(this.program, calls, hooks), setup);
    return {
      messages: messages.filter(({ kind }) => kind === "peer"),
      requests: messages.filter(({ kind }) => kind === "request"),
      calls,
      replyTo: (action) => replies.find(({ request }) => all[request] === action),
    };
  }
}

/**
 * Returns a program that appends its store calls to `calls`, and applies the hooks of a scene.
 * @param {any} program
 * @param {Call[]} calls
 * @param {Pick<Scene, "deliver" | "onMerge">} hooks
 */
function recorded(program, calls, { deliver = (body) => [body], onMerge }) {
  /** @type {(host: any, identity: { me: string }) => any} */
  const member = (host, identity) => {
    /** @type {Map<number, Call>} */
    const open = new Map();
    /** @type {(service: string, body: Call["body"]) => number} */
    const ask = (service, body) => {
      const [call, question] = [{ node: identity.me, service, at: inner.now, body }, host.ask(service, body)];
      calls.push(call);
      open.set(question, call);
      return question;
    };
    const inner = program.member({ ...host, ask, onMerge }, identity);
    const [answer, peer] = [inner.answer.bind(inner), inner.peer.bind(inner)];
    /** @type {(now: number, question: number, error: string | null, value: any) => void} */
    inner.answer = (now, question, error, value) => {
      Object.assign(open.get(question) ?? {}, { error });
      answer(now, question, error, value);
    };
    /** @type {(now: number, from: string, body: any) => void} */
    inner.peer = (now, from, body) => deliver(body).forEach((message) => peer(now, from, message));
    return inner;
  };
  return { member };
}
