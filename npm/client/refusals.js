// The commands that an outbox has dropped. They no longer wait, but their keys are not saved either.
import { MAX_KEYS } from "./http-events.js";

/** @import { QuipuError } from "./errors.js" */

export class Refusals {
  /** The last error of each key. @type {Map<string, QuipuError>} */
  #errors = new Map();
  /** An error with which no call of `sync` has rejected yet. @type {QuipuError | undefined} */
  unreported;
  #onChange;

  /** @param {(key: string) => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
  }

  get keys() {
    return [...this.#errors.keys()];
  }

  /** The oldest error. @returns {QuipuError | undefined} */
  get first() {
    const [error] = this.#errors.values();
    return error;
  }

  /** @param {string} key */
  of(key) {
    return this.#errors.get(key);
  }

  /** @param {QuipuError} error */
  add(error) {
    this.unreported ??= error;
    const [oldest] = this.#errors.set(error.key ?? "", error).keys();
    if (this.#errors.size > MAX_KEYS) this.forget(oldest);
  }

  /** @param {string} key */
  forget(key) {
    if (this.#errors.delete(key)) this.#onChange(key);
  }
}
