// Stores a state of the library, and synchronizes it with other tabs and with the server.
//
// The device's copy (see `copy.js`) has three kinds of records:
// - `delta-ID`: a delta. Tabs only append these, because the state of one tab may lack the deltas of another.
// - `unsaved-PAGE-N`: a marker of changes that the server has not confirmed; see `markers.js`.
// - `remote`: the generation of the key on the server, which shows whether it was deleted since.
//
// While the connection lasts, deltas travel one by one. After a gap, both sides exchange their versions.
//
// A delta is only sent with a stored generation, so a missing key is first created empty. Otherwise a device that
// has lost the reply to its first upload could not tell a later deletion from a lost request.
import { Parts } from "../lib/parts.js";
import { fromBase64, randomId, toBase64 } from "./bytes.js";
import { StoredCopy, deletions, deltasIn, markersIn } from "./copy.js";
import { Defaults } from "./defaults.js";
import { QuipuError, fromReply, isRefusal } from "./errors.js";
import { DEFAULTS, Markers, idOf } from "./markers.js";
import { Observable } from "./observable.js";
import { Task } from "./task.js";
import { TAKEOVER_DELAY_MS } from "./timeouts.js";
import { batchesOf } from "./unopened.js";

/** @import { Context } from "./client.js" */
/** @import { Message, Remote } from "./copy.js" */
/** @import { Records } from "./device.js" */
/** @import { Observation } from "./discards.js" */
/** @import { Marker } from "./markers.js" */
/** @import { Replica, Schema, StateHandle } from "./types.js" */

/** The number of stored deltas at which they are joined into one. */
const COMPACT_AT = 500;

/** The maximum size of the deltas that wait for a request. Beyond it, an exchange replaces them. */
const MAX_QUEUE_BYTES = 256 * 1024;

/** The origin of the changes that this module joins. */
const SYNC = Symbol("quipu-crdt/client");

/** A list of deltas with a limit in bytes. */
class DeltaQueue {
  /** @type {Uint8Array[]} */
  deltas = [];
  #bytes = 0;

  /**
   * Returns false if the queue is full.
   *
   * @param {Uint8Array} delta
   */
  push(delta) {
    this.#bytes += delta.length;
    return this.#bytes <= MAX_QUEUE_BYTES && this.deltas.push(delta) > 0;
  }
}

export class StateSync {
  loaded = false;
  /** True if the application has released the state, but changes still wait for the server. */
  isReleasing = false;
  /** The server's refusal, which only another token or another change can end. @type {QuipuError | undefined} */
  refusal;
  #context;
  #copy;
  #path;
  #schema;
  #defaults;
  /** The encoding of an empty replica, in base64. @type {string | undefined} */
  #empty;
  #page = randomId();
  #changes = 0;
  #defaultChanges = 0;
  /** @type {Remote} */
  #remote = {};
  /** Resolves when `#remote` is stored. @type {Promise<unknown> | undefined} */
  #storingRemote;
  #unsaved = new Markers();
  /** The changes that the replica has, whether they are saved or not. */
  #seen = new Markers();
  /** The removed state, if another tab has restored it and this one has not used it since. @type {Observation | undefined} */
  #removal;
  /** Deltas of other pages that may be unsaved, and have parts that this page lacks. @type {Uint8Array[]} */
  #foreign = [];
  /** Local deltas for the next request. @type {DeltaQueue | undefined} undefined if some are missing */
  #outgoing = new DeltaQueue();
  /** Deltas of the server that wait for the reply to an exchange. @type {DeltaQueue | undefined} */
  #incoming;
  #needsExchange = false;
  /** The generation in the latest request. @type {string | undefined} */
  #sentGeneration;
  #isReadOnly = false;
  #storedDeltas = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #takeover;
  /** @type {(() => void) | undefined} */
  #unwatch;
  #isDiscarded = false;
  #sender;
  /** @type {QuipuError | undefined} */
  #removalError;
  #flags = new Observable(() => [undefined, ...Object.values(this.#publicFlags())]);

