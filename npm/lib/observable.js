// Listeners, and the order in which they are called.
import * as check from "./checks.js";

/** @import { Change } from "./types.js" */

// Internal members have symbols as keys. Private fields would fail behind a proxy, such as Vue's `reactive`.
// Their values are sealed, so that Vue does not wrap what they hold.
const observers = Symbol.for("quipu-crdt.observers");
const revision = Symbol.for("quipu-crdt.revision");
export const unwrapped = Symbol.for("quipu-crdt.unwrapped");
export const changeCount = Symbol.for("quipu-crdt.changeCount");
export const track = Symbol.for("quipu-crdt.track");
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
    /** @type {{ self: any, listeners: Set<{ listener: (change: Change) => void }>, proxy: Observable | undefined, changes: number }} */
    this[observers] = Object.seal({ self: this, listeners: new Set(), proxy: undefined, changes: 0 });
    this[revision] = 0;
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
    this[observers].listeners.add(entry);
    return () => void this[observers].listeners.delete(entry);
  }

  /**
   * @param {(value: any, change: Change) => void} listener
   * @returns {() => void}
   */
  subscribe(listener) {
    check.callback("listener", listener);
    return this.observe((change) => listener(Reflect.get(this, "value"), change));
  }

  /** The number of changes so far, including those that leave `value` as it is. */
  get [changeCount]() {
    return this[observers].changes;
  }

  /**
   * Returns this object without a proxy around it.
   *
   * @returns {this}
   */
  [unwrapped]() {
    return this[observers].self;
  }

  /**
   * Runs before the state is used. A reactive proxy cannot see into WebAssembly memory, nor a change that bypasses it, such
   * as one from the server. So it sees a read of `revision` here, and a write to it after each change.
   */
  [track]() {
    if (this === this[observers].self) return;

    // Vue's `readonly` warns of a write. It wraps the proxy that accepts one.
    const proxy = /** @type {any} */ (this);
    const writable = proxy.__v_isReadonly ? proxy.__v_raw : proxy;
    if (writable !== this[observers].self) this[observers].proxy = writable;
    void this[revision];
  }

  /** Runs before a listener is added. */
  [watch]() {}

  /**
   * Queues a change for `deliver`.
   *
   * @param {Change} change
   */
  [announce](change) {
    this[observers].changes++;
    const proxy = this[observers].proxy;
    if (proxy) queue.calls.push(() => proxy[revision]++);

    const entries = this[observers].listeners;
    for (const entry of entries) queue.calls.push(() => entries.has(entry) && entry.listener(change));
  }
}

// The method of `using`. Where its symbol is missing, compilers use the registered one.
Reflect.set(Observable.prototype, Reflect.get(Symbol, "dispose") ?? Symbol.for("Symbol.dispose"), /** @this {{ free(): void }} */ function () {
  this.free();
});
