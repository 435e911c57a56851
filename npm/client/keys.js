// Keys of the server: counters, and the base of the sets and hashes in `collections.js`.
//
// A key shows the server's last value, with those commands of the outbox applied that the value does not
// contain. Each event has the positions of the sources, read together with the value. So the client knows
// exactly which commands these are, and a like never shows twice or not at all.
import { bindMembers } from "./bind.js";
import { QuipuError, fromReply, integer } from "./errors.js";
import { Observable } from "./observable.js";
import { Task } from "./task.js";

/** @import { Context } from "./client.js" */
/** @import { Stream } from "./events.js" */
/** @import { Entry, Outbox } from "./outbox.js" */
/** @import { Selection } from "./views.js" */
/** @import * as api from "./types.js" */

/**
 * A value from the server.
 *
 * @typedef {object} Snapshot
 * @property {string} type
 * @property {any} value
 * @property {Record<string, number>} sources the positions of the sources whose commands it contains
 * @property {number} time the time at which a tab received it
 * @property {boolean} [truncated]
 * @property {number} [size] the number of all entries of a collection
 * @property {[string, string | boolean][]} [members] the followed members of a collection
 */

/**
 * @abstract
 * @template Value
 */
export class ServerKey {
  /** The type in events. */
  static type = "none";

  loaded = false;
  /** The reason why the server does not send the value. @type {QuipuError | undefined} */
  obstacle;
  #context;
  #outbox;
  #type;
  #group;
  /** @type {Snapshot} */
  #snapshot = { type: "none", value: null, sources: {}, time: 0 };
  /** @type {Stream | undefined} */
  #stream;
  /** @type {Value | undefined} */
  #value;
  #isStale = true;
  /** @type {(() => void) | undefined} */
  #unwatch;
  /** Stores the latest snapshot, and skips those that arrive during a write. */
  #writer = new Task(() => this.#store());
  #isStored = true;
  #observable = new Observable(() => [this.value, this.loaded, this.saved, this.error, this.truncated, this.size]);
  subscribe = this.#observable.subscribe;

  /**
   * @param {Context} context
   * @param {Outbox} outbox
   * @param {string} key
   */
  constructor(context, outbox, key) {
    this.key = key;
    this.#context = context;
    this.#outbox = outbox;
    this.#type = new.target.type;
    this.#group = `${this.#type}:${key}`;
    bindMembers(this);
  }

