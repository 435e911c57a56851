// The keys that a client watches, and their events.
import { QuipuError } from "./errors.js";
import { KINDS, MAX_SOURCES } from "./http-events.js";
import { Task } from "./task.js";
import { View, includes } from "./views.js";

/** @import { Connection } from "./connection.js" */
/** @import { Keys, Notice } from "./link.js" */
/** @import { Selection } from "./views.js" */

/**
 * A receiver of the events of one key.
 *
 * @typedef {object} Watcher
 * @property {"key" | "state" | "presence"} kind the parameter of `/v1/events`, and the field of the event
 * @property {string} key
 * @property {(event: any, stream: Stream) => void} receive
 * @property {() => string[]} [sources] the sources whose positions the events must contain
 * @property {() => Selection | undefined} [selection] the part of a set or a hash that the events must contain
 */

/**
 * An unbroken sequence of events from one site.
 *
 * @typedef {{ startedAt: number }} Stream
 */

/** Keys that are opened within this time share one request. */
const BATCH_DELAY_MS = 10;

/** The pause after the server has ended a watch, which it may do again. */
const RESTART_DELAY_MS = 500;

export class Events {
  online = false;
  #connection;
  #clientId;
  #onStatus;
  /** @type {Map<string, Watcher>} */
  #watchers = new Map();
  /** The changes that the site has not confirmed, by the names of the watchers. @type {Map<string, Watcher>} */
  #added = new Map();
  /** @type {Map<string, Watcher>} */
  #removed = new Map();
  /** The sources that the site has confirmed. @type {string[]} */
  #sources = [];
  /** The selections that the site has confirmed. @type {WeakMap<Watcher, Selection>} */
  #selections = new WeakMap();
  /** The watchers whose selections may have grown. @type {Set<Watcher>} */
  #unchecked = new Set();
  /** @type {WeakMap<Watcher, View>} */
  #views = new WeakMap();
  /** @type {Stream} */
  #stream = { startedAt: Date.now() };
  #delay = BATCH_DELAY_MS;
  #sender;

