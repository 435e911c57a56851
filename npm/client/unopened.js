// Sends the waiting changes of states that this page has not opened.
//
// The page may lack the code of their types. So it sends the stored deltas as they are, and the server joins them.
import { toBase64 } from "./bytes.js";
import { STATE_PREFIX, StoredCopy, deletions, deltasIn } from "./copy.js";
import { QuipuError, isRefusal } from "./errors.js";
import { MARKER_PREFIX, Markers, markerOf } from "./markers.js";
import { Task } from "./task.js";
import { TAKEOVER_DELAY_MS } from "./timeouts.js";

/** @import { Context } from "./client.js" */
/** @import { Marker } from "./markers.js" */
/** @import { Message } from "./copy.js" */

/**
 * @typedef {object} Waiting
 * @property {Markers} markers
 * @property {QuipuError} [error] the server's refusal
 * @property {boolean} [isTried] true if only a new token or connection calls for another try
 */

const MAX_BATCH_DELTAS = 500;

/** In base64, this stays below the smallest limit that a server can have for a body. */
const MAX_BATCH_BYTES = 40_000;

export class UnopenedStates {
  /** The number of states with waiting changes whose keys are not in the storage. */
  unnamed = 0;
  #context;
  #isLoaded = false;
  /** @type {Map<string, Waiting>} */
  #states = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #takeover;
  #sender;
  #isClosed = false;

  /** @param {Context} context */
  constructor(context) {
    this.#context = context;
    this.#sender = new Task(() => this.#sendNext(), context.connection.escalate, context.changed);
  }

  get saved() {
    return this.#isLoaded && this.#states.size === 0 && this.unnamed === 0;
  }

