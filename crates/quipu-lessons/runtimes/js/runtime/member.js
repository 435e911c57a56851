// One node: passes events to the learner's function, and offers it a context.
//
// The same code runs in the browser's simulator and, with `stdio.js`, as a program.

import { copy, line, snapshot } from "./plain.js";
import { generator } from "./random.js";
import { Task, dropJobs, runJobs } from "./task.js";

/**
 * The effects of a node. Times are in milliseconds.
 * @typedef {object} Host
 * @property {(to: string, message: object) => void} send
 * @property {(request: number, body: object) => void} reply throws if the body has the wrong form
 * @property {(service: string, body: object) => number} ask returns the number that the answer carries
 * @property {(ms: number) => number} timer returns the number that the event carries
 * @property {(value: any) => void} persist
 * @property {(text: string) => void} log
 * @property {((error: ServiceError) => void)=} uncaught is told of a store's error that the program did not catch
 */

/** Rounds of all loops in one step, after which a loop takes too long. */
const ROUNDS_MAX = 1_000_000;

/**
 * The error of a key-value service, or of a call to another node. `code` tells the caller what to do.
 *
 * These errors are a normal part of a run. They are not made by `Error`, because a stack is expensive.
 */
export class ServiceError {
  name = "ServiceError";
  /** The line of the `await` that received it. */
  line = null;

  /** `call` is the name of the call that failed: "read", "write", "cas" or "rpc". */
  constructor(code, text, call) {
    this.code = code;
    this.message = text;
    this.call = call;
  }
}
Object.setPrototypeOf(ServiceError.prototype, Error.prototype);

/** Steps of a node that was waiting. */
const resolve = (task, value) => task.resolve(value);
const reject = (task, error) => task.reject(error);

/** The reply to a request that a service's error ended. Its code leaves open whether the request was carried out. */
const crashed = (error) => ({ type: "error", code: 13, text: `not caught: ${error.message}` });

const MISSING = "key-does-not-exist";

/** The symbol under which a request's event holds its number. */
const REQUEST = Symbol("request");

/** The symbol under which the event of another node's `rpc` holds its `msg_id`. */
const CALL = Symbol("call");

const ERROR_NAMES = { 0: "timeout", 20: MISSING, 21: "key-already-exists", 22: "precondition-failed" };

/**
 * Returns the `code` of a `ServiceError` for one of Maelstrom's error codes.
 * @param {number} code
 */
export const errorName = (code) => ERROR_NAMES[code] ?? "unavailable";

/** One node, from its start to its crash. */
export class Member {
  now = 0;
  rounds = ROUNDS_MAX;
  #host;
  #node;
  #waiting = new Map();
  #timers = new Map();
  #calls = new Map();
  #lastCall;

  /**
   * @param {{ node: (member: Member) => Function }} program
   * @param {Host} host
   * @param {{ me: string, nodes: string[], seed: number }} identity
   */
  constructor(program, host, identity) {
    this.#host = host;
    /** A number in [0, 1). */
    this.random = generator(identity.seed);
    this.me = identity.me;
    this.cx = new Context(this, host, identity);
    this.program = program;
  }

