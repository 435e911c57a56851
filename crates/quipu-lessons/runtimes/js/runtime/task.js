// @ts-check
// Promises with a job queue of their own, which each step of the simulator runs until it is empty.
//
// Learners' programs get `Task` under the name `Promise`. Its callbacks run in the order that the language
// specifies. The browser's own queue would run them only after the whole simulation.

const [PENDING, FULFILLED, REJECTED] = [0, 1, 2];

/** @typedef {(isFulfilled: boolean, value: any) => void} Waiter */

/** The number of jobs in one step after which a chain of promises counts as endless. */
const JOBS_MAX = 3_000_000;

/** @type {(() => void)[]} */
let jobs = [];

/**
 * Tasks that were rejected in this step before anything waited for them.
 * @type {Task[]}
 */
let unhandled = [];

let onFirstJob = () => {};

/** @type {number | null} */
let lastLine = null;

/**
 * Notes the line of an `await`, and returns its operand.
 * @param {number} line
 * @param {any} value
 */
export function awaited(line, value) {
  lastLine = line;
  return value;
}

/**
 * Registers a callback for the moment at which the queue stops being empty. Outside the browser, native
 * promises add jobs between steps.
 * @param {() => void} callback
 */
export function whenJobsWait(callback) {
  onFirstJob = callback;
}

/** Runs jobs until there are none left. */
export function runJobs() {
  for (let count = 0; jobs.length > 0;) {
    const batch = jobs;
    jobs = [];
    count += batch.length;
    if (count > JOBS_MAX) throw new Error("A chain of promises never ends. Wait with `await cx.sleep(ms)`.");
    for (const job of batch) job();
  }
}

/** Drops the jobs and errors of a step that has failed. */
export function dropJobs() {
  [jobs, unhandled] = [[], []];
}

/** @param {() => void} job */
function enqueue(job) {
  if (jobs.push(job) === 1) onFirstJob();
}

export class Task {
  #state = PENDING;
  /** @type {any} */
  #value = undefined;
  /** @type {Waiter[] | undefined} */
  #waiters = undefined;
  #handled = false;

  /** @param {(resolve: (value: any) => void, reject: (error: any) => void) => void} [executor] */
  constructor(executor) {
    if (executor) this.#execute(executor);
  }

