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
 */

export class Device {
  #storage;
  #channel;
  #report;
  #isFailing = false;
  /** @type {Map<string, (message: any) => void>} */
  #listeners = new Map();

  /**
   * @param {Storage | undefined} storage
   * @param {string | null} name the name of the storage
   * @param {(error: QuipuError) => void} report
   */
  constructor(storage, name, report) {
    this.#storage = storage;
    this.#report = report;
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
   */
  async open(group, load, listener) {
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
  }

  /** @param {string} group */
  release(group) {
    this.#listeners.delete(group);
  }

  /**
   * Stores changes, and then sends a message to the other tabs. Resolves to false if the storage has failed.
   *
   * @param {string} group
   * @param {Iterable<[string, unknown]>} changes
   * @param {unknown} [message]
   */
  async write(group, changes, message) {
    const isStored = await this.#attempt(this.#storage?.write(group, new Map(changes)));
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
