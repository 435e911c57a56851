// Node's timers in virtual time: the global functions, `node:timers`, `node:timers/promises` and
// `AbortSignal.timeout`.
"use strict";

const nodeTimers = require("node:timers");
const promises = require("node:timers/promises");
const { promisify } = require("node:util");
const { MILLISECOND } = require("./link.cjs");

const DELAY_MILLISECONDS_MAX = 2 ** 31 - 1;

/** @typedef {import("./link.cjs").Link} Link */
/** @typedef {{ signal?: AbortSignal, ref?: boolean }} Options */

/** The handle that `setTimeout`, `setInterval` and `setImmediate` return. */
class Timeout {
  deadline = 0;
  cleared = false;
  #timers;
  #hasRef = true;

  /**
   * @param {Timers} timers
   * @param {number} id
   * @param {() => void} callback
   * @param {number} delay In nanoseconds.
   * @param {boolean} repeats
   */
  constructor(timers, id, callback, delay, repeats) {
    this.#timers = timers;
    this.id = id;
    this.callback = callback;
    this.delay = delay;
    this.repeats = repeats;
  }

  ref() {
    this.#hasRef = true;
    return this;
  }

  unref() {
    this.#hasRef = false;
    return this;
  }

  hasRef() {
    return this.#hasRef;
  }

  refresh() {
    if (!this.cleared) this.#timers.schedule(this);
    return this;
  }

  close() {
    this.cleared = true;
    this.#timers.unschedule(this);
    return this;
  }

  [Symbol.dispose]() {
    this.close();
  }

  [Symbol.toPrimitive]() {
    return this.id;
  }
}

/** The pending timers of the program. */
class Timers {
  #link;
  #lastId = 0;
  /**
   * Sorted by deadline. Timers with equal deadlines are in the order of their scheduling.
   *
   * @type {Timeout[]}
   */
  #queue = [];

  /** @param {Link} link */
  constructor(link) {
    this.#link = link;
  }

  /** Forgets the timers of the previous node. */
  reset() {
    this.#queue = [];
    this.#lastId = 0;
  }

  nextDeadline() {
    return this.#queue[0]?.deadline ?? Infinity;
  }

  /** Returns true if a timer keeps the process from exiting. */
  keepAlive() {
    return this.#queue.some((timer) => timer.hasRef());
  }

  fireNext() {
    const timer = this.#queue.shift();
    if (timer?.repeats) this.schedule(timer);
    timer?.callback();
  }

  /** @param {Timeout} timer */
  schedule(timer) {
    this.unschedule(timer);
    timer.deadline = this.#link.now + timer.delay;
    this.#queue.splice(this.#countUntil(timer.deadline), 0, timer);
  }

  /** @param {Timeout} timer */
  unschedule(timer) {
    const index = this.#queue.indexOf(timer, this.#countUntil(timer.deadline - 1));
    if (index >= 0) this.#queue.splice(index, 1);
  }

  /**
   * Counts the timers that are due at `time`, by binary search.
   *
   * @param {number} time
   */
  #countUntil(time) {
    let [low, high] = [0, this.#queue.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#queue[middle].deadline <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** @param {Function} callback @param {unknown[]} values @param {number} delay @param {boolean} repeats */
  #start(callback, values, delay, repeats) {
    if (typeof callback !== "function") throw new TypeError('The "callback" argument must be of type function');
    /** @type {Timeout} */
    const timer = new Timeout(this, ++this.#lastId, () => callback.apply(timer, values), delay, repeats);
    return timer.refresh();
  }

  /** @param {unknown} handle A timer or its id. */
  #clear(handle) {
    if (handle instanceof Timeout) handle.close();
    else if (handle) this.#queue.find((timer) => timer.id === Number(handle))?.close();
  }

  /** Replaces Node's timer functions. */
  install() {
    /** @type {Record<string, (callback: Function, ...rest: any[]) => Timeout>} */
    const set = {
      setTimeout: (callback, delay, ...values) => this.#start(callback, values, nanoseconds(delay), false),
      setInterval: (callback, delay, ...values) => this.#start(callback, values, nanoseconds(delay), true),
      setImmediate: (callback, ...values) => this.#start(callback, values, this.#link.pollDelay(), false),
    };
    const clear = (/** @type {unknown} */ handle) => this.#clear(handle);
    for (const target of [globalThis, nodeTimers]) {
      Object.assign(target, set, { clearTimeout: clear, clearInterval: clear, clearImmediate: clear });
    }

    /** @type {(delay?: number, value?: unknown, options?: Options) => Promise<unknown>} */
    const sleep = (delay, value, options) => promiseOf((done) => set.setTimeout(done, delay, value), options);
    /** @type {(value?: unknown, options?: Options) => Promise<unknown>} */
    const immediate = (value, options) => promiseOf((done) => set.setImmediate(done, value), options);
    Object.assign(set.setTimeout, { [promisify.custom]: sleep });
    Object.assign(set.setImmediate, { [promisify.custom]: immediate });
    Object.assign(promises, {
      setTimeout: sleep,
      setImmediate: immediate,
      /** @param {number} delay @param {unknown} value @param {Options} [options] */
      async *setInterval(delay, value, options) {
        for (;;) yield await sleep(delay, value, options);
      },
    });
    Object.assign(promises.scheduler, {
      wait: (/** @type {number} */ delay, /** @type {Options} */ options) => sleep(delay, undefined, options),
      yield: () => immediate(),
    });

    AbortSignal.timeout = (delay) => {
      const controller = new AbortController();
      const reason = new DOMException("The operation was aborted due to timeout", "TimeoutError");
      set.setTimeout(() => controller.abort(reason), delay).unref();
      return controller.signal;
    };
  }
}

/**
 * Converts a delay in milliseconds. As in Node, a delay out of range is one millisecond.
 *
 * @param {unknown} delay
 */
function nanoseconds(delay) {
  const milliseconds = Math.trunc(Number(delay));
  return (milliseconds >= 1 && milliseconds <= DELAY_MILLISECONDS_MAX ? milliseconds : 1) * MILLISECOND;
}

/**
 * Returns a promise that a timer resolves and an abort signal rejects.
 *
 * @param {(done: (value: unknown) => void) => Timeout} start
 * @param {Options} [options]
 */
function promiseOf(start, { signal, ref = true } = {}) {
  return new Promise((resolve, reject) => {
    const timer = start((value) => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    });
    function abort() {
      timer.close();
      const error = new Error("The operation was aborted", { cause: signal?.reason });
      reject(Object.assign(error, { name: "AbortError", code: "ABORT_ERR" }));
    }
    if (!ref) timer.unref();
    if (signal?.aborted) abort();
    else signal?.addEventListener("abort", abort, { once: true });
  });
}

module.exports = { Timers };
