// Makes the defaults of a page's documents and texts yield to what the server has, and tells their deltas from those of edits.
//
// A new device calls `ensure` before it has the document. If a record there has replaced another, the default of one of its
// fields does not reach it. The device therefore repeats its calls after loading, which also removes the defaults that have yielded.
import { decodeNamed } from "../lib/named.js";
import { Parts } from "../lib/parts.js";

/** @import { Replica } from "./types.js" */

export class Defaults {
  /** The calls, each under its document, method and arguments. @type {Map<string, () => void> | undefined} */
  #calls = new Map();
  #replica;
  #isWriting = false;

  /**
   * Starts to record the calls of a document, or of the documents among a state's parts.
   *
   * @param {Replica} replica
   */
  constructor(replica) {
    this.#replica = replica;
    const parts = replica instanceof Parts ? Object.values(replica) : [replica];
    for (const [index, part] of parts.entries()) {
      for (const name of ["ensure", "ensureCounter"]) {
        if (part?.[name]) part[name] = this.#recording(`${index} ${name}`, part[name].bind(part));
      }
    }
  }

  get isWaiting() {
    return Boolean(this.#calls?.size);
  }

  /** Returns true if the change that is being reported writes only defaults. Listeners may make further ones, which do not. */
  takeChange() {
    const isDefault = this.#isWriting;
    this.#isWriting = false;
    return isDefault;
  }

  /**
   * Keeps the server's defaults, once its changes are joined. Repeats the recorded calls, and stops recording.
   *
   * @param {Uint8Array | undefined} version the server's version, unless it lacks the key
   */
  yieldTo(version) {
    const replica = /** @type {any} */ (this.#replica);
    const keep = (/** @type {any} */ part, /** @type {Uint8Array} */ first) => this.#write(() => part?.keepDefaults?.(first));
    if (version && this.#replica instanceof Parts) decodeNamed(version).forEach((first, name) => keep(replica[name], first));
    else if (version) keep(replica, version);

    const calls = this.#calls;
    this.#calls = undefined;
    calls?.forEach((call) => this.#write(call));
  }

  /**
   * @template T
   * @param {() => T} change
   */
  #write(change) {
    this.#isWriting = true;
    try {
      return change();
    } finally {
      this.#isWriting = false;
    }
  }

  /**
   * @param {string} id
   * @param {(path: unknown, value: unknown) => Uint8Array} ensure
   */
  #recording(id, ensure) {
    return (/** @type {unknown} */ path, /** @type {unknown} */ value) => {
      const delta = this.#write(() => ensure(path, value));
      // After loading, an index may name another item. A text has no path, and needs no second call.
      if (this.#calls && Array.isArray(path) && path.every((step) => typeof step === "string")) {
        // The caller may change its objects later.
        const copy = JSON.stringify({ path, value });
        this.#calls.set(`${id} ${copy}`, () => {
          const call = JSON.parse(copy);
          ensure(call.path, call.value);
        });
      }
      return delta;
    };
  }
}
