// The device's copy of a state: its records in the storage, and the messages about them.
//
// A discard ends a copy, and the next one has a higher number. Another tab may still write to the old one, because it
// hears of the discard later. Each record and message therefore has the number of its copy, and never affects another.
//
// The IDs of the first copy have no number. Those of later ones end with `-copyN`.
import { QuipuError } from "./errors.js";
import { MARKER_PREFIX, Markers } from "./markers.js";

/** @import { Context } from "./client.js" */
/** @import { Records } from "./device.js" */
/** @import { Marker } from "./markers.js" */

/** @typedef {{ generation?: string, removed?: boolean }} Remote */

/**
 * A message to the other tabs.
 *
 * @typedef {object} Message
 * @property {number} [copy] present in every message that is sent
 * @property {Uint8Array} [delta]
 * @property {Marker} [unsaved]
 * @property {Marker[]} [saved] the changes that no longer wait
 * @property {Remote} [remote]
 * @property {true} [discarded] the copies before `copy` have ended
 */

/** The beginning of the groups of states in the storage. */
export const STATE_PREFIX = "state:";

/** The record that keeps the number of a copy while it has no other records. */
const START = "start";

export class StoredCopy {
  number = 0;
  #context;
  #key;
  #group;

  /**
   * @param {Context} context
   * @param {string} key
   */
  constructor(context, key) {
    this.#context = context;
    this.#key = key;
    this.#group = STATE_PREFIX + key;
  }

  /**
   * Selects the latest copy, and follows it. The callbacks are those of `Device.open`.
   *
   * @param {object} callbacks
   * @param {(records: Records) => void} callbacks.load
   * @param {(message: Message) => void} callbacks.hear
   * @param {() => Records} callbacks.backup
   * @param {() => void} callbacks.onDiscard called when the copy has ended
   */
  open({ load, hear, backup, onDiscard }) {
    /** @param {Message & { copy: number }} message */
    const listener = (message) => {
      if (message.copy > this.number) onDiscard();
      else if (message.copy === this.number) hear(message);
      else if (message.unsaved) void this.#sweep();
    };
    return this.#context.device.open(
      this.#group,
      (all) => load(this.#selectLatest(all)),
      listener,
      () => numbered(backup(), this.number),
    );
  }

  release() {
    this.#context.device.release(this.#group);
  }

  /** Selects the latest copy, and returns its records. Throws if the storage has failed. */
  async read() {
    return this.#selectLatest(await this.#context.device.read(this.#group, true));
  }

  /**
   * @param {Iterable<[string, unknown]>} changes
   * @param {Message} message
   */
  write(changes, message) {
    return this.#context.device.write(this.#group, numbered(changes, this.number), { ...message, copy: this.number });
  }

  /** @param {(records: Records) => Records} change */
  update(change) {
    return this.#context.device.update(this.#group, (all) => numbered(change(recordsOf(all, this.number)), this.number));
  }

  /**
   * Deletes the latest copy if `mayDelete` agrees, in one transaction, and tells all tabs. Returns true if it did.
   *
   * @param {(records: Records, number: number) => boolean} mayDelete
   */
  async discard(mayDelete) {
    const { device } = this.#context;
    let message = /** @type {Message | undefined} */ (undefined);

    const isStored = await device.update(this.#group, (all) => {
      const latest = latestNumber(all);
      const records = recordsOf(all, latest);
      if (!mayDelete(records, latest)) return new Map();

      // The storage may have lost this copy, and its number with it.
      const next = Math.max(latest, this.number) + 1;
      message = { discarded: true, copy: next, saved: [...markersIn(records)] };
      return new Map([...numbered(deletions(records.keys()), latest), ...numbered([[START, true]], next)]);
    });
    if (!isStored) throw new QuipuError("STORAGE", "the stored copy could not be deleted", { key: this.#key });

    if (message) device.announce(this.#group, message);
    return message !== undefined;
  }

  /** @param {Records} all */
  #selectLatest(all) {
    this.number = latestNumber(all);
    const records = recordsOf(all, this.number);
    if (records.size < all.size) void this.#sweep();
    return records;
  }

  /** Deletes what tabs have written to a copy after its discard, and reports it if the server lacks it. */
  async #sweep() {
    const { connection, device, report } = this.#context;
    let late = /** @type {string[]} */ ([]);
    await device.update(this.#group, (all) => {
      const latest = latestNumber(all);
      late = [...all.keys()].filter((id) => parse(id).number < latest);
      return deletions(late);
    });

    if (late.some((id) => id.startsWith(connection.site ? MARKER_PREFIX : "delta"))) {
      const message = "a change is lost, because another tab discarded the state at the same time";
      report(new QuipuError("DISCARDED", message, { key: this.#key }));
    }
  }
}

/**
 * Returns the markers among the records of a copy.
 *
 * @param {Records} records
 */
export function markersIn(records) {
  const markers = new Markers();
  for (const [id, marker] of records) if (id.startsWith(MARKER_PREFIX)) markers.add(marker);
  return markers;
}

/**
 * Returns the deltas among the records of a copy.
 *
 * @param {Records} records
 * @returns {Uint8Array[]}
 */
export function deltasIn(records) {
  return [...records].filter(([id]) => id.startsWith("delta")).map(([, delta]) => delta);
}

/**
 * Returns the changes that delete records.
 *
 * @param {Iterable<string>} ids
 * @returns {Records}
 */
export function deletions(ids) {
  return new Map([...ids].map((id) => [id, undefined]));
}

/** @param {string} id */
function parse(id) {
  const [name, number = 0] = id.split("-copy");
  return { name, number: Number(number) };
}

/** @param {Records} all */
function latestNumber(all) {
  return [...all.keys()].reduce((latest, id) => Math.max(latest, parse(id).number), 0);
}

/**
 * Returns the records of one copy, without the number in their IDs.
 *
 * @param {Records} all
 * @param {number} number
 * @returns {Records}
 */
function recordsOf(all, number) {
  const own = [...all].filter(([id]) => parse(id).number === number);
  return new Map(own.map(([id, record]) => [parse(id).name, record]));
}

/**
 * @param {Iterable<[string, unknown]>} records
 * @param {number} number
 * @returns {Records}
 */
function numbered(records, number) {
  return new Map([...records].map(([id, record]) => [number > 0 ? `${id}-copy${number}` : id, record]));
}