  /** @param {(resolve: (value: any) => void, reject: (error: any) => void) => void} executor */
  #execute(executor) {
    let isDecided = false;
    const once = (/** @type {(value: any) => void} */ decide) => (/** @type {any} */ value) => {
      if (isDecided) return;
      isDecided = true;
      decide(value);
    };
    const reject = once((error) => this.reject(error));
    try {
      executor(once((value) => this.resolve(value)), reject);
    } catch (error) {
      reject(error);
    }
  }

  /** @param {any} value A result, or an object with a method `then` that delivers it. */
  resolve(value) {
    if (value === this) this.reject(new TypeError("A promise cannot wait for itself."));
    else if (typeof value?.then !== "function") this.#settle(FULFILLED, value);
    else enqueue(() => this.#execute((resolve, reject) => value.then(resolve, reject)));
  }

  /** @param {any} error */
  reject(error) {
    this.#settle(REJECTED, error);
  }

  /**
   * @param {number} state
   * @param {any} value
   */
  #settle(state, value) {
    if (this.#state !== PENDING) return;
    this.#state = state;
    this.#value = value;
    if (state === REJECTED && !this.#handled) unhandled.push(this);
    for (const waiter of this.#waiters ?? []) this.settled(waiter);
    this.#waiters = undefined;
  }

  /**
   * Calls `waiter` in a job of its own, once the task has settled.
   * @param {Waiter} waiter
   */
  settled(waiter) {
    this.#handled = true;
    if (this.#state === PENDING) (this.#waiters ??= []).push(waiter);
    else enqueue(() => waiter(this.#state === FULFILLED, this.#value));
  }

  /** Refuses to be a number or a text, as in `cx.read("x") + 1`. */
  [Symbol.toPrimitive]() {
    throw new TypeError("This is a Promise, not its value; is an `await` missing?");
  }

  /**
   * @param {((value: any) => any) | null} [onValue]
   * @param {((error: any) => any) | null} [onError]
   */
  then(onValue, onError) {
    const next = new Task();
    this.settled((isFulfilled, value) => {
      const handler = isFulfilled ? onValue : onError;
      if (typeof handler !== "function") return isFulfilled ? next.resolve(value) : next.reject(value);
      try {
        next.resolve(handler(value));
      } catch (error) {
        next.reject(error);
      }
    });
    return next;
  }

  /** @param {(error: any) => any} onError */
  catch(onError) {
    return this.then(undefined, onError);
  }

  /** @param {() => any} [handler] */
  finally(handler) {
    if (typeof handler !== "function") return this.then();
    const rethrow = (/** @type {any} */ error) => Task.resolve(handler()).then(() => {
      throw error;
    });
    return this.then((value) => Task.resolve(handler()).then(() => value), rethrow);
  }

  /**
   * Runs a generator whose `yield` means `await`, and returns the task of its result.
   * @param {Generator<any, any, any>} generator
   */
  static run(generator) {
    const task = new Task();
    /** @type {number | null} */
    let line = null;
    /** @type {Waiter} */
    const advance = (isFulfilled, value) => {
      let step;
      try {
        step = isFulfilled ? generator.next(value) : generator.throw(value);
      } catch (error) {
        // An error without a stack, which came out of the `await`.
        if (error === value && value?.line === null) value.line = line;
        return task.reject(error);
      }
      if (step.done) return task.resolve(step.value);
      line = lastLine;
      Task.resolve(step.value).settled(advance);
    };
    advance(true, undefined);
    return task;
  }

  /** Takes the errors of rejected tasks that nobody has waited for. */
  static takeUnhandled() {
    if (unhandled.length === 0) return unhandled;
    const errors = unhandled.filter((task) => !task.#handled).map((task) => task.#value);
    unhandled = [];
    return errors;
  }

  /** @param {any} [value] */
  static resolve(value) {
    if (value instanceof Task) return value;
    const task = new Task();
    task.resolve(value);
    return task;
  }

  /** @param {any} error */
  static reject(error) {
    return new Task((_, reject) => reject(error));
  }

  /** @type {(action: Function, ...args: any[]) => Task} */
  static try(action, ...args) {
    return new Task((resolve) => resolve(action(...args)));
  }

  static withResolvers() {
    let resolvers = {};
    const promise = new Task((resolve, reject) => { resolvers = { resolve, reject }; });
    return { promise, ...resolvers };
  }

  /** @param {Iterable<any>} items */
  static all(items) {
    return new Task((resolve, reject) => gather(items, resolve, (item, keep) => item.then(keep, reject)));
  }

  /** @param {Iterable<any>} items */
  static allSettled(items) {
    return new Task((resolve) => gather(items, resolve, (item, keep) => item.then(
      (value) => keep({ status: "fulfilled", value }),
      (reason) => keep({ status: "rejected", reason }))));
  }

  /** @param {Iterable<any>} items */
  static race(items) {
    return new Task((resolve, reject) => {
      for (const item of items) Task.resolve(item).then(resolve, reject);
    });
  }

  /** @param {Iterable<any>} items */
  static any(items) {
    return new Task((resolve, reject) => {
      const fail = (/** @type {any[]} */ errors) => reject(new AggregateError(errors, "All promises were rejected"));
      gather(items, fail, (item, keep) => item.then(resolve, keep));
    });
  }
}

/**
 * Calls `finish` with one result for each item, once `watch` has passed all of them to `keep`.
 * @param {Iterable<any>} items
 * @param {(results: any[]) => void} finish
 * @param {(item: Task, keep: (result: any) => void) => void} watch
 */
function gather(items, finish, watch) {
  const results = [...items];
  let missing = results.length;
  if (missing === 0) finish(results);
  results.forEach((item, index) => watch(Task.resolve(item), (result) => {
    results[index] = result;
    if (--missing === 0) finish(results);
  }));
}
