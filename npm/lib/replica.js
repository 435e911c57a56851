// The base of all classes. `wrappers.js` generates the subclasses, with the methods of each type.
//
// The files in this directory use no destructuring, which esbuild refuses to build for Safari 14.
import * as check from "./checks.js";
import { Observable, announce, deliver, track } from "./observable.js";
import { reuse } from "./reuse.js";

/** @import { Change } from "./types.js" */

/** The object of the WebAssembly glue. */
export const core = Symbol.for("quipu-crdt.core");
/** The function that tells a `Parts` of its part's change, and returns the delta of the whole state. */
export const parent = Symbol.for("quipu-crdt.parent");
/** The method with which the texts of a state share one undo history. */
export const shareHistory = Symbol.for("quipu-crdt.shareHistory");
export const merge = Symbol.for("quipu-crdt.merge");
export const record = Symbol.for("quipu-crdt.record");
export const publish = Symbol.for("quipu-crdt.publish");
export const changed = Symbol.for("quipu-crdt.changed");
export const cached = Symbol.for("quipu-crdt.cached");
const inner = Symbol.for("quipu-crdt.inner");

/** A replica whose state is in WebAssembly memory. */
export class Replica extends Observable {
  /** @param {any} object an object of the glue */
  constructor(object) {
    super();
    /** @type {((change: Change) => Uint8Array) | undefined} */
    this[parent] = undefined;
    /** @type {{ object: any, revision: number, values: Map<string, { revision: number, value: unknown }> }} */
    this[inner] = Object.seal({ object: Object.seal(object), revision: 0, values: new Map() });
  }

  /** The glue must never see a proxy: `free` would not cancel the finalizer, which would free the memory again. */
  get [core]() {
    this[track]();
    return this[inner].object;
  }

  /**
   * @param {unknown} bytes
   * @param {unknown} [origin]
   */
  join(bytes, origin) {
    const delta = check.bytes("bytes", bytes);
    this[merge](delta);
    return this[publish]({ delta, local: false, origin }) !== undefined;
  }

  free() {
    this[core].free();
  }

  /**
   * Joins a delta without telling anybody.
   *
   * @param {Uint8Array} delta
   */
  [merge](delta) {
    this[core].join(delta);
  }

  /**
   * Announces the last operation to this replica's listeners, if it had an effect. Returns whether it had.
   *
   * @param {Change} change
   */
  [record](change) {
    if (!this[core].takeChanged()) return false;
    this[inner].revision++;
    this[announce](change);
    return true;
  }

  /**
   * Reports the last operation to all listeners. Returns the delta of the whole state, or nothing if it had no effect.
   *
   * @param {Change} change
   */
  [publish](change) {
    if (!this[record](change)) return undefined;
    const delta = this[parent]?.(change) ?? change.delta;
    deliver();
    return delta;
  }

  /**
   * Reports a local operation, and returns its delta.
   *
   * @param {Uint8Array} delta
   */
  [changed](delta) {
    this[publish]({ delta, local: true, origin: undefined });
    return delta;
  }

  /**
   * Reads a getter of the glue, at most once for each change.
   *
   * @param {string} name
   * @param {boolean} [isShared] true if the getter itself keeps the unchanged parts of its last value
   */
  [cached](name, isShared) {
    this[track]();
    const revision = this[inner].revision;
    const old = this[inner].values.get(name);
    if (old?.revision === revision) return old.value;
    const value = isShared ? this[core][name] : reuse(old?.value, this[core][name]);
    this[inner].values.set(name, { revision, value });
    return value;
  }
}