  /** @returns {Value} */
  get value() {
    if (this.#isStale) {
      const value = this.computeValue();
      if (JSON.stringify(value) !== JSON.stringify(this.#value)) this.#value = Object.freeze(value);
      this.#isStale = false;
    }
    return /** @type {Value} */ (this.#value);
  }

  get saved() {
    return !this.error && this.entries().every((entry) => entry.confirmedAt);
  }

  /** @returns {QuipuError | undefined} */
  get error() {
    return this.obstacle ?? this.#outbox.errorOf(this.key);
  }

  get truncated() {
    return this.#snapshot.truncated ?? false;
  }

  /** @returns {number | undefined} */
  get size() {
    return undefined;
  }

  /** True if the server has sent all that the page follows. */
  get isComplete() {
    return this.loaded;
  }

  /** @protected */
  get context() {
    return this.#context;
  }

  /** @protected */
  get snapshot() {
    return this.#snapshot;
  }

  release() {
    if (!this.#unwatch || !this.#context.dropHolder(this.key)) return;
    this.#unwatch();
    this.#unwatch = undefined;
    void this.#store();
    this.#context.device.release(this.#group);
    this.#outbox.refusals.forget(this.key);
    this.#context.forget(this.key);
  }

  /** Reads the stored value, and starts following the key. */
  async load() {
    const { device, events } = this.#context;
    /** @param {Snapshot | undefined} snapshot */
    const adopt = (snapshot) => {
      // A tab with its own stream may be ahead of the others.
      if (snapshot && !(this.loaded && events.online)) this.replaceSnapshot(snapshot);
      this.refresh();
    };
    await device.open(
      this.#group,
      (records) => adopt(records.get("snapshot")),
      // The sender of an uncertain snapshot is about to hear of the command, and then gets a better one.
      (snapshot) => this.entries().some((entry) => isUncertain(snapshot, entry)) || adopt(snapshot),
      () => new Map([["snapshot", this.#snapshot]]),
    );
    this.#unwatch = events.watch({
      kind: "key",
      key: this.key,
      receive: (event, stream) => this.#receive(event, stream),
      selection: () => this.selection(),
      sources: () => [
        this.#outbox.source,
        ...this.entries()
          .reverse()
          .map((entry) => entry.source),
      ],
    });
    return this;
  }

  /** Notes that the snapshot or the outbox has changed. */
  refresh() {
    this.#isStale = true;
    this.#observable.check();
    this.#context.changed();
  }

  /**
   * @protected
   * @param {string} name
   * @param {string[]} args
   */
  send(name, ...args) {
    if (!this.#unwatch)
      throw new QuipuError("CLOSED", "the key was released; open it again", { key: this.key });
    this.#outbox.push([name, this.key, ...args]);
  }

  /**
   * Returns the snapshot's value with the waiting commands applied.
   *
   * @abstract
   * @returns {Value}
   */
  computeValue() {
    throw new TypeError("a subclass computes the value");
  }

  /** @returns {Selection | undefined} */
  selection() {
    return undefined;
  }

  /**
   * Returns an error reply if the latest snapshot lacks a part of the value.
   *
   * @returns {string | undefined}
   */
  shortcoming() {
    return undefined;
  }

  /**
   * Takes a snapshot from this tab's own stream.
   *
   * @param {Snapshot} snapshot
   */
  receiveSnapshot(snapshot) {
    this.replaceSnapshot(snapshot);
  }

  /** @param {Snapshot} snapshot */
  replaceSnapshot(snapshot) {
    this.#snapshot = snapshot;
  }

  /**
   * Returns the commands that the snapshot does not contain, oldest first.
   *
   * @protected
   */
  waitingCommands() {
    return this.entries()
      .filter((entry) => !contains(this.#snapshot, entry))
      .map((entry) => entry.command);
  }

  /** @protected */
  entries() {
    return this.#outbox.entriesOf(this.key);
  }

  /**
   * @param {Snapshot & { error?: string }} event
   * @param {Stream} stream
   */
  #receive({ type, value, sources, truncated, size, members, error = typeError(this.#type, type, value) }, stream) {
    if (error) {
      this.#setObstacle(error);
      return this.refresh();
    }
    const previous = this.#snapshot;
    const snapshot = { type, value, sources: { ...sources }, time: Date.now(), truncated, size, members };
    // A stream has a limited number of sources. For the others, a confirmation is the best evidence.
    for (const { source, number, confirmedAt } of this.entries()) {
      if (source in sources) continue;
      snapshot.sources[source] = confirmedAt ? number : (snapshot.sources[source] ?? 0);
    }
    // Within one stream, a position only falls by FLUSHALL.
    const isSameStream = stream === this.#stream;
    this.#outbox.prune(
      this.key,
      (entry) => isSameStream && contains(previous, entry) && !contains(snapshot, entry),
    );
    if (!isSameStream) this.#resendMissing(sources, stream);
    this.receiveSnapshot(snapshot);
    this.#stream = stream;
    this.loaded = true;
    this.#setObstacle(this.shortcoming());
    this.#isStored = false;
    this.#writer.schedule();
    this.refresh();
  }

  async #store() {
    if (this.#isStored) return;
    this.#isStored = true;
    await this.#context.device.write(this.#group, [["snapshot", this.#snapshot]], this.#snapshot);
  }

  /** @param {string | undefined} reply */
  #setObstacle(reply) {
    if (!reply) this.obstacle = undefined;
    else if (!this.obstacle?.message.endsWith(reply)) this.#context.report((this.obstacle = fromReply(reply, this.key)));
  }

  /**
   * Finds the commands that were confirmed before a stream began, and that its first value lacks.
   *
   * @param {Record<string, number>} positions
   * @param {Stream} stream
   */
  #resendMissing(positions, { startedAt }) {
    const missing = this.entries().filter(
      ({ source, number, confirmedAt = Infinity }) => confirmedAt <= startedAt && number > positions[source],
    );
    for (const source of new Set(missing.map((entry) => entry.source))) this.#outbox.resend(source, positions[source]);
  }
}

/**
 * Returns true if a snapshot may contain a command of another tab, of which its receiver had not heard yet.
 *
 * @param {Snapshot} snapshot
 * @param {Entry} entry
 */
function isUncertain(snapshot, { source, time }) {
  return !(source in snapshot.sources) && snapshot.time > time;
}

/**
 * An uncertain command counts as contained: it may then show a moment late, but never twice.
 *
 * @param {Snapshot} snapshot
 * @param {Entry} entry
 */
export function contains(snapshot, entry) {
  return entry.number <= (snapshot.sources[entry.source] ?? 0) || isUncertain(snapshot, entry);
}

/**
 * Returns an error reply if the server's value does not have the expected type.
 *
 * @param {string} expected
 * @param {string} type
 * @param {unknown} value
 */
function typeError(expected, type, value) {
  if (type !== "none" && type !== expected) return `WRONGTYPE the key holds a ${type}`;
  return type === "string" && Number.isNaN(Number(value)) ? "WRONGTYPE the key holds no number" : undefined;
}

/**
 * @extends {ServerKey<number>}
 * @implements {api.ServerCounter}
 */
export class ServerCounter extends ServerKey {
  static type = "string";

  computeValue() {
    const increments = this.waitingCommands().filter(([name]) => name === "INCRBY");
    return increments.reduce((sum, [, , amount]) => sum + Number(amount), Number(this.snapshot.value));
  }

  add(amount = 1) {
    this.send("INCRBY", String(integer("amount", amount)));
  }
}
