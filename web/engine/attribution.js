// @ts-check
// Finds the client's request for which a node calls a store, so that a figure can list each request with its calls.
//
// A step of a node belongs to a request if it handles the request, or the answer or timer that such a step has asked for.
// This holds for any language, because it needs only the inputs and the effects of a node.

/**
 * @typedef {import("../site/types.d.ts").Body} Body
 * @typedef {{ number: number, at: number }} Origin a client's request: its number, and the time of its arrival
 * @typedef {{ member: (host: any, identity: object) => any }} Compiled
 */

/** Times are converted between units on their way. Those that differ by less than this many milliseconds are equal. */
const ROUNDING = 1e-7;

/** True if two times in milliseconds are the same. */
export const isSameTime = (/** @type {number} */ one, /** @type {number} */ other) => Math.abs(one - other) < ROUNDING;

/**
 * Returns a program whose nodes pass the `Origin` of each call to the host's `ask`, as its third argument.
 * @param {Compiled} program
 * @returns {Compiled}
 */
export const attributing = (program) => ({ member: (host, identity) => new AttributingMember(program, host, identity) });

/** One node; it has the methods of `Member` in `member.js`. */
class AttributingMember {
  #member;
  /**
   * The origin of the running step.
   * @type {Origin | undefined}
   */
  #origin;
  /**
   * The origin of each open call and timer.
   * @type {Map<string, Origin | undefined>}
   */
  #origins = new Map();

  /**
   * @param {Compiled} program
   * @param {any} host
   * @param {object} identity
   */
  constructor(program, host, identity) {
    const remember = (/** @type {string} */ kind, /** @type {number} */ number) => {
      this.#origins.set(`${kind} ${number}`, this.#origin);
      return number;
    };
    const ask = (/** @type {string} */ store, /** @type {Body} */ body) => remember("call", host.ask(store, body, this.#origin));
    const timer = (/** @type {number} */ ms) => remember("timer", host.timer(ms));
    this.#member = program.member({ ...host, ask, timer }, identity);
  }

  get me() {
    return this.#member.me;
  }

  get now() {
    return this.#member.now;
  }

  state() {
    return this.#member.state();
  }

  /** @type {(now: number, recovered: unknown) => void} */
  start(now, recovered) {
    this.#origin = undefined;
    this.#member.start(now, recovered);
  }

  /** @type {(now: number, number: number, body: Body) => void} */
  request(now, number, body) {
    this.#origin = { number, at: now };
    this.#member.request(now, number, body);
  }

  /** @type {(now: number, from: string, body: Body) => void} */
  peer(now, from, body) {
    this.#origin = undefined;
    this.#member.peer(now, from, body);
  }

  /** @type {(now: number, number: number) => void} */
  timer(now, number) {
    this.#resume(`timer ${number}`);
    this.#member.timer(now, number);
  }

  /** @type {(now: number, question: number, error: string | null, value: unknown) => void} */
  answer(now, question, error, value) {
    this.#resume(`call ${question}`);
    this.#member.answer(now, question, error, value);
  }

  /** @param {string} awaited */
  #resume(awaited) {
    this.#origin = this.#origins.get(awaited);
    this.#origins.delete(awaited);
  }
}

/**
 * Marks the simulator's messages to and from stores: a call and its answer get the same `callId`, and the index of their `request`.
 * @param {any[]} messages in the order of sending. The client of a request has the number of its action.
 * @param {{ node: string, origin?: Origin }[]} asks the calls of the nodes, in the same order
 */
export function attribute(messages, asks) {
  const requests = messages.filter(({ kind, arrived }) => kind === "request" && arrived !== null);
  const unmarked = messages.filter(({ kind }) => kind === "service");
  const take = (/** @type {(message: any) => boolean} */ matches) => {
    const index = unmarked.findIndex(matches);
    return index < 0 ? undefined : unmarked.splice(index, 1)[0];
  };

  for (const [index, { node, origin }] of asks.entries()) {
    const call = take(({ from }) => from === node);
    if (!call) continue;

    const client = origin && requests.find(({ to, arrived }) => to === node && isSameTime(arrived, origin.at))?.from;
    const marks = { callId: String(index), request: client && Number(client.slice(1)) };
    const answer = take(({ from, to, sent }) => from === call.to && to === node && sent === call.arrived);
    for (const message of [call, answer]) if (message) Object.assign(message, marks);
  }
}