  get keys() {
    return [...this.#states.keys()];
  }

  /** The reason why a state cannot be saved, if there is one. */
  get refusal() {
    return [...this.#states.values()].find(({ isTried }) => isTried)?.error;
  }

  /** The server's last error for a state that still waits, also while that is tried again. */
  get error() {
    const states = [...this.#states.values()];
    return states.find(({ error }) => error)?.error ?? (states.length > 0 ? this.#sender.error : undefined);
  }

  /** Finds the states with waiting changes, and from then on follows the messages of other tabs about them. */
  async load() {
    const { device } = this.#context;
    device.onUnopened = (group, message) => this.#hear(group, message);

    const found = await device.find(MARKER_PREFIX);
    this.unnamed = new Set(found.filter(({ isNamed }) => !isNamed).map(({ group }) => group)).size;
    for (const { group, id, isNamed } of found) {
      if (isNamed && !device.isOpen(group)) this.#hear(group, { unsaved: markerOf(id) });
    }

    this.#isLoaded = true;
    this.#context.changed();
  }

  /**
   * Leaves a state to the code that has opened it.
   *
   * @param {string} key
   */
  forget(key) {
    this.#states.delete(key);
    // The storage learns the key of a state when it is opened.
    if (this.unnamed > 0) void this.load();
  }

  /**
   * Takes a state back that was released with waiting changes.
   *
   * @param {string} key
   * @param {Iterable<Marker>} markers
   * @param {QuipuError | undefined} error the refusal that the application has heard of
   */
  adopt(key, markers, error) {
    this.#states.set(key, { markers: new Markers(markers), error, isTried: error !== undefined });
    this.#sendLater();
  }

  /**
   * Notes waiting changes that were found in the storage, unless their state is open.
   *
   * @param {string} key
   * @param {Iterable<Marker>} markers
   */
  add(key, markers) {
    const group = STATE_PREFIX + key;
    if (this.#context.device.isOpen(group)) return;
    for (const unsaved of markers) this.#hear(group, { unsaved });
  }

  /** @param {string} key */
  isRefused(key) {
    return this.#states.get(key)?.error !== undefined;
  }

  /** Sends without a delay. */
  wake() {
    this.#sender.wake();
  }

  /** Also sends the refused states again, because the token or the site is new. */
  retry() {
    for (const state of this.#states.values()) state.isTried = false;
    this.#sendLater();
  }

  close() {
    this.#isClosed = true;
    this.#sender.stop();
    clearTimeout(this.#takeover);
  }

  /** The page, or another tab, may be about to send the changes in a smaller form. */
  #sendLater() {
    if (this.#states.size === 0 || this.#isClosed) return;
    this.#takeover ??= setTimeout(() => {
      this.#takeover = undefined;
      this.wake();
    }, TAKEOVER_DELAY_MS);
  }

  /**
   * @param {string} group
   * @param {Message} message
   */
  #hear(group, { unsaved, saved = [], discarded, remote }) {
    if (!group.startsWith(STATE_PREFIX)) return;
    const key = group.slice(STATE_PREFIX.length);
    const known = this.#states.get(key);
    // A refusal does not apply to a new or restored copy.
    const isRenewed = discarded || (known?.error && remote && !remote.removed);
    const state = known && !isRenewed ? known : { markers: new Markers(known?.markers) };

    if (unsaved) state.markers.add(unsaved);
    state.markers.confirm(saved);
    if (state.markers.size > 0) this.#states.set(key, state);
    else this.#states.delete(key);

    // A tab that gets confirmations needs no help.
    if (saved.length > 0) this.#takeover = void clearTimeout(this.#takeover);
    this.#sendLater();
    this.#context.changed();
  }

  async #sendNext() {
    const [key, state] = [...this.#states].find(([, { isTried }]) => !isTried) ?? [];
    if (key === undefined || !state) return false;

    try {
      const known = [...state.markers];
      await this.#send(key, () => this.#states.get(key) === state);
      if (this.#states.get(key) === state) this.#hear(STATE_PREFIX + key, { saved: known });
    } catch (error) {
      if (!isRefusal(error)) {
        // One state that keeps failing must not hold back the others.
        if (this.#states.get(key) === state && this.#states.delete(key)) this.#states.set(key, state);
        throw error;
      }
      this.#refuse(key, state, error);
    }
    return true;
  }

  /**
   * @param {string} key
   * @param {Waiting} state
   * @param {QuipuError} refusal
   */
  #refuse(key, state, { code, message, status }) {
    const error = new QuipuError(code, `${message}; open the key to restore or discard its changes`, { key, status });
    if (code !== state.error?.code && this.#states.get(key) === state) this.#context.report(error);
    state.error = error;
    state.isTried = true;
    this.#context.changed();
  }

  /**
   * Sends the stored deltas of a state, and deletes its markers.
   *
   * @param {string} key
   * @param {() => boolean} isStillWaiting false once the state was opened, saved or discarded
   */
  async #send(key, isStillWaiting) {
    const { connection } = this.#context;
    const copy = new StoredCopy(this.#context, key);
    const path = `/v1/states/${encodeURIComponent(key)}`;

    // The state may be saved by the time that a site responds.
    await connection.request();
    const records = await copy.read();
    const markerIds = [...records.keys()].filter((id) => id.startsWith(MARKER_PREFIX));
    const batches = batchesOf(deltasIn(records));
    if (markerIds.length === 0 || batches.length === 0) return;

    let { generation, removed } = records.get("remote") ?? {};
    if (removed) throw new QuipuError("REMOVED", "the key was deleted", { status: 410 });
    if (!generation) {
      ({ generation } = await connection.post(path, { deltas: batches[0].slice(0, 1), create: true, empty: true }));
      const remote = { generation };
      if (isStillWaiting()) await copy.write([["remote", remote]], { remote });
    }

    for (const deltas of batches) {
      if (!isStillWaiting()) return;
      const reply = await connection.post(path, { deltas, generation });
      if (!("news" in reply)) throw new Error("the reply is not valid");
    }
    await copy.write(deletions(markerIds), { saved: markerIds.map(markerOf) });
  }
}

/**
 * Divides deltas among requests, in base64.
 *
 * @param {Uint8Array[]} deltas
 */
export function batchesOf(deltas) {
  /** @type {string[][]} */
  const batches = [];
  let bytes = 0;
  for (const delta of deltas) {
    const last = batches.at(-1);
    bytes += delta.length;
    if (last && last.length < MAX_BATCH_DELTAS && bytes <= MAX_BATCH_BYTES) {
      last.push(toBase64(delta));
    } else {
      batches.push([toBase64(delta)]);
      bytes = delta.length;
    }
  }
  return batches;
}
