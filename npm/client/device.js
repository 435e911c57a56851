// What the tabs of a device share: the storage, and a channel for messages.
import { QuipuError } from "./errors.js";

/**
 * Records by their IDs. In a change, `undefined` deletes the record.
 *
 * @typedef {Map<string, any>} Records
 */

/**
 * Durable records, in groups. IndexedDB and a directory implement this.
 *
 * @typedef {object} Storage
 * @property {(group: string, changes: Records) => Promise<void>} write
 * @property {(group: string, change: (records: Records) => Records) => Promise<void>} update
 *   reads a group, and writes the changes that the function returns, in one transaction
 * @property {() => Promise<void>} close waits for earlier writes
 * @property {() => void} onLoss set by the device, and called when someone else has deleted the records
 */

export class Device {
  #storage;
  #channel;
  #report;
  #isFailing = false;
  /** @type {Map<string, (message: any) => void>} */
  #listeners = new Map();
  /** The functions that return the records of each open group from memory. @type {Map<string, () => Records>} */
  #backups = new Map();
  /** The open groups whose records were deleted. @type {Set<string>} */
  #lost = new Set();

  /**
   * @param {Storage | undefined} storage
   * @param {string | null} name the name of the storage
   * @param {(error: QuipuError) => void} report
   */
  constructor(storage, name, report) {
    this.#storage = storage;
    this.#report = report;
    if (storage) storage.onLoss = () => this.#noteLoss();
    if (!storage || typeof BroadcastChannel === "undefined") return;
    this.#channel = new BroadcastChannel(`quipu:${name}`);
    this.#channel.onmessage = ({ data: [group, message] }) => this.#listeners.get(group)?.(message);
    // The channel must not keep Node running.
    /** @type {{ unref?: () => void }} */ (this.#channel).unref?.();
  }

  /**
   * Passes the records of a group to `load`, and later messages about it to `listener`.
   *
   * Tabs announce a change after storing it, so each change is in the records or in a message, or in both.
   *
   * @param {string} group
   * @param {(records: Records) => void} load called before the first message
   * @param {(message: any) => void} listener
   * @param {() => Records} [backup] returns the records that must be written again if the storage is deleted
   */
  async open(group, load, listener, backup) {
    /** @type {unknown[]} */
    const early = [];
    this.#listeners.set(group, (message) => early.push(message));
    /** @type {Records} */
    let stored = new Map();
    await this.update(group, (records) => ((stored = records), new Map()));
    this.#listeners.delete(group);
    load(stored);
    early.forEach(listener);
    this.#listeners.set(group, listener);
    if (backup) this.#backups.set(group, backup);
  }

  /** @param {string} group */
  release(group) {
    this.#listeners.delete(group);
    this.#backups.delete(group);
  }

  /**
   * Stores changes, and then sends a message to the other tabs. Resolves to false if the storage has failed.
   *
   * @param {string} group
   * @param {Iterable<[string, unknown]>} changes
   * @param {unknown} [message]
   */
  async write(group, changes, message) {
    // A change is of no use without the records before it.
    const backup = this.#lost.delete(group) ? this.#backups.get(group)?.() : undefined;
    const records = new Map([...(backup ?? []), ...changes]);
    const isStored = await this.#attempt(this.#storage?.write(group, records));
    // The write itself may have found the loss.
    if (this.#lost.has(group)) await this.write(group, []);
    else if (backup && !isStored) this.#lost.add(group);
    if (message) this.#channel?.postMessage([group, message]);
    return isStored;
  }

  /**
   * Changes a group in one transaction. Resolves to false if the storage has failed.
   *
   * @param {string} group
   * @param {(records: Records) => Records} change
   */
  update(group, change) {
    return this.#attempt(this.#storage?.update(group, change));
  }

  async close() {
    const storage = this.#storage;
    this.#storage = undefined;
    this.#listeners.clear();
    await storage?.close();
    // The messages of the last writes are sent first.
    await new Promise((resolve) => setTimeout(resolve));
    this.#channel?.close();
    this.#channel = undefined;
  }

  /** Nothing is written again before the next change, because the deletion may be meant, as at a logout. */
  #noteLoss() {
    this.#lost = new Set(this.#backups.keys());
    const message = "the storage was deleted; a key that does not change again loses unsaved changes on exit";
    this.#report(new QuipuError("STORAGE", message));
  }

  /**
   * Reports the first of a series of failures. The client keeps working from memory.
   *
   * @param {Promise<void> | undefined} operation
   */
  async #attempt(operation) {
    try {
      await operation;
      this.#isFailing = false;
    } catch (error) {
      const message = `the storage has failed (${error}); changes that are not saved are lost on exit`;
      if (!this.#isFailing) this.#report(new QuipuError("STORAGE", message));
      this.#isFailing = true;
    }
    return !this.#isFailing;
  }
}