  /**
   * @param {Context} context
   * @param {string} key
   * @param {Schema} schema
   */
  constructor(context, key, schema) {
    this.key = key;
    this.#context = context;
    this.#copy = new StoredCopy(context, key);
    this.#path = `/v1/states/${encodeURIComponent(key)}`;
    this.#schema = schema;
    this.replica = createReplica(schema);
    this.#defaults = new Defaults(this.replica);

    const { site, escalate } = context.connection;
    this.#sender = new Task(() => (site ? this.#send() : this.#storeAgain()), escalate, () => this.#changed());
    this.#sender.keepsAlive = site !== undefined;
  }

  get saved() {
    return this.#unsaved.size === 0;
  }

  get removed() {
    return this.#isDiscarded || (this.#remote.removed ?? false);
  }

  /** The reason why the state cannot be synchronized until the application acts. */
  get obstacle() {
    if (!this.removed) return this.refusal;
    return (this.#removalError ??= new QuipuError("REMOVED", "the key was deleted; call restore() or discard()", { key: this.key }));
  }

  /** The refusal, or an error of the server that may pass. */
  get error() {
    return this.refusal ?? (this.saved && this.loaded ? undefined : this.#sender.error);
  }

  get isComplete() {
    return this.loaded;
  }

  /** Reads the storage, starts synchronizing, and returns the replica with the members of a handle. */
  async load() {
    const { discards, events, unopened } = this.#context;
    const handle = this.#extendReplica();
    try {
      await this.#copy.open({
        load: (records) => this.#restoreFrom(records),
        hear: (message) => this.#hear(message),
        backup: () => this.#allRecords(),
        onDiscard: () => {
          this.#abandon();
          void discards.rescan(this.key);
        },
      });
    } catch (error) {
      discards.remember(this.key, this.#observation());
      await discards.rescan(this.key);
      throw error;
    }
    discards.forget(this.key);
    unopened?.forget(this.key);

    this.replica.observe(({ delta, local, origin }) => {
      // A delta that the application has joined is new to the storage and to the server, like a local one.
      if (local || origin !== SYNC) this.#share(delta);
      this.#changed();
    });
    this.#unwatch = events.watch({ kind: "state", key: this.key, receive: (event) => this.#receive(event) });
    if (this.#isDiscarded) this.release();
    else if (!this.saved) this.#exchangeSoon();
    return handle;
  }

  release() {
    if (!this.#unwatch) return;
    this.#unwatch();
    this.#unwatch = undefined;
    this.#sender.stop();
    clearTimeout(this.#takeover);
    this.#copy.release();

    if (this.removed) this.#context.discards.remember(this.key, this.#observation());
    if (!this.saved && !this.#isDiscarded) this.#context.unopened?.adopt(this.key, this.#unsaved, this.refusal);
    this.#context.forget(this.key);
  }

  /** Closes the state, and deletes the stored copy unless it has changes that this replica lacks. */
  async discard() {
    const { connection, discards } = this.#context;
    const observation = this.#observation();
    // Without a server, changes have no markers.
    const content = connection.site ? undefined : encodeUnlessFreed(this.replica);

    this.#abandon();
    await discards.discardObserved(this.key, observation, content && ((records) => this.#hasMore(records, content)));
  }

  /** Tries again after a refusal, because a new token may have more rights. */
  retry() {
    if (this.refusal) this.#exchangeSoon();
  }

  #extendReplica() {
    const { subscribe } = this.replica;
    /** @type {Omit<StateHandle<unknown>, "value" | "loaded" | "saved" | "removed" | "error">} */
    const members = {
      key: this.key,
      subscribe: (listener) => {
        const stops = [subscribe(listener), this.#flags.subscribe(() => listener(this.replica.value))];
        return () => stops.forEach((stop) => stop());
      },
      release: () => {
        if (this.#unwatch) this.isReleasing = this.#context.dropHolder(this.key);
        this.#changed();
      },
      restore: () => this.#restore(),
      discard: () => this.discard(),
    };
    const flags = /** @type {const} */ (["loaded", "saved", "removed", "error"]);
    const taken = [...Object.keys(members), ...flags].find(
      (name) => name !== "subscribe" && name in this.replica,
    );
    if (taken)
      throw new TypeError(`a part cannot be named "${taken}", which is a member of every open state`);
    for (const name of flags) Object.defineProperty(this.replica, name, { get: () => this.#publicFlags()[name] });
    return Object.assign(this.replica, members);
  }

  #publicFlags() {
    const { loaded, removed, error } = this;
    // After a removal, `saved` tells whether a discard would lose changes.
    return { loaded, saved: this.saved && (removed || !this.refusal), removed, error };
  }

  #changed() {
    if (this.isReleasing && (this.saved || this.removed || this.refusal)) this.release();
    this.#flags.check();
    this.#context.changed();
  }

  /** @param {QuipuError | undefined} error */
  #setRefusal(error) {
    if (error?.message === this.refusal?.message) return;
    this.refusal = error;
    if (error) this.#context.report(error);
    this.#changed();
  }

  // The storage and the other tabs

  /** @param {Records} records */
  #restoreFrom(records) {
    const deltas = deltasIn(records);
    this.#remote = records.get("remote") ?? {};
    this.#storedDeltas = deltas.length;
    for (const marker of markersIn(records)) this.#mark(marker);

    for (const delta of deltas) {
      try {
        this.replica.join(delta, SYNC);
        if (!this.saved && !this.#knows(delta)) this.#foreign.push(delta);
      } catch (error) {
        const message = `the stored copy is damaged or of another type (${error}); the client's discard(key) deletes it`;
        throw new QuipuError("WRONGTYPE", message, { key: this.key });
      }
    }
  }

  /** Returns the records for a storage that has lost them. */
  #allRecords() {
    if (this.#isDiscarded) return new Map();

    const markers = this.#context.connection.site ? [...this.#unsaved] : [];
    /** @type {Records} */
    const records = new Map(markers.map((marker) => [idOf(marker), marker]));
    for (const delta of this.#foreign) records.set(`delta-${randomId()}`, delta);
    return records.set("remote", this.#remote).set(`delta-${randomId()}`, this.replica.encode());
  }

  /** @param {Message} message */
  #hear({ delta, unsaved, saved = [], remote }) {
    // The join calls listeners, which must not take the change for a saved one.
    if (unsaved) {
      this.#mark(unsaved);
      if (delta && !this.#knows(delta)) this.#foreign.push(delta);
      // The other tab may close before it has sent the change.
      clearTimeout(this.#takeover);
      this.#takeover = setTimeout(() => this.saved || this.#exchangeSoon(), TAKEOVER_DELAY_MS);
    }
    if (delta) this.#join(delta);
    this.#unmark(saved);
    if (remote && (!remote.removed || remote.generation === this.#remote.generation)) {
      const wasRemoved = this.removed;
      if (remote.removed) this.#removal = undefined;
      else if (wasRemoved) this.#removal = this.#observation();
      this.#remote = remote;
      if (wasRemoved) this.#exchangeSoon();
    }
    this.#changed();
  }

  /**
   * Stores a local change, and queues it for the server.
   *
   * @param {Uint8Array} delta
   */
  #share(delta) {
    const isDefault = this.#defaults.takeChange() && Boolean(this.#context.connection.site);
    /** @type {Marker} */
    const unsaved = isDefault ? [DEFAULTS + this.#page, ++this.#defaultChanges] : [this.#page, ++this.#changes];
    this.#mark(unsaved);
    this.#removal = undefined;
    if (!this.#unwatch) {
      const message = "the state was released, so this change is not saved; open it again";
      return this.#context.report(new QuipuError("CLOSED", message, { key: this.key }));
    }
    if (!this.#context.connection.site) {
      return void this.#append(delta).then((isStored) => (isStored ? this.#confirm([unsaved]) : this.#sender.schedule()));
    }
    void this.#append(delta, unsaved);
    // Defaults travel in an exchange, and so does an edit that may depend on refused ones.
    if (isDefault || this.#isReadOnly || !this.#outgoing?.push(delta)) this.#outgoing = undefined;
    this.#sender.schedule();
  }

  /**
   * @param {Uint8Array} delta
   * @param {Marker} [unsaved]
   */
  #append(delta, unsaved) {
    /** @type {Records} */
    const records = new Map();
    if (unsaved) records.set(idOf(unsaved), unsaved).set(idOf([unsaved[0], unsaved[1] - 1]), undefined);
    records.set(`delta-${randomId()}`, delta);
    const writing = this.#copy.write(records, { delta, unsaved });

    if (++this.#storedDeltas >= COMPACT_AT) {
      this.#storedDeltas = 0;
      void this.#copy.update((stored) => this.#compact(stored));
    }
    return writing;
  }

  /** Saves the changes of a state without a server, after the storage has failed. */
  async #storeAgain() {
    const changes = this.#unsaved.get(this.#page);
    if (!changes) return;
    if (!(await this.#append(this.replica.encode()))) throw new Error("the storage has failed");
    this.#confirm([[this.#page, changes]]);
  }

  /**
   * Returns the changes that replace the stored deltas by their join.
   *
   * @param {Records} records
   */
  #compact(records) {
    const known = [...records].filter(([id, delta]) => id.startsWith("delta") && this.#knows(delta));
    const changes = deletions(known.map(([id]) => id));
    return changes.set(`delta-${randomId()}`, this.#merge(known.map(([, delta]) => delta)));
  }

  /**
   * Returns false for a delta with parts that the replica drops. Another page may have opened more parts.
   *
   * @param {Uint8Array} delta
   */
  #knows(delta) {
    try {
      return /** @type {{ knows?: (delta: Uint8Array) => boolean }} */ (this.replica).knows?.(delta) ?? true;
    } catch {
      return false;
    }
  }

  /** @param {Uint8Array[]} deltas */
  #merge(deltas) {
    if (deltas.length === 1) return deltas[0];
    return this.#withEmpty((merged) => {
      for (const delta of deltas) merged.join(delta);
      return merged.encode();
    });
  }

  /**
   * @template T
   * @param {(replica: Replica) => T} use
   */
  #withEmpty(use) {
    const replica = createReplica(this.#schema);
    try {
      return use(replica);
    } finally {
      replica.free();
    }
  }

  /**
   * Joins a delta of another tab or of the server. Returns true if it had news.
   *
   * @param {Uint8Array} delta
   */
  #join(delta) {
    try {
      return this.replica.join(delta, SYNC);
    } catch (error) {
      this.#setRefusal(new QuipuError("WRONGTYPE", `the key holds another type (${error})`, { key: this.key }));
      return false;
    }
  }

  /** @param {Marker} marker */
  #mark(marker) {
    this.#unsaved.add(marker);
    this.#seen.add(marker);
  }

  /** @param {Marker[]} markers */
  #unmark(markers) {
    this.#unsaved.confirm(markers);
    if (this.saved) this.#foreign = [];
  }

  /** @param {Remote} remote */
  #setRemote(remote) {
    this.#remote = remote;
    this.#storingRemote = this.#copy.write([["remote", remote]], { remote });
    this.#changed();
  }

  /**
   * Notes the removal of a generation. Each tab does so, perhaps after another one has already restored the state.
   *
   * @param {string | undefined} generation
   */
  #markRemoved(generation) {
    const remote = (this.#remote = { generation, removed: true });
    this.#removal = undefined;
    this.#changed();

    const isCurrent = (/** @type {Records} */ records) => (records.get("remote") ?? remote).generation === generation;
    void this.#copy
      .update((records) => new Map(isCurrent(records) ? [["remote", remote]] : []))
      .then(() => this.#copy.write([], { remote }));
  }

  #restore() {
    if (!this.removed) return;
    if (!this.#unwatch)
      throw new QuipuError("CLOSED", "the state was released; open it again", { key: this.key });
    this.#setRemote({});
    this.#share(this.replica.encode());
    this.#exchangeSoon();
  }

  /** @returns {Observation} */
  #observation() {
    return this.#removal ?? { copy: this.#copy, remote: this.#remote, changes: new Markers(this.#seen) };
  }

  /**
   * Returns true if the stored deltas have changes that an encoded state lacks.
   *
   * @param {Records} records
   * @param {Uint8Array} content
   */
  #hasMore(records, content) {
    return this.#withEmpty((replica) => {
      replica.join(content);
      return deltasIn(records).some((delta) => replica.join(delta));
    });
  }

  #abandon() {
    this.#isDiscarded = true;
    this.release();
    this.#changed();
  }

  // The server

  /** @param {{ delta?: string, version?: string | null, error?: string }} event */
  #receive({ delta, version, error }) {
    // There is nothing to compare while neither side has the key, or this device knows of its removal.
    const isUnused = this.loaded && this.saved && !this.refusal && !this.#remote.generation;
    if (version === null && (isUnused || this.removed)) return;

    if (error) this.#setRefusal(fromReply(error, this.key));
    else if (delta === undefined) this.#exchangeSoon();
    else if (this.#needsExchange || this.removed) return;
    else if (!this.#incoming) this.#accept(fromBase64(delta));
    else if (!this.#incoming.push(fromBase64(delta))) this.#exchangeSoon();
  }

  /** @param {Uint8Array} delta */
  #accept(delta) {
    if (this.#join(delta)) void this.#append(delta);
  }

  #exchangeSoon() {
    this.#needsExchange = true;
    this.#sender.wake();
  }

  async #send() {
    if (this.removed && !(await this.#hasReturned())) return;
    try {
      if (this.#needsExchange || !this.#outgoing || this.#defaults.isWaiting) await this.#exchange();
      else if (this.#outgoing.deltas.length > 0) await this.#sendDeltas(this.#outgoing.deltas);
    } catch (error) {
      this.#outgoing = undefined;
      if (!this.#unwatch) return;
      const generation = this.#sentGeneration;
      // Another tab may have restored the state meanwhile.
      if (!isRefusal(error) || generation !== this.#remote.generation) {
        this.#needsExchange ||= !isRefusal(error);
        throw error;
      }
      if (error.code === "REMOVED") this.#markRemoved(generation);
      else this.#setRefusal(new QuipuError(error.code, error.message, { key: this.key, status: error.status }));
    }
  }

  /** Returns true if the removed generation is on the server again, as after a restore from a backup. */
  async #hasReturned() {
    const { generation } = this.#remote;
    if (!this.#needsExchange || !generation) return false;

    this.#needsExchange = false;
    try {
      const reply = await this.#context.connection.post(this.#path, { generation });
      if (reply.generation !== generation || !this.#unwatch || !this.removed) return !this.removed;
    } catch (error) {
      if (isRefusal(error)) return false;
      this.#needsExchange = true;
      throw error;
    }

    this.#needsExchange = true;
    this.#setRemote({ generation });
    return true;
  }

  /** @param {Uint8Array[]} deltas */
  async #sendDeltas(deltas) {
    /** @type {Marker} */
    const marker = [this.#page, this.#changes];
    this.#outgoing = new DeltaQueue();
    await this.#upload(toBase64(this.#merge(deltas)), !this.#remote.generation);
    this.#confirm([marker]);
  }

  /** Fetches what this replica lacks, and then sends what the server lacks. */
  async #exchange() {
    const earlierRefusal = this.refusal;
    const { version, pulled } = await this.#pull();
    const markers = [...this.#unsaved];
    const foreign = [...this.#foreign];
    this.#outgoing = new DeltaQueue();

    // Without local changes, the site may still lack something: it can lag, or be restored from a backup.
    if (markers.length > 0 || !this.#isReadOnly) {
      const delta = version ? this.replica.since(fromBase64(version)) : this.replica.encode();
      try {
        if (foreign.length > 0 || this.#hasNews(delta, pulled)) await this.#upload(toBase64(delta), !version);
        for (const deltas of batchesOf(foreign)) await this.#post("post", { deltas });
        this.#isReadOnly = false;
      } catch (error) {
        const hasEdits = markers.some(([page]) => !page.startsWith(DEFAULTS));
        this.#isReadOnly = isRefusal(error) && error.code === "NOPERM" && !hasEdits;
        if (!this.#isReadOnly) throw error;
      }
    }
    this.#confirm(markers);
    if (this.refusal === earlierRefusal) this.#setRefusal(undefined);
  }

  /**
   * Returns true if a delta has more than the one that the site has just sent. A delta is not empty just
   * because the site has everything: that of a text has all its deletions.
   *
   * @param {Uint8Array} delta
   * @param {Uint8Array | undefined} pulled
   */
  #hasNews(delta, pulled) {
    if (toBase64(delta) === this.#emptyDelta()) return false;
    return this.#withEmpty((site) => {
      if (pulled) site.join(pulled);
      return site.join(delta);
    });
  }

  /**
   * Sends a delta, once the device knows the generation that gets it.
   *
   * @param {string} delta
   * @param {boolean} mayBeMissing true if the site may lack the key
   */
  async #upload(delta, mayBeMissing) {
    if (mayBeMissing) await this.#post("post", { delta: this.#emptyDelta(), create: true });
    await this.#storingRemote;
    await this.#post("delta", { delta });
  }

  #emptyDelta() {
    return (this.#empty ??= toBase64(this.#withEmpty((empty) => empty.encode())));
  }

  /** Joins what this replica lacks. Returns that delta and the server's version, unless the key is missing. */
  async #pull() {
    this.#needsExchange = false;
    // Events may belong to a new state under the same key. Only the reply shows that.
    const incoming = (this.#incoming = new DeltaQueue());
    try {
      const { delta, version } = await this.#post("compare", { version: toBase64(this.replica.version()) });
      const pulled = delta ? fromBase64(delta) : undefined;
      if (pulled) this.#accept(pulled);
      if (!this.#needsExchange) incoming.deltas.forEach((later) => this.#accept(later));
      this.#defaults.yieldTo(version ? fromBase64(version) : undefined);
      this.loaded = true;
      return { version, pulled };
    } finally {
      this.#incoming = undefined;
      this.#changed();
    }
  }

  /**
   * @param {"post" | "compare" | "delta"} verb
   * @param {{ delta?: string, deltas?: string[], version?: string, create?: boolean }} body
   * @returns {Promise<{ delta?: string, version?: string }>}
   */
  async #post(verb, body) {
    const generation = (this.#sentGeneration = this.#remote.generation);
    const reply = await this.#context.connection.request({ verb, path: this.#path, body: { ...body, generation } });
    if (!this.#unwatch || !("news" in reply)) throw new Error("the reply is not valid, or no longer needed");
    if (reply.generation && reply.generation !== this.#remote.generation)
      this.#setRemote({ generation: reply.generation });
    return reply;
  }

  /** @param {Marker[]} saved */
  #confirm(saved) {
    if (saved.length === 0) return;
    this.#unmark(saved);
    void this.#copy.write(deletions(saved.map(idOf)), { saved });
    this.#changed();
  }
}

/** @param {Replica} replica */
function encodeUnlessFreed(replica) {
  try {
    return replica.encode();
  } catch {
    return undefined;
  }
}

/**
 * Returns an empty replica.
 *
 * @param {any} schema
 * @returns {Replica}
 */
function createReplica(schema) {
  let replica;
  if (typeof schema === "function") replica = schema.prototype ? new schema() : schema();
  else if (schema?.constructor === Object && Object.keys(schema).length > 0) replica = new Parts(schema);
  if (replica?.observe) return replica;
  throw new TypeError(
    "schema must be a class of quipu-crdt, such as Cart, or parts, such as { title: Text }",
  );
}
