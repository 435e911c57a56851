// Short-lived values of the clients at a key, such as names and cursors.
//
// The server stores nothing. Each client publishes its value when it changes, when another client joins, and
// at an interval. Receivers drop a value when its client leaves or falls silent.
import { bindMembers } from "./bind.js";
import { jsonBytes } from "./bytes.js";
import { QuipuError, fromReply, isRefusal } from "./errors.js";
import { Observable } from "./observable.js";
import { Task } from "./task.js";

/** @import { Context } from "./client.js" */
/** @import * as api from "./types.js" */

/**
 * @template T
 * @typedef {object} PresenceEvent
 * @property {string} client
 * @property {string} [user]
 * @property {number} number
 * @property {T} value
 * @property {true} [joined] replaces `number` and `value`, as `left` and `error` do
 * @property {true} [left]
 * @property {string} [error]
 */

const MAX_BYTES = 4000;
const HEARTBEAT_MS = 30_000;

/** A hidden tab may run its timers only once a minute. */
const SILENCE_MS = 90_000;

/** A client that reconnects within this time does not disappear. */
const LEAVE_DELAY_MS = 1500;

/** The shortest time between two requests, so that a moving cursor stays within the rate limit. */
const THROTTLE_MS = 50;

/**
 * The number of the last value. It is shared, so that it also grows when a key is released and joined again.
 * It follows the clock, which leaves gaps for the tab that withdraws a value on this one's behalf.
 */
let lastNumber = 0;

/**
 * @template T
 * @implements {api.Presence<T>}
 */
export class Presence {
  /** @type {readonly api.Peer<T>[]} */
  value = Object.freeze([]);
  #context;
  #key;
  #onRelease;
  #holders = 1;
  /** @type {string | undefined} */
  #ownJson;
  /** @type {Map<string, { peer: api.Peer<T>, number: number, timer?: ReturnType<typeof setTimeout> }>} */
  #peers = new Map();
  #publisher = new Task(() => this.#publish());
  #heartbeat = setInterval(() => this.#publisher.schedule(), HEARTBEAT_MS);
  #unwatch;
  #isConnected = false;
  #observable = new Observable(() => [this.value]);
  subscribe = this.#observable.subscribe;

  /**
   * @param {Context} context
   * @param {string} key
   * @param {() => void} onRelease
   */
  constructor(context, key, onRelease) {
    this.#context = context;
    this.#key = key;
    this.#onRelease = onRelease;
    bindMembers(this);
    this.#unwatch = context.events.watch({ kind: "presence", key, receive: (event) => this.#receive(event) });
  }

  /** @param {T | null} value */
  set(value) {
    const json = JSON.stringify(value);
    if (json === undefined) throw new TypeError("value must be JSON, or null");
    if (jsonBytes(value) > MAX_BYTES)
      throw new RangeError(`value must have at most ${MAX_BYTES} bytes as JSON`);
    if (json === this.#ownJson) return;
    this.#ownJson = json;
    this.#publisher.schedule();
  }

  /** Notes that the key is opened once more. */
  hold() {
    this.#holders++;
    return this;
  }

  release() {
    if (--this.#holders === 0) this.close();
  }

  close() {
    this.#unwatch();
    this.#publisher.stop();
    clearInterval(this.#heartbeat);
    for (const id of this.#peers.keys()) this.#drop(id);
    this.#onRelease();
  }

  /** Drops the peers soon, because their departures would go unnoticed. */
  disconnected() {
    if (this.#isConnected) for (const id of this.#peers.keys()) this.#dropAfter(id, LEAVE_DELAY_MS);
    this.#isConnected = false;
  }

  async #publish() {
    const { connection, events, id, report } = this.#context;
    if (this.#ownJson === undefined || !events.online) return;
    lastNumber = Math.max(lastNumber + 2, Date.now());
    const body = { client: id, number: lastNumber, value: JSON.parse(this.#ownJson) };
    try {
      await connection.post(`/v1/presence/${encodeURIComponent(this.#key)}`, body);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      report(new QuipuError(error.code, error.message, { key: this.#key, status: error.status }));
    }
    await new Promise((resolve) => setTimeout(resolve, THROTTLE_MS));
  }

  /** @param {PresenceEvent<T>} event */
  #receive({ client, user, number, value, joined, left, error }) {
    if (error) return this.#context.report(fromReply(error, this.#key));
    this.#isConnected = true;
    const isOwn = client === this.#context.id;
    // Everybody sees a client's ID, and could send it as their own. The server vouches only for the user.
    const id = JSON.stringify([user, client]);
    // The end of this client's previous stream can be announced after the start of the new one.
    if (joined || (left && isOwn)) this.#publisher.wake();
    if (joined || isOwn) return;
    if (left) return this.#dropAfter(id, LEAVE_DELAY_MS);
    const known = this.#peers.get(id);
    if (known && number <= known.number) return;
    const isSame = known && JSON.stringify(known.peer.value) === JSON.stringify(value);
    this.#peers.set(id, { ...known, peer: isSame ? known.peer : Object.freeze({ id: client, user, value }), number });
    this.#dropAfter(id, SILENCE_MS);
    this.#update();
  }

  /**
   * @param {string} id
   * @param {number} delay
   */
  #dropAfter(id, delay) {
    const known = this.#peers.get(id);
    if (!known) return;
    clearTimeout(known.timer);
    known.timer = setTimeout(() => this.#drop(id), delay);
  }

  /** @param {string} id */
  #drop(id) {
    clearTimeout(this.#peers.get(id)?.timer);
    this.#peers.delete(id);
    this.#update();
  }

  #update() {
    const peers = [...this.#peers.values()].map(({ peer }) => peer).filter((peer) => peer.value !== null);
    if (peers.length === this.value.length && peers.every((peer, index) => peer === this.value[index]))
      return;
    this.value = Object.freeze(peers);
    this.#observable.check();
  }
}
