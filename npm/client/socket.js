// The channels of a link on a WebSocket. `server/quipu-server/src/http/protocol.md` describes the protocol.
import { RESPONSE_TIMEOUT_MS, SILENCE_TIMEOUT_MS, SILENT } from "./timeouts.js";

/** @import { Receiver, Request, Transport } from "./link.js" */

const OPEN_TIMEOUT_MS = 5000;

/** The size of a message, in UTF-16 code units. The server answers each, which shows that an upload goes on. */
const MAX_MESSAGE = 16_000;

/** The server accepts a line of this length from everybody. After a longer one, it may forget the `select`. */
const SAFE_LINE = 20_000;

/**
 * Returns an open socket to a site, or nothing if that fails.
 *
 * @param {string} site
 * @param {AbortSignal} signal
 * @returns {Promise<WebSocket | undefined>}
 */
export function openSocket(site, signal) {
  return new Promise((resolve) => {
    signal.throwIfAborted();
    const socket = new WebSocket(`${site.replace(/^http/, "ws")}/v1/socket`);

    /** @param {boolean} isOpen */
    const finish = (isOpen) => {
      clearTimeout(timer);
      signal.removeEventListener("abort", giveUp);
      socket.onerror = () => {};
      if (!isOpen) socket.close();
      resolve(isOpen ? socket : undefined);
    };
    const giveUp = () => finish(false);

    const timer = setTimeout(giveUp, OPEN_TIMEOUT_MS);
    signal.addEventListener("abort", giveUp);
    socket.onopen = () => finish(true);
    socket.onerror = giveUp;
  });
}

/** @implements {Transport} */
export class SocketTransport {
  #socket;
  #receiver;
  /** The lines of the current turn of the event loop. They are sent together. */
  #output = "";
  /** The beginning of a line whose end has not arrived. */
  #input = "";
  /** For each channel, its unanswered requests, with the body that a reply without one stands for. */
  #pending = /** @type {Map<number, Map<number, string>>} */ (new Map());
  /** For each channel, the arguments of its last `select`. @type {Map<number, string>} */
  #selected = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #watchdog;
  #isClosed = false;

  /**
   * @param {WebSocket} socket
   * @param {Receiver} receiver
   */
  constructor(socket, receiver) {
    this.#socket = socket;
    this.#receiver = receiver;
    socket.onmessage = ({ data }) => this.#receive(String(data));
    socket.onclose = () => receiver.fail({ message: "the connection was closed" });
  }

  /** @type {Transport["send"]} */
  send(channel, id, request) {
    const wasIdle = this.#isIdle();
    const usual = request.verb === "delta" ? JSON.stringify({ news: true, generation: request.body.generation }) : "";
    this.#pending.set(channel, (this.#pending.get(channel) ?? new Map()).set(id, usual));
    if (wasIdle) this.#resetWatchdog();

    const text = this.#encode(channel, request);
    if (text.length > SAFE_LINE) this.#selected.delete(channel);
    this.#write(`${channel} ${id} ${text}`);
  }

  /** @type {Transport["release"]} */
  release(channel) {
    this.#pending.delete(channel);
    this.#selected.delete(channel);
    this.#resetWatchdog();
    this.#write(`${channel} 0 close`);
  }

  close() {
    this.#isClosed = true;
    clearTimeout(this.#watchdog);
    this.#socket.onmessage = this.#socket.onclose = null;
    this.#socket.close();
  }

  /**
   * Returns the verb and the arguments of a request.
   *
   * @param {number} channel
   * @param {Request} request
   */
  #encode(channel, request) {
    if (request.verb === "auth") return `auth ${request.token}`;
    if ("keys" in request) return `${request.verb} ${JSON.stringify(request.keys)}`;

    const { verb, path, body } = request;
    if (verb === "compare") return `compare ${path} ${body.version} ${body.generation ?? ""}`;
    if (verb === "post" || !body.generation || path.length > SAFE_LINE) return `post ${path} ${JSON.stringify(body)}`;

    const target = `${path} ${body.generation}`;
    if (this.#selected.get(channel) !== target) this.#write(`${channel} 0 select ${target}`);
    this.#selected.set(channel, target);
    return `delta ${body.delta}`;
  }

  /** @param {string} line */
  #write(line) {
    if (!this.#output) queueMicrotask(() => this.#flush());
    this.#output += `${line}\n`;
  }

  #flush() {
    const text = this.#output;
    this.#output = "";
    for (let start = 0; start < text.length && !this.#isClosed; ) {
      let end = start + MAX_MESSAGE;
      // A message is UTF-8, which cannot encode half of a surrogate pair.
      if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++;
      this.#socket.send(text.slice(start, end));
      start = end;
    }
  }

  /** @param {string} text */
  #receive(text) {
    const lines = text.split("\n");
    lines[0] = this.#input + lines[0];
    this.#input = lines.pop() ?? "";
    try {
      for (const line of lines) if (line) this.#dispatch(line);
    } catch (error) {
      this.#receiver.fail({ code: "HTTP", message: `the site has sent something unexpected (${error})` });
    }
    this.#resetWatchdog();
  }

  /** @param {string} line */
  #dispatch(line) {
    const [, number, id, word, body] = /^(\d+) (\d+) (\w+) ?(.*)$/s.exec(line) ?? [];
    if (!word) throw new SyntaxError(line.slice(0, 50));
    const channel = Number(number);

    if (word === "event") return this.#receiver.deliver(channel, { event: JSON.parse(body) });
    if (word === "expired" || word === "ended") return this.#receiver.deliver(channel, { watch: word });

    const pending = this.#pending.get(channel);
    const usual = pending?.get(Number(id));
    if (usual === undefined) return;
    pending?.delete(Number(id));
    this.#receiver.deliver(channel, { id: Number(id), status: Number(word), body: body || usual });
  }

  #isIdle() {
    return [...this.#pending.values()].every((requests) => requests.size === 0);
  }

  #resetWatchdog() {
    clearTimeout(this.#watchdog);
    if (this.#isClosed) return;
    const timeout = this.#isIdle() ? SILENCE_TIMEOUT_MS : RESPONSE_TIMEOUT_MS;
    this.#watchdog = setTimeout(() => this.#receiver.fail(SILENT), timeout);
  }
}