  /**
   * @param {Connection} connection
   * @param {string} clientId
   * @param {(online: boolean) => void} onStatus called when events have begun or stopped to arrive
   * @param {() => void} onError called when `error` has changed
   */
  constructor(connection, clientId, onStatus, onError) {
    this.#connection = connection;
    this.#clientId = clientId;
    this.#onStatus = onStatus;
    this.#sender = new Task(() => this.#send(), connection.escalate, onError);
    if (!connection.site) this.#sender.stop();

    connection.onNotice = (notice) => this.#receive(notice);
    globalThis.addEventListener?.("online", this.#onOnline);
  }

  /** The server's reason for refusing to send events. */
  get error() {
    return this.#sender.error;
  }

  /**
   * Starts passing events to a watcher. Returns a function that stops it.
   *
   * @param {Watcher} watcher
   */
  watch(watcher) {
    const name = `${watcher.kind}=${watcher.key}`;
    this.#watchers.set(name, watcher);
    this.#added.set(name, watcher);
    this.#views.set(watcher, new View());
    this.#removed.delete(name);
    this.#changed();

    return () => {
      if (this.#watchers.get(name) !== watcher) return;
      this.#watchers.delete(name);
      this.#added.delete(name);
      this.#unchecked.delete(watcher);
      this.#removed.set(name, watcher);
      this.#changed();
    };
  }

  /** Tells the site of sources that a watcher has begun to need. */
  checkSources() {
    if (this.#newSources()) this.#sender.schedule();
  }

  /**
   * Tells the site of members that the watcher of a key has begun to need.
   *
   * @param {string} key
   */
  checkSelection(key) {
    const watcher = this.#watchers.get(`key=${key}`);
    if (!watcher) return;
    this.#unchecked.add(watcher);
    this.#sender.schedule();
  }

  /** Tries at once to connect, and presents the current token. */
  wake() {
    this.#connection.wake();
    this.#sender.wake();
  }

  close() {
    this.#sender.stop();
    this.#watchers.clear();
    this.#setOnline(false);
    globalThis.removeEventListener?.("online", this.#onOnline);
  }

  #onOnline = () => {
    this.#connection.returnToFirstSite();
    this.wake();
  };

  #changed() {
    this.#connection.setWatching(this.#watchers.size > 0);
    if (this.#watchers.size === 0) this.#setOnline(false);
    this.#sender.schedule();
  }

  /** @param {boolean} online */
  #setOnline(online) {
    if (online === this.online) return;
    this.online = online;
    this.#onStatus(online);
  }

  #neededSources() {
    const needed = [...this.#watchers.values()].flatMap((watcher) => watcher.sources?.() ?? []);
    return [...new Set(needed)].slice(0, MAX_SOURCES);
  }

  /** Returns all sources, if the site lacks one of them. */
  #newSources() {
    const sources = this.#neededSources();
    return sources.some((source) => !this.#sources.includes(source)) ? sources : undefined;
  }

  async #send() {
    await new Promise((resolve) => setTimeout(resolve, this.#delay));
    this.#delay = BATCH_DELAY_MS;
    if (this.#watchers.size === 0 && this.#removed.size === 0) return;

    const stream = this.#stream;
    try {
      await this.#unwatch();
      await this.#watch(stream);
    } catch (error) {
      this.#connection.reportRefusal(error);
      // The keys that the site already has go on, unless it has no valid token.
      if (!(error instanceof QuipuError && error.status === 429)) this.#setOnline(false);
      throw error;
    }
    if (stream === this.#stream) this.#setOnline(this.#watchers.size > 0);
  }

  async #unwatch() {
    const removed = new Map(this.#removed);
    if (removed.size === 0) return;
    await this.#connection.request({ verb: "unwatch", keys: keysOf(removed) });
    dropConfirmed(this.#removed, removed);
  }

  /** @param {Stream} stream */
  async #watch(stream) {
    const added = new Map(this.#added);
    const source = this.#newSources();
    const selections = this.#newSelections(new Set(added.values()));
    if (added.size === 0 && !source && selections.size === 0) return this.#connection.request();

    const named = [...selections].map(([{ key }, selection]) => [key, selection]);
    const collections = named.length > 0 ? Object.fromEntries(named) : undefined;
    await this.#connection.request({ verb: "watch", keys: { ...keysOf(added), source, collections, client: this.#clientId } });
    if (stream !== this.#stream) return;

    dropConfirmed(this.#added, added);
    this.#sources = source ?? this.#sources;
    for (const [watcher, selection] of selections) this.#selections.set(watcher, selection);
  }

  /**
   * Returns the selections that the site lacks.
   *
   * @param {Set<Watcher>} added
   */
  #newSelections(added) {
    /** @type {Map<Watcher, Selection>} */
    const selections = new Map();
    for (const watcher of new Set([...added, ...this.#unchecked])) {
      const needed = watcher.selection?.();
      if (needed && (added.has(watcher) || !includes(this.#selections.get(watcher), needed))) selections.set(watcher, needed);
      else this.#unchecked.delete(watcher);
    }
    return selections;
  }

  /** @param {Exclude<Notice, { id: number }>} notice */
  #receive(notice) {
    if ("event" in notice) return this.#dispatch(notice.event);
    if ("watch" in notice && notice.watch === "expired") {
      this.#connection.forgetToken();
      return this.#sender.wake();
    }

    if ("watch" in notice) this.#delay = RESTART_DELAY_MS;
    this.#stream = { startedAt: Date.now() };
    this.#added = new Map(this.#watchers);
    this.#removed.clear();
    this.#sources = [];
    this.online = false;
    // The site may have changed, also while the client was offline.
    this.#onStatus(false);
    this.#sender.schedule();
  }

  /** @param {Record<string, unknown>} event */
  #dispatch(event) {
    if (typeof event.outage === "string") {
      return this.#connection.escalate(new QuipuError(event.outage.split(" ")[0], event.outage, { status: 503 }));
    }

    for (const kind of KINDS) {
      const watcher = typeof event[kind] === "string" && this.#watchers.get(`${kind}=${event[kind]}`);
      if (!watcher) continue;
      this.#setOnline(true);

      const whole = this.#views.get(watcher)?.expand(event);
      if (!whole) continue;
      if (this.#lacksSource(whole, watcher)) this.checkSources();
      else watcher.receive(whole, this.#stream);
    }
  }

  /**
   * Returns true for a value that was read before the site knew of a source. It does not say which commands
   * it contains, and the site sends it again.
   *
   * @param {{ sources?: Record<string, number>, error?: string }} event
   * @param {Watcher} watcher
   */
  #lacksSource({ sources = {}, error }, watcher) {
    const missing = error ? [] : (watcher.sources?.() ?? []).filter((source) => !(source in sources));
    return missing.length > 0 && this.#neededSources().some((source) => missing.includes(source));
  }
}

/** @param {Map<string, Watcher>} watchers */
function keysOf(watchers) {
  /** @type {Keys} */
  const keys = {};
  for (const { kind, key } of watchers.values()) (keys[kind] ??= []).push(key);
  return keys;
}

/**
 * Removes the changes that were sent. A key that has got another watcher meanwhile stays.
 *
 * @param {Map<string, Watcher>} waiting
 * @param {Map<string, Watcher>} sent
 */
function dropConfirmed(waiting, sent) {
  for (const [name, watcher] of sent) if (waiting.get(name) === watcher) waiting.delete(name);
}
