// Decides what a discard may delete: only the copy of a state that its caller has seen.
//
// All tabs learn of a removal, and each discards in its own time. By then another tab may have restored the state, or
// started a new copy. Such a late discard changes nothing.
import { StoredCopy, markersIn } from "./copy.js";
import { QuipuError } from "./errors.js";

/** @import { Context } from "./client.js" */
/** @import { Remote } from "./copy.js" */
/** @import { Records } from "./device.js" */
/** @import { Markers } from "./markers.js" */

/**
 * A copy as a tab has seen it.
 *
 * @typedef {object} Observation
 * @property {StoredCopy} copy
 * @property {Remote} remote
 * @property {Markers} changes
 */

const MAX_OBSERVATIONS = 1000;

export class Discards {
  #context;
  /** The copies that are no longer open, and that the application has a reason to discard. */
  #observations = /** @type {Map<string, Observation>} */ (new Map());

  /** @param {Context} context */
  constructor(context) {
    this.#context = context;
  }

  /**
   * Notes the copy that the next discard of a key refers to. It was removed, or has failed to open.
   *
   * @param {string} key
   * @param {Observation} observation
   */
  remember(key, observation) {
    const [oldest] = this.#observations.set(key, observation).keys();
    if (this.#observations.size > MAX_OBSERVATIONS) this.forget(oldest);
  }

  /** @param {string} key */
  forget(key) {
    this.#observations.delete(key);
  }

  /**
   * Deletes a copy, unless the storage has something newer.
   *
   * @param {string} key
   * @param {Observation} observation
   * @param {(records: Records) => boolean} [hasUnseen] finds changes that have no markers
   */
  async discardObserved(key, { copy, remote, changes }, hasUnseen) {
    try {
      await copy.discard((records, number) => {
        const stored = records.get("remote");
        const isRestored = remote.removed && stored && stored.generation !== remote.generation;
        return number <= copy.number && !isRestored && changes.covers(markersIn(records)) && !hasUnseen?.(records);
      });
    } finally {
      await this.rescan(key);
    }
  }

  /**
   * Deletes the copy of a state that is not open. Throws if it has changes that can still be saved.
   *
   * @param {string} key
   */
  async discardUnopened(key) {
    const observation = this.#observations.get(key);
    this.forget(key);
    if (observation) return this.discardObserved(key, observation);

    const { report, unopened } = this.#context;
    let isUnsaved = false;
    const isDeleted = await new StoredCopy(this.#context, key).discard((records) => {
      isUnsaved = markersIn(records).size > 0;
      return isUnsaved ? records.get("remote")?.removed || unopened?.isRefused(key) : records.size > 0;
    });

    if (isUnsaved && !isDeleted) throw unsavedError(key);
    if (isUnsaved) report(new QuipuError("DISCARDED", "the discarded copy had unsaved changes", { key }));
  }

  /**
   * Finds the changes that still wait in the storage after a state has closed without a release.
   *
   * @param {string} key
   */
  async rescan(key) {
    // The device reports a failure of the storage.
    const records = await new StoredCopy(this.#context, key).read().catch(() => new Map());
    this.#context.unopened?.add(key, markersIn(records));
  }
}

/** @param {string} key */
export function unsavedError(key) {
  const message = "the state is not removed, and has unsaved changes; to lose them, open it and discard its handle";
  return new QuipuError("UNSAVED", message, { key });
}
