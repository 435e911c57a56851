// Counters, sets and hashes of the server.
//
// A key shows the server's last value, with those commands of the outbox applied that the value does not
// contain. Each event has the positions of the sources, read together with the value. So the client knows
// exactly which commands these are, and a like never shows twice or not at all.
import { bindMembers } from "./bind.js";
import { QuipuError, fromReply, integer, string } from "./errors.js";
import { Observable } from "./observable.js";
import { Task } from "./task.js";

/** @import { Context } from "./client.js" */
/** @import { Stream } from "./events.js" */
/** @import { Entry, Outbox } from "./outbox.js" */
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
 */

/**
 * A type of the server.
 *
 * @template Value
 * @typedef {object} KeyType
 * @property {string} name the type in events
 * @property {(value: any, commands: string[][]) => Value} replay
 *   applies commands to the server's value or to null
 */

/** @template Value */
class ServerKey {
  loaded = false;
  /** @type {QuipuError | undefined} */
  error;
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
  #writer = new Task(async () => {
    await this.#context.device.write(this.#group, [["snapshot", this.#snapshot]], this.#snapshot);
  });
  #observable = new Observable(() => [this.value, this.loaded, this.saved, this.error, this.truncated]);
  subscribe = this.#observable.subscribe;

  /**
   * @param {Context} context
   * @param {Outbox} outbox
   * @param {string} key
   * @param {KeyType<Value>} type
   */
  constructor(context, outbox, key, type) {
    this.key = key;
    this.#context = context;
    this.#outbox = outbox;
    this.#type = type;
    this.#group = `${type.name}:${key}`;
    bindMembers(this);
  }

  /** @returns {Value} */
  get value() {
    if (this.#isStale) {
      const missing = this.#entries().filter((entry) => !contains(this.#snapshot, entry));
      const value = this.#type.replay(
        this.#snapshot.value,
        missing.map((entry) => entry.command),
      );
      if (JSON.stringify(value) !== JSON.stringify(this.#value)) this.#value = Object.freeze(value);
      this.#isStale = false;
    }
    return /** @type {Value} */ (this.#value);
  }

  get saved() {
    return this.#entries().every((entry) => entry.confirmedAt);
  }

  get truncated() {
    return this.#snapshot.truncated ?? false;
  }

  release() {
    if (!this.#unwatch || !this.#context.dropHolder(this.key)) return;
    this.#unwatch();
    this.#unwatch = undefined;
    this.#context.device.release(this.#group);
    this.#context.forget(this.key);
  }

  /** Reads the stored value, and starts following the key. */
  async load() {
    const { device, events } = this.#context;
    /** @param {Snapshot | undefined} snapshot */
    const adopt = (snapshot) => {
      // A tab with its own stream may be ahead of the others.
      if (snapshot && !(this.loaded && events.online)) this.#snapshot = snapshot;
      this.refresh();
    };
    await device.open(
      this.#group,
      (records) => adopt(records.get("snapshot")),
      // The sender of an uncertain snapshot is about to hear of the command, and then gets a better one.
      (snapshot) => this.#entries().some((entry) => isUncertain(snapshot, entry)) || adopt(snapshot),
      () => new Map([["snapshot", this.#snapshot]]),
    );
    this.#unwatch = events.watch({
      kind: "key",
      key: this.key,
      receive: (event, stream) => this.#receive(event, stream),
      sources: () => [
        this.#outbox.source,
        ...this.#entries()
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

  #entries() {
    return this.#outbox.entriesOf(this.key);
  }

  /**
   * @param {Snapshot & { error?: string }} event
   * @param {Stream} stream
   */
  #receive({ type, value, sources, truncated, error = typeError(this.#type.name, type, value) }, stream) {
    if (error) {
      if (!this.error?.message.endsWith(error))
        this.#context.report((this.error = fromReply(error, this.key)));
      return this.refresh();
    }
    const previous = this.#snapshot;
    const snapshot = { type, value, sources: { ...sources }, time: Date.now(), truncated };
    // A stream has a limited number of sources. For the others, a confirmation is the best evidence.
    for (const { source, number, confirmedAt } of this.#entries()) {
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
    this.#snapshot = snapshot;
    this.#stream = stream;
    this.loaded = true;
    this.error = undefined;
    this.#writer.schedule();
    this.refresh();
  }

  /**
   * Finds the commands that were confirmed before a stream began, and that its first value lacks.
   *
   * @param {Record<string, number>} positions
   * @param {Stream} stream
   */
  #resendMissing(positions, { startedAt }) {
    const missing = this.#entries().filter(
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
function contains(snapshot, entry) {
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

/** @type {KeyType<number>} */
const COUNTER = {
  name: "string",
  replay: (value, commands) =>
    commands.reduce(
      (sum, [name, , amount]) => (name === "INCRBY" ? sum + Number(amount) : sum),
      Number(value),
    ),
};

/**
 * @extends {ServerKey<number>}
 * @implements {api.ServerCounter}
 */
export class ServerCounter extends ServerKey {
  static type = COUNTER;

  add(amount = 1) {
    this.send("INCRBY", String(integer("amount", amount)));
  }
}

/** @type {KeyType<readonly string[]>} */
const SET = {
  name: "set",
  replay(value, commands) {
    const members = new Set(value);
    for (const [name, , member] of commands) {
      if (name === "SADD") members.add(member);
      if (name === "SREM") members.delete(member);
    }
    // The server writes binary members as objects.
    return [...members].filter((member) => typeof member === "string").sort();
  },
};

/**
 * @extends {ServerKey<readonly string[]>}
 * @implements {api.ServerSet}
 */
export class ServerSet extends ServerKey {
  static type = SET;

  /** @param {string} member */
  has(member) {
    return this.value.includes(member);
  }

  /** @param {string} member */
  add(member) {
    this.send("SADD", string("member", member));
  }

  /** @param {string} member */
  delete(member) {
    this.send("SREM", string("member", member));
  }
}

/** @type {KeyType<Readonly<Record<string, string>>>} */
const HASH = {
  name: "hash",
  replay(value, commands) {
    // The server writes binary strings as objects, and a hash with a binary field name as a list of pairs.
    /** @type {[string, string][]} */
    const pairs = Array.isArray(value) ? value : Object.entries(value ?? {});
    const fields = new Map(pairs.filter((pair) => pair.every((text) => typeof text === "string")));
    for (const [name, , field, argument] of commands) {
      const old = fields.get(field) ?? "0";
      if (name === "HSET") fields.set(field, argument);
      if (name === "HDEL") fields.delete(field);
      if (name === "HINCRBY" && /^-?\d+$/.test(old))
        fields.set(field, String(BigInt(old) + BigInt(argument)));
    }
    return Object.fromEntries([...fields].sort(([one], [other]) => (one < other ? -1 : 1)));
  },
};

/**
 * @extends {ServerKey<Readonly<Record<string, string>>>}
 * @implements {api.ServerHash}
 */
export class ServerHash extends ServerKey {
  static type = HASH;

  /** @param {string} field */
  get(field) {
    return Object.hasOwn(this.value, field) ? this.value[field] : undefined;
  }

  /**
   * @param {string} field
   * @param {string} value
   */
  set(field, value) {
    this.send("HSET", string("field", field), string("value", value));
  }

  /** @param {string} field */
  add(field, amount = 1) {
    this.send("HINCRBY", string("field", field), String(integer("amount", amount)));
  }

  /** @param {string} field */
  delete(field) {
    this.send("HDEL", string("field", field));
  }
}
