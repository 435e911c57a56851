/**
 * Calls listeners when the result of a function has changed.
 *
 * Listeners run in a microtask. They never see a half-finished update, and a burst of changes calls them
 * once.
 *
 * @template T
 */
export class Observable {
  /** @type {Set<(value: T) => void>} */
  #listeners = new Set();
  /** @type {unknown[]} */
  #notified = [];
  #isScheduled = false;
  #read;

  /** @param {() => [T, ...unknown[]]} read returns the value for listeners, and whatever else they can see */
  constructor(read) {
    this.#read = read;
  }

  /** @param {(value: T) => void} listener */
  subscribe = (listener) => {
    if (typeof listener !== "function") throw new TypeError("listener must be a function");
    if (this.#listeners.size === 0) this.#notified = this.#read();
    /** @param {T} value */
    const subscription = (value) => listener(value);
    this.#listeners.add(subscription);
    return () => void this.#listeners.delete(subscription);
  };

  /** Schedules a comparison with what the listeners saw last. */
  check() {
    if (this.#isScheduled || this.#listeners.size === 0) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      const current = this.#read();
      if (current.every((part, index) => Object.is(part, this.#notified[index]))) return;
      this.#notified = current;
      // Each listener has its own microtask, so that an exception in one does not skip the others.
      for (const listener of this.#listeners) {
        queueMicrotask(() => this.#listeners.has(listener) && listener(this.#read()[0]));
      }
    });
  }
}
