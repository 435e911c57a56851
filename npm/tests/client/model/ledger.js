// The model: a list of all changes, each with the reason why the client no longer has to keep it.

/** @import { Device, Tab } from "./world.js" */

/**
 * @typedef {object} Change
 * @property {string} id
 * @property {string} key
 * @property {Tab} tab
 * @property {(value: any) => boolean} isIn true if a value of the key, on the server or in a handle, has the change
 * @property {"on the server" | "discarded" | "reported"} [fate]
 * @property {boolean} [isCleared] true if its storage was deleted after it
 */

export class Ledger {
  /** @type {Change[]} */
  changes = [];

  /**
   * Returns the changes without a fate. They must be waiting.
   *
   * @param {(change: Change) => unknown} filter
   */
  owed(filter) {
    return this.changes.filter((change) => !change.fate && filter(change));
  }

  /**
   * @param {Change["fate"]} fate
   * @param {(change: Change) => unknown} filter
   */
  settle(fate, filter) {
    for (const change of this.owed(filter)) change.fate = fate;
  }

  /**
   * Settles the changes that an error names as lost. `STORAGE` counts only if the records are really gone.
   *
   * @param {Tab} tab
   * @param {{ code: string, key?: string }} error
   */
  report(tab, { code, key }) {
    const latest = this.changes.at(-1);
    this.settle("reported", (change) => {
      if (change.tab.device !== tab.device) return false;
      if (code === "STORAGE") return change.isCleared;
      if (code === "DISCARDED") return change.key === key;
      if (code === "CLOSED") return key ? change === latest : change.tab === tab;
      return false;
    });
  }

  /** @param {Device} device */
  noteCleared(device) {
    for (const change of this.owed(({ tab }) => tab.device === device)) change.isCleared = true;
  }
}
