// Listeners, and the order in which they are called.
import * as check from "./checks.js";

/** @import { Change } from "./types.js" */

// Internal members have symbols as keys. Private fields would fail behind a proxy, such as Vue's `reactive`.
const listeners = Symbol.for("quipu-crdt.listeners");
export const announce = Symbol.for("quipu-crdt.announce");
export const watch = Symbol.for("quipu-crdt.watch");

/**
 * The calls of listeners that are due. A program may load this file twice, as an ES module and as CommonJS.
 *
 * @type {{ calls: (() => void)[], isDelivering: boolean }}
 */
const queue = (/** @type {any} */ (globalThis)[Symbol.for("quipu-crdt.queue")] ??= { calls: [], isDelivering: false });

/**
 * Calls the listeners of all announced changes.
 *
 * A change that a listener makes is delivered after the current one, so every listener sees the changes in their order.
 * An exception in a listener is reported as uncaught, as for DOM events, and stops neither the change nor other listeners.
 */
export function deliver() {
  if (queue.isDelivering || queue.calls.length === 0) return;
  queue.isDelivering = true;
  for (const call of queue.calls) {
    try {
      call();
    } catch (error) {
      queueMicrotask(() => {
        throw error;
      });
    }
  }
  queue.calls.length = 0;
  queue.isDelivering = false;
}

/** A state with listeners. Subclasses have `value` and `free`. */
export class Observable {
  constructor() {
    /** @type {Set<{ listener: (change: Change) => void }>} */
    this[listeners] = new Set();
    // React's useSyncExternalStore calls it without the object.
    this.subscribe = this.subscribe.bind(this);
  }

  /**
   * @param {(change: Change) => void} listener
   * @returns {() => void}
   */
  observe(listener) {
    check.callback("listener", listener);
    const entry = { listener };
    this[watch]();
    this[listeners].add(entry);
    return () => void this[listeners].delete(entry);
  }

  /**
   * @param {(value: any, change: Change) => void} listener
   * @returns {() => void}
   */
  subscribe(listener) {
    check.callback("listener", listener);
    return this.observe((change) => listener(Reflect.get(this, "value"), change));
  }

  /** Runs before a listener is added. */
  [watch]() {}

  /**
   * Queues a change for `deliver`.
   *
   * @param {Change} change
   */
  [announce](change) {
    const entries = this[listeners];
    for (const entry of entries) queue.calls.push(() => entries.has(entry) && entry.listener(change));
  }
}

// The method of `using`. Where its symbol is missing, compilers use the registered one.
Reflect.set(Observable.prototype, Reflect.get(Symbol, "dispose") ?? Symbol.for("Symbol.dispose"), /** @this {{ free(): void }} */ function () {
  this.free();
});
