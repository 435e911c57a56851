// What the tabs of a device share: the storage, and a channel for messages.
import { QuipuError } from "./errors.js";
import { Task } from "./task.js";

/**
 * Records by their IDs. In a change, `undefined` deletes the record.
 *
 * @typedef {Map<string, any>} Records
 */

/**
 * Durable records, in groups. IndexedDB and a directory implement this.
 *
 * @typedef {object} Storage
 * @property {(group: string) => Promise<{ records: Records, error?: Error }>} read
 *   the error names records that had to be skipped
 * @property {(prefix: string) => Promise<Found[]>} find returns the records whose IDs begin with a prefix
 * @property {(kept: string) => Promise<void>} clear deletes all groups but one
 * @property {(group: string, changes: Records) => Promise<void>} write
 * @property {(group: string, change: (records: Records) => Records) => Promise<void>} update
 *   reads a group, and writes the changes that the function returns, in one transaction
 * @property {() => Promise<void>} close waits for earlier writes
 * @property {(isDeliberate?: boolean) => void} onLoss
 *   set by the device, and called when the records are gone; a deletion by a script is deliberate
 * @property {() => void} [onReopen] set by the device, and called after a time in which a loss would have gone unnoticed
 */

/**
 * The place of a record. If the name of its group is unknown, `group` is a substitute.
 *
 * @typedef {{ group: string, id: string, isNamed: boolean }} Found
 */

/** The group of the message with which a tab announces that it erases the storage. */
const ERASING = "";

/** The time that other tabs get to stop writing. */
const ERASE_DELAY_MS = 100;

export class Device {
  /** Receives the messages about groups that are not open. @type {(group: string, message: any) => void} */
  onUnopened = () => {};
  /** Called when another tab erases the storage. Nothing is written any more. */
  onErase = () => {};
  /** True once nothing may be written: after an erasure by another tab, or after `disconnect`. */
  #isStopped = false;
  #storage;
  #channel;
  #report;
  #isFailing = false;
  /** @type {Map<string, (message: any) => void>} */
  #listeners = new Map();
  /** The functions that return the records of each open group from memory. @type {Map<string, () => Records>} */
  #backups = new Map();
  /** The open groups whose records may be missing. Their next write includes the backup. @type {Set<string>} */
  #lost = new Set();
  /** Those of them that are written without waiting for a change. @type {Set<string>} */
  #due = new Set();
  /** The groups that are written again at once after any loss. @type {Set<string>} */
  #vital = new Set();
  /** Writes the due groups. That fails while the browser is still clearing the storage. */
  #rewriter = new Task(async () => {
    const outcomes = await Promise.all([...this.#due].map((group) => this.write(group, [])));
    if (outcomes.includes(false)) throw new Error("the storage has failed");
  });

