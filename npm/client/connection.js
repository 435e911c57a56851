// HTTP requests to the current site: tokens, timeouts, and the move to another site.
import { QuipuError, isRefusal } from "./errors.js";

/** @import { Options } from "./types.js" */

/** The time for a token, or for the headers of a response. An upload gets another second for each 10 kB. */
const RESPONSE_TIMEOUT_MS = 10_000;

/** The longest pause within a response. A stream of events has a keepalive every 15 s. */
const SILENCE_TIMEOUT_MS = 40_000;

export class Connection {
  /** Called when a request got no response, and the client has moved on to the next site. */
  onFailover = () => {};
  /** The reason why the last request failed, or "" after a success. */
  failure = "";
  #sites;
  /** The number of failovers so far. */
  #attempt = 0;
  #tokenOption;
  /** @type {Promise<string> | undefined} */
  #token;
  #report;
  #reported = "";
  /** @type {Set<AbortController>} */
  #requests = new Set();
  #isClosed = false;

  /**
   * @param {string[]} sites
   * @param {Options["token"]} token
   * @param {(error: QuipuError) => void} report
   */
  constructor(sites, token, report) {
    this.#sites = sites;
    this.#tokenOption = token;
    this.#report = report;
  }

  /** @returns {string | undefined} */
  get site() {
    return this.#sites[this.#attempt % this.#sites.length];
  }

  /**
   * Sends JSON, and returns the JSON of the response.
   *
   * @param {string} path
   * @param {unknown} body
   * @returns {Promise<any>}
   */
  async post(path, body) {
    let response = "";
    await this.request(path, JSON.stringify(body), (text) => (response += text));
    return JSON.parse(response || "{}");
  }

  /**
   * Sends a request, and passes the response to `receive` piece by piece. Renews a rejected token once.
   *
   * Throws a `QuipuError` if the server responds with an error, and another error if the network fails.
   *
   * @param {string} path
   * @param {string} body
   * @param {(text: string) => void} receive
   * @param {AbortController} [controller]
   */
  async request(path, body, receive, controller = new AbortController()) {
    this.#requests.add(controller);
    try {
      for (let isRetry = false; ; isRetry = true) {
        const token = (this.#token ??= this.#fetchToken());
        const error = await this.#send(path, body, await token, receive, controller);
        if (!error) return;
        if (error.status === 401 && this.#token === token) this.#token = undefined;
        if (error.status !== 401 || isRetry) throw error;
      }
    } catch (error) {
      this.failure = String(error);
      if (error instanceof QuipuError && (error.status === 401 || error.code === "TOKEN"))
        this.#reportOnce(error);
      throw error;
    } finally {
      this.#requests.delete(controller);
    }
  }

  /**
   * Reports a refusal that the caller will retry, because only a change of the server's settings can fix it.
   *
   * @param {unknown} error
   */
  reportRefusal(error) {
    if (isRefusal(error)) this.#reportOnce(error);
  }

  /** Makes the next request fetch a new token. */
  forgetToken() {
    this.#token = undefined;
  }

  /** Moves on to the next site. */
  failOver() {
    this.#attempt++;
    // Requests to a dead site would otherwise wait for their timeouts. All of them are safe to repeat.
    this.#abortRequests();
    this.onFailover();
  }

  close() {
    this.#isClosed = true;
    this.#abortRequests();
  }

  #abortRequests() {
    for (const controller of this.#requests) controller.abort();
  }

  /**
   * Returns the server's error, if there is one.
   *
   * @param {string} path
   * @param {string} body
   * @param {string} token
   * @param {(text: string) => void} receive
   * @param {AbortController} controller
   */
  async #send(path, body, token, receive, controller) {
    if (this.#isClosed) controller.abort();
    const { signal } = controller;
    const giveUp = () => this.failOver();
    let timer = setTimeout(giveUp, RESPONSE_TIMEOUT_MS + body.length / 10);
    try {
      /** @type {Record<string, string>} */
      const headers = token ? { authorization: `Bearer ${token}` } : {};
      const response = await fetch(this.site + path, { method: "POST", headers, body, signal });
      const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
      let problem = "";
      if (response.ok) this.failure = "";
      while (reader) {
        clearTimeout(timer);
        timer = setTimeout(giveUp, SILENCE_TIMEOUT_MS);
        const { done, value } = await reader.read();
        signal.throwIfAborted();
        if (done) break;
        if (response.ok) receive(value);
        else problem += value;
      }
      return response.ok ? undefined : errorOf(response.status, problem);
    } catch (error) {
      if (!signal.aborted) giveUp();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  async #fetchToken() {
    const option = this.#tokenOption ?? "";
    let timer;
    const timeout = new Promise((_, reject) => (timer = setTimeout(reject, RESPONSE_TIMEOUT_MS, "timeout")));
    try {
      const token = await Promise.race([
        (async () => (typeof option === "function" ? option() : option))(),
        timeout,
      ]);
      if (typeof token === "string" && /^[ -~]*$/.test(token.trim())) return token.trim();
      throw new TypeError("a token is a string of ASCII characters");
    } catch (error) {
      this.#token = undefined;
      throw new QuipuError("TOKEN", `no token is available (${error}); changes wait until there is one`);
    } finally {
      clearTimeout(timer);
    }
  }

  /** @param {QuipuError} error */
  #reportOnce(error) {
    if (error.message !== this.#reported) this.#report(error);
    this.#reported = error.message;
  }
}

/**
 * Converts the body of an error response (RFC 9457).
 *
 * @param {number} status
 * @param {string} body
 */
function errorOf(status, body) {
  try {
    const { code = "HTTP", detail, cure } = JSON.parse(body);
    if (detail) return new QuipuError(code, cure ? `${detail}; ${cure}` : detail, { status });
  } catch {
    // A proxy has responded.
  }
  return new QuipuError("HTTP", `the server responded with status ${status}`, { status });
}
