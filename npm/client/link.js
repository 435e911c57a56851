// The connections of a browser: one *link* for each site in use, with a *channel* for each client.
//
// A link is a WebSocket if possible, and plain HTTP otherwise. It never repeats a request or changes the site.
// When it fails, it closes its channels, and each client decides what to do.
import { HttpTransport } from "./http.js";
import { SocketTransport, openSocket } from "./socket.js";

/** @import { Selection } from "./views.js" */

/**
 * The keys of a `watch`, as `/v1/events` names them.
 *
 * @typedef {object} Keys
 * @property {string[]} [key]
 * @property {string[]} [state]
 * @property {string[]} [presence]
 * @property {string[]} [source]
 * @property {Record<string, Selection>} [collections]
 * @property {string} [client]
 */

/**
 * `compare` and `delta` are posts to a state that have only a version or a delta beside the generation.
 *
 * @typedef {{ verb: "auth", token: string }
 *   | { verb: "watch", keys: Keys }
 *   | { verb: "unwatch", keys: Keys }
 *   | { verb: "post" | "compare" | "delta", path: string, body: Record<string, any> }} Request
 */

/**
 * The reason why a channel has closed.
 *
 * @typedef {object} Failure
 * @property {string} message
 * @property {string} [code] present if the application should hear of it; an unreachable site is normal
 * @property {boolean} [isLocal] true if the cause is on this device, so that another site would not help
 */

/**
 * A message to a client: a reply, an event, an interruption of the events, or the end of the channel.
 * After `expired`, the events go on with the next token. After `ended`, all keys must be watched again.
 *
 * @typedef {{ id: number, status: number, body: string }
 *   | { event: Record<string, unknown> }
 *   | { watch: "expired" | "ended" }
 *   | { closed: Failure }} Notice
 */

/**
 * @typedef {object} Channel
 * @property {(id: number, request: Request) => void} send
 * @property {() => void} close
 */

/** @typedef {(site: string, receive: (notice: Notice) => void) => Channel} OpenChannel */

/**
 * @typedef {object} Transport
 * @property {(channel: number, id: number, request: Request) => void} send
 * @property {(channel: number) => void} release
 * @property {() => void} close
 */

/**
 * The callbacks through which a transport reports to its link.
 *
 * @typedef {object} Receiver
 * @property {(channel: number, notice: Notice) => void} deliver
 * @property {(failure: Failure) => void} fail
 */

const PROBE_TIMEOUT_MS = 8000;

/** The delays after which a link on HTTP tries a WebSocket again. The last one is repeated. */
const UPGRADE_DELAYS_MS = [5000, 60_000, 600_000];

/**
 * Returns a function that opens channels. Those to one site share a link.
 *
 * @param {string} clientId the public ID of the page that holds the links
 * @returns {OpenChannel}
 */
export function links(clientId) {
  /** @type {Map<string, Link>} */
  const bySite = new Map();
  return (site, receive) => {
    const link = bySite.get(site) ?? new Link(site, clientId, () => bySite.delete(site));
    bySite.set(site, link);
    return link.open(receive);
  };
}

class Link {
  /** @type {Map<number, (notice: Notice) => void>} */
  #channels = new Map();
  #lastChannel = 0;
  /** @type {Transport | undefined} */
  #transport;
  /** The requests that wait for the transport. A client sends only its `auth` before that has a reply. */
  #waiting = /** @type {[channel: number, id: number, request: Request][]} */ ([]);
  #ended = new AbortController();

  /**
   * @param {string} site
   * @param {string} clientId
   * @param {() => void} onEnd
   */
  constructor(site, clientId, onEnd) {
    const { signal } = this.#ended;
    signal.addEventListener("abort", onEnd);

    // A connection can look open for a long time after its network has gone.
    const onOffline = () => this.#fail({ message: "the device is offline", isLocal: true });
    globalThis.addEventListener?.("offline", onOffline, { signal });

    this.#connect(site, clientId).catch((error) => this.#fail({ message: String(error) }));
  }

  /**
   * @param {(notice: Notice) => void} receive
   * @returns {Channel}
   */
  open(receive) {
    const channel = ++this.#lastChannel;
    this.#channels.set(channel, receive);
    return {
      send: (id, request) => {
        if (!this.#channels.has(channel)) return;
        if (this.#transport) this.#transport.send(channel, id, request);
        else this.#waiting.push([channel, id, request]);
      },
      close: () => {
        if (!this.#channels.delete(channel)) return;
        if (this.#channels.size === 0) this.#end();
        else this.#transport?.release(channel);
      },
    };
  }

  /**
   * @param {string} site
   * @param {string} clientId
   */
  async #connect(site, clientId) {
    const { signal } = this.#ended;
    let socket = await openSocket(site, signal);

    // A browser does not tell why a WebSocket has failed. If the site is up and it fails again, a proxy refuses it.
    if (!socket) {
      await probe(site, signal);
      socket = await openSocket(site, signal);
    }
    if (signal.aborted) return socket?.close();

    /** @type {Receiver} */
    const receiver = {
      deliver: (channel, notice) => this.#channels.get(channel)?.(notice),
      fail: (failure) => this.#fail(failure),
    };
    this.#transport = socket ? new SocketTransport(socket, receiver) : new HttpTransport(site, clientId, receiver);
    for (const [channel, id, request] of this.#waiting.splice(0)) {
      if (this.#channels.has(channel)) this.#transport.send(channel, id, request);
    }
    if (!socket) await this.#upgradeLater(site);
  }

  /**
   * Ends the link once a WebSocket opens, so that its clients reconnect with one. The refusal may have been
   * temporary: the site may have been restarting.
   *
   * @param {string} site
   */
  async #upgradeLater(site) {
    const { signal } = this.#ended;
    for (let attempt = 0; ; attempt++) {
      await sleep(UPGRADE_DELAYS_MS[Math.min(attempt, UPGRADE_DELAYS_MS.length - 1)], signal);
      if (signal.aborted) return;

      const socket = await openSocket(site, signal);
      if (!socket) continue;
      socket.close();
      return this.#fail({ message: "the site accepts a WebSocket now", isLocal: true });
    }
  }

  /** @param {Failure} failure */
  #fail(failure) {
    const receivers = [...this.#channels.values()];
    this.#channels.clear();
    this.#end();
    for (const receive of receivers) receive({ closed: failure });
  }

  #end() {
    this.#ended.abort();
    this.#transport?.close();
    this.#transport = undefined;
  }
}

/**
 * Throws unless a site responds to plain HTTP.
 *
 * @param {string} site
 * @param {AbortSignal} ended
 */
async function probe(site, ended) {
  ended.throwIfAborted();
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(new Error("no response")), PROBE_TIMEOUT_MS);
  ended.addEventListener("abort", () => controller.abort());
  try {
    const { status } = await fetch(`${site}/health`, { mode: "no-cors", signal: controller.signal });
    if (status >= 500) throw new Error(`the site responds with status ${status}`);
  } finally {
    clearTimeout(timer);
    controller.abort();
  }
}

/**
 * Resolves after a delay, or as soon as the signal is aborted.
 *
 * @param {number} delay
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
function sleep(delay, signal) {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const wake = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, delay);
    signal.addEventListener("abort", wake);
  });
}