  start(now, recovered) {
    this.#step(now, (event, cx) => {
      this.#node = this.program.node(this);
      return this.#node(event, cx);
    }, { type: "start", recovered }, this.cx);
  }

  request(now, number, body) {
    body[REQUEST] = number;
    this.#step(now, this.#node, body, this.cx, number);
  }

  peer(now, from, message) {
    if (message.in_reply_to !== undefined) return this.#step(now, () => this.#returned(message));
    if (message.msg_id !== undefined) {
      message[CALL] = message.msg_id;
      delete message.msg_id;
    }
    message.from = from;
    this.#step(now, this.#node, message, this.cx);
  }

  timer(now, number) {
    const wake = this.#timers.get(number);
    this.#timers.delete(number);
    if (wake instanceof Task) this.#step(now, resolve, wake);
    else this.#step(now, this.#node, { type: "timer", name: wake }, this.cx);
  }

  /** The answer to a question: `error` is null or a code, and `value` the value or the error's text. */
  answer(now, question, error, value) {
    const task = this.#waiting.get(question);
    this.#waiting.delete(question);
    if (error === null) this.#step(now, resolve, task, value);
    else if (error === MISSING && task.byDefault !== undefined) this.#step(now, resolve, task, task.byDefault);
    else this.#step(now, reject, task, new ServiceError(error, value, task.call));
  }

  /** `byDefault` is the answer if the key does not exist. Without it, that is an error. */
  ask(service, body, byDefault) {
    const task = new Task();
    task.byDefault = byDefault;
    task.call = body.type;
    this.#waiting.set(this.#host.ask(service, body), task);
    return task;
  }

  /**
   * Sends a message to another node, and waits for its reply.
   * @param {string} to
   * @param {object} message
   * @param {number} timeout in milliseconds
   */
  rpc(to, message, timeout) {
    // The first number is random, so that a reply to a call from before a crash matches no new call.
    this.#lastCall ??= Math.floor(this.random() * 2 ** 30);
    const [number, task] = [++this.#lastCall, new Task()];
    this.cx.send(to, { ...message, msg_id: number });
    this.#calls.set(number, task);
    this.cx.sleep(timeout).then(() => this.#returned({ type: "error", code: 0, text: "no answer in time", in_reply_to: number }));
    return task;
  }

  /** Ends a call. A late or repeated reply is dropped. */
  #returned({ in_reply_to, ...body }) {
    const task = this.#calls.get(in_reply_to);
    this.#calls.delete(in_reply_to);
    if (body.type === "error") task?.reject(new ServiceError(errorName(body.code), body.text, "rpc"));
    else task?.resolve(body);
  }

  wake(ms, wake) {
    if (!(ms >= 0)) throw new TypeError(`A time in milliseconds must be a number, but it is ${ms}.`);
    // At least 1 ms, so that time passes in every loop.
    this.#timers.set(this.#host.timer(Math.max(1, ms)), wake);
  }

  /** Runs the jobs of promises that were settled between steps. */
  resume(now) {
    this.#step(now, () => {});
  }

  /**
   * Handles the error of a native promise that nothing waits for.
   * @param {number} now
   * @param {unknown} error
   */
  rejected(now, error) {
    this.#step(now, () => this.#failed(error));
  }

  log(items) {
    this.#host.log(line(items));
  }

  state() {
    return snapshot(this.cx.state);
  }

  /** Runs one step: a function with two arguments, and then the jobs of promises. Errors that nobody catches end it: see `#failed`. */
  #step(now, step, first, second, request) {
    this.now = now;
    this.cx.now = now;
    this.rounds = ROUNDS_MAX;
    try {
      this.#call(step, first, second, request);
      runJobs();
      for (const error of Task.takeUnhandled()) this.#failed(error);
    } catch (error) {
      dropJobs();
      throw error;
    }
  }

  #call(step, first, second, request) {
    try {
      const result = step(first, second);
      if (result instanceof Task) result.settled((good, error) => good || this.#failed(error, request));
      else result?.then?.(undefined, (error) => this.#failed(error, request));
    } catch (error) {
      this.#failed(error, request);
    }
  }

  /** A service's error is part of a run and ends one handler. Every other error is a mistake in the source. */
  #failed(error, request) {
    if (!(error instanceof ServiceError)) throw error;
    this.log([`not caught: ${error.message}`]);
    this.#host.uncaught?.(error);
    if (request !== undefined && this.cx.isOpen(request)) this.#host.reply(request, crashed(error));
  }
}

/** The second argument of a learner's node. */
class Context {
  /** Names such an object in errors. */
  static title = "the node's `cx`";
  now = 0;
  /** The node's memory. It is lost when the node crashes. */
  state = {};
  #member;
  #host;
  #nodes;
  #answered = new Set();
  #stores = {};