  /**
   * @param {Storage | undefined} storage
   * @param {string | null} name the name of the storage
   * @param {(error: QuipuError) => void} report
   */
  constructor(storage, name, report) {
    this.#storage = storage;
    this.#report = report;
    this.#rewriter.keepsAlive = false;
    if (!storage) return;

    storage.onLoss = (isDeliberate) => this.#noteLoss(isDeliberate);
    storage.onReopen = () => this.#rewrite([...this.#backups.keys()].filter((group) => !this.#lost.has(group)));
    if (typeof BroadcastChannel === "undefined") return;

    this.#channel = new BroadcastChannel(`quipu:${name}`);
    this.#channel.onmessage = ({ data: [group, message] }) => this.#hear(group, message);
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
   * @param {() => Records} [backup] returns the records that must be written again if the storage lacks them
   */
  async open(group, load, listener, backup) {
    /** @type {unknown[]} */
    const early = [];
    this.#listeners.set(group, (message) => early.push(message));
    const stored = await this.read(group);
    this.#listeners.delete(group);
    load(stored);
    early.forEach(listener);
    this.#listeners.set(group, listener);
    if (backup) this.#backups.set(group, backup);
  }

  /**
   * Names a group that must be there before any other is written.
   *
   * @param {string} group
   * @param {() => Records} backup
   */
  protect(group, backup) {
    this.#vital.add(group);
    this.#backups.set(group, backup);
  }

  /** @param {string} group */
  isOpen(group) {
    return this.#listeners.has(group);
  }

  /**
   * Returns the records of a group. If the storage fails, it has none, unless `mustSucceed` makes that throw.
   *
   * @param {string} group
   * @returns {Promise<Records>}
   */
  async read(group, mustSucceed = false) {
    let stored = new Map();
    const reading = this.#storage?.read(group).then(({ records, error }) => {
      stored = records;
      if (error) throw error;
    });
    if (!(await this.#attempt(reading, false)) && mustSucceed && stored.size === 0) throw new Error("the storage has failed");
    return stored;
  }

  /**
   * Returns the records of all groups whose IDs begin with a prefix.
   *
   * @param {string} prefix
   */
  async find(prefix) {
    /** @type {Found[]} */
    let found = [];
    await this.#attempt(this.#storage?.find(prefix).then((all) => void (found = all)), false);
    return found;
  }

  /**
   * Stops the other tabs, and deletes all groups but one. Resolves to false if the storage has failed.
   *
   * @param {string} kept
   */
  async erase(kept) {
    this.#rewriter.stop();
    this.#backups.clear();
    this.#channel?.postMessage([ERASING]);
    await new Promise((resolve) => setTimeout(resolve, ERASE_DELAY_MS));
    return this.#attempt(this.#storage?.clear(kept));
  }

  /** @param {string} group */
  release(group) {
    if (this.#due.has(group)) void this.write(group, []);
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
    this.#due.delete(group);
    if (this.#isStopped) return false;

    // A change is of no use without the records before it.
    const backup = this.#lost.delete(group) ? this.#backups.get(group)?.() : undefined;
    const records = new Map([...(backup ?? []), ...changes]);
    const isStored = records.size === 0 || (await this.#attempt(this.#storage?.write(group, records)));
    if (!isStored) this.#rewrite([group]);
    // The write itself may have found a loss.
    else if (this.#lost.has(group)) await this.write(group, []);

    if (message) this.#channel?.postMessage([group, message]);
    return isStored;
  }

  /**
   * Sends a message to all tabs, including this one.
   *
   * @param {string} group
   * @param {unknown} message
   */
  announce(group, message) {
    this.#channel?.postMessage([group, message]);
    this.#hear(group, message);
  }

  /**
   * Changes a group in one transaction. Resolves to false if the storage has failed.
   *
   * @param {string} group
   * @param {(records: Records) => Records} change
   */
  update(group, change) {
    return this.#attempt(this.#isStopped ? undefined : this.#storage?.update(group, change));
  }

  /** Gives up the storage and the other tabs. Reads then find nothing, and writes fail. */
  disconnect() {
    this.#isStopped = true;
    return this.close();
  }

  async close() {
    for (const group of [...this.#due]) void this.write(group, []);

    const storage = this.#storage;
    this.#rewriter.stop();
    this.#storage = undefined;
    this.#listeners.clear();
    await storage?.close();
    // The messages of the last writes are sent first.
    await new Promise((resolve) => setTimeout(resolve));
    this.#channel?.close();
    this.#channel = undefined;
  }

  /**
   * @param {string} group
   * @param {unknown} message
   */
  #hear(group, message) {
    if (group === ERASING) {
      this.#isStopped = true;
      return this.onErase();
    }

    const listener = this.#listeners.get(group);
    if (listener) listener(message);
    else this.onUnopened(group, message);
  }

  /**
   * Writes open groups from memory, and retries until the storage works.
   *
   * @param {string[]} groups
   */
  #rewrite(groups) {
    for (const group of groups.filter((group) => this.#backups.has(group))) {
      this.#lost.add(group);
      this.#due.add(group);
    }
    this.#rewriter.schedule();
  }

  /** Writes the open groups again. A script may mean its deletion as a logout, so then only a change does that. */
  #noteLoss(isDeliberate = false) {
    if (this.#isStopped || !this.#storage) return;
    this.#lost = new Set(this.#backups.keys());
    this.#due = new Set([...this.#lost].filter((group) => !isDeliberate || this.#vital.has(group)));
    // The report below covers the writes that fail while the storage is being cleared.
    this.#isFailing = true;
    this.#rewriter.wake();

    const message = isDeliberate
      ? "the storage was deleted; a key that does not change again loses unsaved changes on exit"
      : "the storage was cleared; the open keys are stored again, and unsaved changes of others are lost";
    this.#report(new QuipuError("STORAGE", message));
  }

  /**
   * Reports the first of a series of failures. The client keeps working from memory.
   *
   * @param {Promise<void> | undefined} operation
   * @param {boolean} isWrite a full storage can still be read, so only a write ends the series
   */
  async #attempt(operation, isWrite = true) {
    try {
      await operation;
      if (isWrite) this.#isFailing = false;
      return true;
    } catch (error) {
      const message = `the storage has failed (${error}); until it works again, unsaved changes are lost on exit`;
      if (!this.#isFailing) this.#report(new QuipuError("STORAGE", message));
      this.#isFailing = true;
      return false;
    }
  }
}
