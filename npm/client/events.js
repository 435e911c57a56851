// The one stream of server-sent events of a client, for all of its keys.
import { QuipuError } from "./errors.js";
import { Slot } from "./slot.js";
import { backoff } from "./task.js";

/** @import { Connection } from "./connection.js" */

/**
 * A receiver of the events of one key.
 *
 * @typedef {object} Watcher
 * @property {"key" | "state" | "presence"} kind the parameter of `/v1/events`, and the field of the event
 * @property {string} key
 * @property {(event: any, stream: object) => void} receive `stream` identifies the connection
 * @property {() => string[]} [sources] the sources whose positions the events must contain
 */

/** The server's limit. */
const MAX_SOURCES = 100;

/** Keys that are opened within this time share one request. */
const REOPEN_DELAY_MS = 10;

/** A stream that lasted this long resets the backoff. */
const STABLE_AFTER_MS = 1000;

export class EventStream {
  online = false;
  #connection;
  #clientId;
  #onStatus;
  #slot;
  /** @type {Map<string, Watcher>} */
  #watchers = new Map();
  /** @type {{ controller: AbortController, sources: string[] } | undefined} */
  #current;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #failures = 0;
  reopen = () => this.#restart(REOPEN_DELAY_MS);

  /**
   * @param {Connection} connection
   * @param {string} clientId
   * @param {(hasOpened: boolean) => void} onStatus called when a stream has opened or ended
   */
  constructor(connection, clientId, onStatus) {
    this.#connection = connection;
    this.#clientId = clientId;
    this.#onStatus = onStatus;
    this.#slot = new Slot(this.reopen);
    connection.onFailover = () => this.#fail();
    for (const name of ["online", "offline"]) globalThis.addEventListener?.(name, this.reopen);
  }

  /**
   * Starts passing events to a watcher. Returns a function that stops it.
   *
   * @param {Watcher} watcher
   */
  watch(watcher) {
    const name = `${watcher.kind}=${watcher.key}`;
    this.#watchers.set(name, watcher);
    this.reopen();
    return () => {
      if (this.#watchers.get(name) === watcher && this.#watchers.delete(name)) this.reopen();
    };
  }

  /** Opens a new stream if the current one lacks a source that a watcher needs. */
  checkSources() {
    const current = this.#current;
    if (current && this.#sources().some((source) => !current.sources.includes(source))) this.reopen();
  }

  close() {
    this.#watchers.clear();
    this.#restart(0);
    this.#slot.close();
    for (const name of ["online", "offline"]) globalThis.removeEventListener?.(name, this.reopen);
  }

  #sources() {
    const sources = [...this.#watchers.values()].flatMap((watcher) => watcher.sources?.() ?? []);
    return [...new Set(sources)].slice(0, MAX_SOURCES);
  }

  /** @param {number} delay */
  #restart(delay) {
    this.#current?.controller.abort();
    this.#current = undefined;
    clearTimeout(this.#timer);
    if (this.#watchers.size > 0 && this.#slot.isHeld && this.#connection.site) {
      this.#timer = setTimeout(() => this.#read(), delay);
    } else {
      this.#setOnline(false);
    }
  }

  #fail() {
    this.#restart(backoff(this.#failures++));
    this.#setOnline(false);
  }

  /** @param {boolean} online */
  #setOnline(online) {
    this.online = online;
    this.#onStatus(online);
  }

  async #read() {
    const stream = { controller: new AbortController(), sources: this.#sources() };
    this.#current = stream;
    // Proxies limit an address to a few kilobytes, so the keys are in the body.
    /** @type {Record<string, string[]>} */
    const keys = { key: [], state: [], presence: [], source: stream.sources };
    for (const { kind, key } of this.#watchers.values()) keys[kind].push(key);
    const body = JSON.stringify({ ...keys, client: this.#clientId });
    let openedAt = Infinity;
    let unfinished = "";
    /** @param {string} text */
    const receive = (text) => {
      const lines = (unfinished + text).split("\n");
      unfinished = lines.pop() ?? "";
      if (Date.now() - openedAt > STABLE_AFTER_MS) this.#failures = 0;
      for (const line of lines) {
        if (!line.startsWith("data:") || this.#current !== stream) continue;
        if (openedAt === Infinity) {
          openedAt = Date.now();
          this.#setOnline(true);
        }
        this.#dispatch(JSON.parse(line.slice("data:".length)), stream);
      }
    };
    let failure;
    try {
      await this.#connection.request("/v1/events", body, receive, stream.controller);
    } catch (error) {
      failure = error;
    }
    const wasStable = Date.now() - openedAt > STABLE_AFTER_MS;
    if (wasStable) this.#failures = 0;
    if (this.#current !== stream) return;
    this.#connection.reportRefusal(failure);
    // The server ends a stream when its token expires, which is no reason to leave the site.
    if (!failure && wasStable) this.reopen();
    else if (failure instanceof QuipuError && (failure.status ?? 0) < 500) this.#fail();
    else this.#connection.failOver();
  }

  /**
   * @param {Record<string, unknown>} event
   * @param {object} stream
   */
  #dispatch(event, stream) {
    for (const kind of ["key", "state", "presence"]) {
      const key = event[kind];
      if (typeof key === "string") this.#watchers.get(`${kind}=${key}`)?.receive(event, stream);
    }
  }
}