  constructor(member, host, { me, nodes }) {
    this.#member = member;
    this.#host = host;
    this.me = me;
    this.#nodes = nodes;
    this.nodes = [...nodes];
    this.peers = nodes.filter((node) => node !== me);
    bindMethods(this);
  }

  /** Sends an event `{ type: "timer", name }` to this node after some milliseconds. */
  after(ms, name) {
    this.#member.wake(ms, name);
  }

  /** Waits for some milliseconds. */
  sleep(ms) {
    const task = new Task();
    this.#member.wake(ms, task);
    return task;
  }

  /** Sends a message to another node. It may be lost, late or, rarely, doubled. */
  send(to, message) {
    if (!this.#nodes.includes(to)) throw new Error(`There is no node ${JSON.stringify(to)}.`);
    if (typeof message?.type !== "string") throw new TypeError("A message needs a `type`, for example `{ type: \"merge\" }`.");
    this.#host.send(to, copy(message, "message"));
  }

  /**
   * Sends a message to another node, and returns the body with which that node calls `reply`. Throws a `ServiceError`
   * if the body is an error, or if none arrives within `timeout` milliseconds.
   * @param {string} to
   * @param {object} message
   */
  rpc(to, message, { timeout = 1000 } = {}) {
    return this.#member.rpc(to, message, timeout);
  }

  /** Answers a client's request, or sends a message back to the node that an event came from. */
  reply(event, body) {
    if (body === undefined) throw new TypeError("`cx.reply` takes the event and the answer, as in `cx.reply(event, { type: \"add_ok\" })`.");
    const request = event[REQUEST];
    if (request === undefined) return this.send(event.from, event[CALL] === undefined ? body : { ...body, in_reply_to: event[CALL] });
    if (!this.isOpen(request)) throw new Error(`The request \`${event.type}\` was already answered.`);
    this.#host.reply(request, copy(body, "reply"));
    this.#answered.add(request);
  }

  isOpen(request) {
    return !this.#answered.has(request);
  }

  /** Writes a value to this node's disk. After a crash, `start` has the last one in `event.recovered`. */
  persist(value) {
    this.#host.persist(copy(value, "value"));
  }

  /** A number in [0, 1). */
  random() {
    return this.#member.random();
  }

  /** A key-value service: "seq-kv", "lin-kv" or "lww-kv". */
  kv(service) {
    return (this.#stores[service] ??= new Store(this.#member, service));
  }

  read(key, byDefault) {
    return this.kv("seq-kv").read(key, byDefault);
  }

  write(key, value) {
    return this.kv("seq-kv").write(key, value);
  }

  cas(key, from, to, options) {
    return this.kv("seq-kv").cas(key, from, to, options);
  }
}

/** A key-value service, as a node sees it. */
class Store {
  static title = "a store";
  #member;
  #service;

  constructor(member, service) {
    this.#member = member;
    this.#service = service;
    bindMethods(this);
  }

  read(key, byDefault) {
    return this.#member.ask(this.#service, { type: "read", key: copy(key, "key") }, byDefault);
  }

  write(key, value) {
    return this.#member.ask(this.#service, { type: "write", key: copy(key, "key"), value: copy(value, "value") });
  }

  cas(key, from, to, { create = false } = {}) {
    const body = { type: "cas", key: copy(key, "key"), from: copy(from, "from"), to: copy(to, "to"), create_if_not_exists: create };
    return this.#member.ask(this.#service, body);
  }
}

/** Lets programs detach the methods of an object, as in `const { send, reply } = cx`. */
function bindMethods(object) {
  const prototype = Object.getPrototypeOf(object);
  for (const name of Object.getOwnPropertyNames(prototype).filter((name) => name !== "constructor")) {
    Object.defineProperty(object, name, { value: prototype[name].bind(object) });
  }
}

/** The classes of the objects that nodes receive. */
export const CLASSES = [Context, Store, ServiceError];
