// @ts-check
// The runtime of rewritten async functions, async generators and `for await` loops: see `rewrite.js`.
//
// In all generators here, `yield` means `await`.

import { Task } from "../../crates/quipu-lessons/runtimes/js/runtime/task.js";

/** @typedef {(...args: any[]) => Generator<any, any, any>} Body The generator that replaces a function. */
/** @typedef {"next" | "throw" | "return"} Method */

/**
 * Calls an async function.
 * @param {Body} body
 * @param {any} self
 * @param {any} args
 */
export function asyncCall(body, self, args) {
  try {
    return Task.run(body.apply(self, args));
  } catch (error) {
    // An error in the parameters, such as destructuring `undefined`.
    return Task.reject(error);
  }
}

/**
 * Returns an object whose properties are read and written by two functions.
 * @param {(key: PropertyKey) => any} get
 * @param {(key: PropertyKey, value: any) => void} set
 */
export function forwarding(get, set) {
  return new Proxy({}, { get: (_, key) => get(key), set: (_, key, value) => (set(key, value), true) });
}

/** A value that an async generator passes to its consumer. */
class Yielded {
  /** @param {any} value */
  constructor(value) {
    this.value = value;
  }
}

/** @param {any} value */
export const yielded = (value) => new Yielded(value);

/**
 * Calls an async generator function. Requests to the resulting iterator are served one after the other.
 * @param {Body} body
 * @param {any} self
 * @param {any} args
 */
export function asyncGenerator(body, self, args) {
  const frame = { generator: body.apply(self, args), delegate: null };
  /** @type {Task | null} */
  let last = null;
  const request = (/** @type {Method} */ method) => (/** @type {any} */ value) => {
    const serve = () => Task.run(resume(frame, method, value));
    const task = last ? last.then(serve, serve) : serve();
    last = task;
    task.settled(() => { if (last === task) last = null; });
    // A task of the caller's own, so that an error that nobody handles is reported.
    return task.then();
  };
  const iterator = {
    next: request("next"), throw: request("throw"), return: request("return"),
    [Symbol.asyncIterator]: () => iterator,
  };
  return iterator;
}

/**
 * Runs an async generator up to its next yielded value or its end. The generator yields a `Cursor` for `yield*`,
 * which then receives all requests until it ends.
 * @param {{ generator: Generator<any, any, any>, delegate: Cursor | null }} frame
 * @param {Method} method
 * @param {any} value
 * @returns {Generator<any, { value: any, done: boolean }, any>}
 */
function* resume(frame, method, value) {
  for (;;) {
    const { generator, delegate } = frame;
    const step = delegate ? null : generator[method](value);
    if (step?.done) return { value: yield step.value, done: true };
    if (step?.value instanceof Yielded) return { value: step.value.value, done: false };
    try {
      if (step?.value instanceof Cursor) [frame.delegate, method, value] = [step.value, "next", undefined];
      else if (!delegate) [method, value] = ["next", yield step?.value];
      else if (method === "return") frame.delegate = (yield* delegate.close(), null);
      else if (yield* delegate.advance(method, value)) return { value: delegate.value, done: false };
      else [frame.delegate, method, value] = [null, "next", delegate.value];
    } catch (error) {
      [frame.delegate, method, value] = [null, "throw", error];
    }
  }
}

/** The position of a `for await` loop or a `yield*` in an async or ordinary iterable. */
class Cursor {
  /** @type {any} */
  value;
  #iterator;
  #isAsync;
  #isOpen = false;

  /** @param {any} items */
  constructor(items) {
    this.#isAsync = Boolean(items[Symbol.asyncIterator]);
    this.#iterator = items[this.#isAsync ? Symbol.asyncIterator : Symbol.iterator]();
  }

  /**
   * Fetches the next value. Returns false at the end.
   * @param {Method} [method]
   * @param {any} [sent]
   * @returns {Generator<any, boolean, any>}
   */
  *advance(method = "next", sent) {
    this.#isOpen = false;
    const { value, done } = yield this.#iterator[method](sent);
    this.value = this.#isAsync ? value : yield value;
    this.#isOpen = !done;
    return this.#isOpen;
  }

  /** @returns {Generator<any, void, any>} */
  *close() {
    if (this.#isOpen) yield this.#iterator.return?.();
  }
}

/** @param {any} items */
export const cursor = (items) => new Cursor(items);
