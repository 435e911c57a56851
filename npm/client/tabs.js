// Lets the tabs of a browser share its connection.
//
// The tab that holds a Web Lock is the *leader*, and has the links. It relays the channels of the others, and
// knows nothing about their keys or tokens. When it closes or crashes, the next tab gets the lock. When it
// stops answering, as a suspended tab does, another one steals the lock.
//
// Two leaders for a moment are harmless. So a page without Web Locks, which need HTTPS, works too: there, a tab
// leads when nobody answers it.
import { randomId } from "./bytes.js";

/** @import { Channel, Notice, OpenChannel, Request } from "./link.js" */

/**
 * A message between tabs. Each `send` is answered, so that its tab knows that the leader is alive.
 *
 * @typedef {{ type: "ask" }
 *   | { type: "lead" | "resign", leader: string }
 *   | { type: "send", leader: string, channel: string, site?: string, requests: [number, Request][] }
 *   | { type: "notices", channel: string, notices: Notice[] }
 *   | { type: "close", channel: string }} Message
 */

/**
 * The channel of this tab's client.
 *
 * @typedef {object} OwnChannel
 * @property {string} id
 * @property {string} site
 * @property {(notice: Notice) => void} receive
 * @property {[number, Request][]} unsent
 * @property {boolean} isAttached true once a leader has got requests of it
 * @property {Channel} [direct] present if this tab is that leader
 */

const ANSWER_TIMEOUT_MS = 4000;

/** The time for an answer while no leader is known, and no lock can tell whether there is one. */
const ELECTION_TIMEOUT_MS = 300;

const PING_INTERVAL_MS = 15_000;

/** The time after which a silent tab counts as crashed. A hidden one may run its timers once a minute. */
const GUEST_TIMEOUT_MS = 150_000;

const MOVED = { closed: { message: "another tab has taken over the connection", isLocal: true } };

export class Tabs {
  #id = randomId();
  #name;
  #openLink;
  #broadcast;
  /** @type {string | undefined} */
  #leader;
  /** @type {OwnChannel | undefined} */
  #own;
  /** The channels of other tabs, while this one leads. */
  #guests = /** @type {Map<string, { channel: Channel, timer?: ReturnType<typeof setTimeout> }>} */ (new Map());
  /** The notices of this turn of the event loop, by channel. @type {Map<string, Notice[]>} */
  #notices = new Map();
  /** Aborting it releases the lock, or leaves the queue for it. @type {AbortController | undefined} */
  #candidacy;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #deadline;
  #isSuspended = false;
  #ping = setInterval(() => this.#flush(), PING_INTERVAL_MS);
  #closed = new AbortController();

