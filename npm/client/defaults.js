// Repeats the calls of `ensure` that a page makes before its document is loaded.
//
// Release 0.1.5 reads a default as a concurrent write, and may prefer it to the user's value. `ensure` removes the defaults
// that have yielded, but only where it sees that value. A new device therefore repeats its calls before its first upload.
import { Parts } from "../lib/parts.js";

/** @import { Replica } from "./types.js" */

export class EarlyDefaults {
  /** The calls, each under its document, method and arguments. @type {Map<string, () => void> | undefined} */
  #calls = new Map();

  /**
   * Starts to record the calls of a document, or of the documents among a state's parts.
   *
   * @param {Replica} replica
   */
  constructor(replica) {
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

  /** Repeats the recorded calls, and stops recording. */
  repeat() {
    const calls = this.#calls;
    this.#calls = undefined;
    calls?.forEach((call) => call());
  }

  /**
   * @param {string} id
   * @param {(path: unknown[], value: unknown) => Uint8Array} ensure
   */
  #recording(id, ensure) {
    return (/** @type {unknown[]} */ path, /** @type {unknown} */ value) => {
      const delta = ensure(path, value);
      // After loading, an index may name another item.
      if (this.#calls && path.every((step) => typeof step === "string")) {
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
