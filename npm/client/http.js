// The channels of a link over plain HTTP, for proxies and servers that have no WebSocket.
import { EventStreams } from "./http-events.js";
import { RESPONSE_TIMEOUT_MS, SILENCE_TIMEOUT_MS, SILENT } from "./timeouts.js";

/** @import { Receiver, Transport } from "./link.js" */

/**
 * Sends a POST request, and passes the body of a successful response to `receive` piece by piece. Resolves
 * to the status and the body of an error, or to nothing if the request was aborted or the link has failed.
 *
 * @callback Fetch
 * @param {{ path: string, body: unknown, token: string, controller?: AbortController }} request
 * @param {(text: string) => void} receive
 * @returns {Promise<{ status: number, body: string } | undefined>}
 */

/**
 * A browser opens six connections to a server, and the streams of events need theirs. Further requests would
 * wait in the browser, and their timeouts would run meanwhile.
 */
const MAX_PARALLEL = 4;

/** The slowest upload that does not time out, in bytes per millisecond. */
const MIN_UPLOAD_RATE = 10;

/** A proxy may refuse a body from this size on. */
const LARGE_BODY = 64_000;

/** The statuses with which a proxy says that the site behind it is unreachable. */
const GATEWAY_ERRORS = [502, 503, 504];

/** @implements {Transport} */
export class HttpTransport {
  #site;
  #receiver;
  #streams;
  /** The token of each channel. @type {Map<number, string>} */
  #tokens = new Map();
  /** The requests that wait for their turn. A key has at most one. @type {(() => Promise<void>)[]} */
  #waiting = [];
  #running = 0;
  /** @type {Set<AbortController>} */
  #controllers = new Set();
  /** The paths whose last large request got no readable response. @type {Set<string>} */
  #suspects = new Set();
  #hasResponded = false;
  #isClosed = false;

  /**
   * @param {string} site
   * @param {string} clientId
   * @param {Receiver} receiver
   */
  constructor(site, clientId, receiver) {
    this.#site = site;
    this.#receiver = receiver;
    this.#streams = new EventStreams(this.#fetch, clientId, receiver);
  }

  /** @type {Transport["send"]} */
  send(channel, id, request) {
    if (request.verb === "auth") this.#tokens.set(channel, request.token);
    if (!("path" in request)) return this.#streams.send(channel, id, request);

    const { verb, path, body } = request;
    this.#streams.notePost(channel, path, body);
    const post = async () => {
      const token = this.#tokens.get(channel);
      if (token === undefined) return;
      let text = "";
      const response = await this.#fetch({ path, body, token }, (more) => (text += more));
      if (response) this.#receiver.deliver(channel, { id, status: response.status, body: response.body || text });
    };

    // A change does not wait until a thousand states have loaded.
    if (verb === "compare") this.#waiting.push(post);
    else this.#waiting.unshift(post);
    if (this.#running < MAX_PARALLEL) void this.#work();
  }

  /** @type {Transport["release"]} */
  release(channel) {
    this.#tokens.delete(channel);
    this.#streams.release(channel);
  }

  close() {
    this.#isClosed = true;
    this.#tokens.clear();
    this.#streams.close();
    for (const controller of this.#controllers) controller.abort();
  }

  async #work() {
    this.#running++;
    while (this.#waiting.length > 0) await this.#waiting.shift()?.();
    this.#running--;
  }

  /** @type {Fetch} */
  #fetch = async ({ path, body, token, controller = new AbortController() }, receive) => {
    if (this.#isClosed) return;
    const { signal } = controller;
    const text = JSON.stringify(body);
    /** @type {Record<string, string>} */
    const headers = token ? { authorization: `Bearer ${token}` } : {};

    const giveUp = () => this.#receiver.fail(SILENT);
    let timer = setTimeout(giveUp, RESPONSE_TIMEOUT_MS + text.length / MIN_UPLOAD_RATE);
    this.#controllers.add(controller);
    try {
      const response = await fetch(this.#site + path, { method: "POST", headers, body: text, signal });
      this.#hasResponded = true;
      if (text.length > LARGE_BODY) this.#suspects.delete(path);
      if (GATEWAY_ERRORS.includes(response.status) && !response.headers.get("content-type")?.includes("problem")) {
        throw new Error(`a proxy responds with status ${response.status}`);
      }

      const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
      let problem = "";
      while (reader) {
        const { done, value } = await reader.read();
        signal.throwIfAborted();
        if (done) break;
        clearTimeout(timer);
        timer = setTimeout(giveUp, SILENCE_TIMEOUT_MS);
        if (response.ok) receive(value);
        else problem += value;
      }
      return { status: response.status, body: problem };
    } catch (error) {
      if (signal.aborted) return;
      // A browser hides a proxy's 413 from a page of another origin. That must not stop the other keys.
      if (error instanceof TypeError && text.length > LARGE_BODY && path !== "/v1/events") {
        return await this.#explainLarge(path, token, text.length);
      }
      this.#receiver.fail(this.#failureOf(error));
    } finally {
      clearTimeout(timer);
      this.#controllers.delete(controller);
    }
  };

  /**
   * Returns a response for a large request that has failed, if a small one to the same path succeeds. The
   * first time, the network may have been at fault, so the caller tries again.
   *
   * @param {string} path
   * @param {string} token
   * @param {number} size
   */
  async #explainLarge(path, token, size) {
    const isRepeated = this.#suspects.has(path);
    if (!(await this.#fetch({ path, body: {}, token }, () => {}))) return;
    this.#suspects.add(path);

    const detail = `a request of ${size} bytes gets no response, although small ones do`;
    const cure = "raise the proxy's limit for a request, such as client_max_body_size of nginx";
    return { status: isRepeated ? 413 : 503, body: JSON.stringify({ detail, cure }) };
  }

  /** @param {unknown} error */
  #failureOf(error) {
    if (this.#hasResponded || !globalThis.location) return { message: String(error) };

    // The link's probe got a response, so the browser hides this one. It does not say why.
    const causes = `either it is down behind a proxy, or it lacks --http-origin ${location.origin}`;
    return { code: "HTTP", message: `the site's address responds, but not to this page: ${causes}` };
  }
}