  /**
   * @param {string} name the same in all tabs that share a connection
   * @param {OpenChannel} openLink
   */
  constructor(name, openLink) {
    // The number is that of the messages, since tabs can run different releases.
    this.#name = `quipu-connection-1:${name}`;
    this.#openLink = openLink;
    this.#broadcast = new BroadcastChannel(this.#name);
    this.#broadcast.onmessage = ({ data }) => this.#hear(data);

    const options = { capture: true, signal: this.#closed.signal };
    for (const event of ["pagehide", "freeze"]) addEventListener(event, () => this.#suspend(), options);
    for (const event of ["pageshow", "resume"]) addEventListener(event, () => this.#resume(), options);
  }

  /** @type {OpenChannel} */
  open = (site, receive) => {
    /** @type {OwnChannel} */
    const own = { id: randomId(), site, receive, unsent: [], isAttached: false };
    this.#own = own;
    return {
      send: (id, request) => {
        if (own.unsent.push([id, request]) === 1) queueMicrotask(() => this.#flush());
      },
      close: () => this.#own === own && this.#detach(),
    };
  };

  close() {
    this.#suspend();
    this.#closed.abort();
    clearInterval(this.#ping);
    this.#broadcast.close();
  }

  /** @param {Message} message */
  #post(message) {
    if (!this.#closed.signal.aborted) this.#broadcast.postMessage(message);
  }

  /** @param {Message} message */
  #hear(message) {
    if (this.#isSuspended) return;
    switch (message.type) {
      case "ask":
        return this.#leader === this.#id && this.#post({ type: "lead", leader: this.#id });
      case "lead":
        return this.#follow(message.leader);
      case "resign":
        return this.#leader === message.leader && this.#follow(undefined);
      case "send":
        return this.#leader === this.#id && message.leader === this.#id && this.#relay(message);
      case "notices":
        return this.#own?.id === message.channel && this.#accept(this.#own, message.notices);
      case "close":
        return this.#dropGuest(message.channel);
    }
  }

  // This tab's channel

  /** Passes the waiting requests to the leader. Without any, it asks whether the leader is alive. */
  #flush() {
    const own = this.#own;
    if (!own || this.#isSuspended) return;
    if (!this.#candidacy) this.#requestLock(false);

    if (!this.#leader) {
      this.#post({ type: "ask" });
      return this.#expectAnswer(navigator.locks ? ANSWER_TIMEOUT_MS : ELECTION_TIMEOUT_MS);
    }

    const requests = own.unsent.splice(0);
    const site = own.isAttached ? undefined : own.site;
    own.isAttached = true;
    if (this.#leader === this.#id) {
      own.direct ??= this.#openLink(own.site, (notice) => this.#accept(own, [notice]));
      for (const [id, request] of requests) own.direct.send(id, request);
    } else {
      this.#post({ type: "send", leader: this.#leader, channel: own.id, site, requests });
      this.#expectAnswer(ANSWER_TIMEOUT_MS);
    }
  }

  /**
   * @param {OwnChannel} own
   * @param {Notice[]} notices
   */
  #accept(own, notices) {
    this.#expectNothing();
    for (const notice of notices) {
      if (this.#own !== own) return;
      if ("closed" in notice) this.#detach();
      own.receive(notice);
    }
  }

  #detach() {
    const own = this.#own;
    this.#own = undefined;
    this.#expectNothing();
    if (own?.direct) own.direct.close();
    else if (own?.isAttached) this.#post({ type: "close", channel: own.id });
  }

  /** @param {number} timeout */
  #expectAnswer(timeout) {
    this.#deadline ??= setTimeout(() => {
      this.#deadline = undefined;
      this.#requestLock(true);
    }, timeout);
  }

  #expectNothing() {
    clearTimeout(this.#deadline);
    this.#deadline = undefined;
  }

  // The election

  /** @param {boolean} steal */
  #requestLock(steal) {
    this.#candidacy?.abort();
    const candidacy = (this.#candidacy = new AbortController());
    const { signal } = candidacy;

    const lead = async () => {
      if (signal.aborted) return;
      this.#post({ type: "lead", leader: this.#id });
      this.#follow(this.#id);
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    };
    const leadWithoutLock = () => void (steal && lead());
    if (!navigator.locks) return leadWithoutLock();

    navigator.locks.request(this.#name, steal ? { steal } : { signal }, lead).catch((error) => {
      if (signal.aborted) return;
      // A browser that blocks a site's storage refuses its locks too.
      if (error.name !== "AbortError") leadWithoutLock();
      else if (this.#leader === this.#id) this.#follow(undefined);
    });
  }

  /** @param {string | undefined} leader */
  #follow(leader) {
    if (leader === this.#leader) return;
    if (this.#leader === this.#id) this.#resign();
    this.#leader = leader;
    this.#expectNothing();

    if (this.#own?.isAttached) this.#accept(this.#own, [MOVED]);
    else this.#flush();
  }

  #resign() {
    this.#post({ type: "resign", leader: this.#id });
    for (const id of this.#guests.keys()) this.#dropGuest(id);
    this.#withdraw();
  }

  #withdraw() {
    this.#candidacy?.abort();
    this.#candidacy = undefined;
  }

  #suspend() {
    this.#isSuspended = true;
    this.#follow(undefined);
    this.#expectNothing();
    this.#withdraw();
  }

  #resume() {
    this.#isSuspended = false;
    this.#flush();
  }

  // The channels of other tabs

  /** @param {Extract<Message, { type: "send" }>} message */
  #relay({ channel: id, site, requests }) {
    if (site) this.#guests.set(id, { channel: this.#openLink(site, (notice) => this.#notify(id, [notice])) });
    const guest = this.#guests.get(id);
    this.#notify(id, guest ? [] : [MOVED]);
    if (!guest) return;

    clearTimeout(guest.timer);
    guest.timer = setTimeout(() => {
      this.#dropGuest(id);
      this.#notify(id, [MOVED]);
    }, GUEST_TIMEOUT_MS);
    for (const [number, request] of requests) guest.channel.send(number, request);
  }

  /**
   * @param {string} id
   * @param {Notice[]} notices
   */
  #notify(id, notices) {
    if (this.#notices.size === 0) {
      queueMicrotask(() => {
        this.#notices.forEach((notices, channel) => this.#post({ type: "notices", channel, notices }));
        this.#notices.clear();
      });
    }

    const waiting = this.#notices.get(id) ?? [];
    waiting.push(...notices);
    this.#notices.set(id, waiting);
  }

  /** @param {string} id */
  #dropGuest(id) {
    const guest = this.#guests.get(id);
    this.#guests.delete(id);
    clearTimeout(guest?.timer);
    guest?.channel.close();
  }
}
