// A client's requests to its current site: tokens, reconnecting, and the move to another site.
import { QuipuError, isRefusal } from "./errors.js";
import { backoff } from "./task.js";
import { LASTING_MS } from "./timeouts.js";

/** @import { Credentials } from "./credentials.js" */
/** @import { Failure, Notice, OpenChannel, Request } from "./link.js" */

/** A channel that has lasted this long resets the backoff. */
const STABLE_AFTER_MS = 1000;

/** The time after which a channel without requests or watched keys is closed. */
const IDLE_TIMEOUT_MS = 1000;

/** The longest time for which the client stays at a site that keeps answering with errors. */
const MAX_STAY_MS = 60_000;

/** The time for which an error is not reported again. */
const REPORT_INTERVAL_MS = 60_000;

export class Connection {
  /** Receives the events, their interruptions, and the end of each channel. */
  onNotice = /** @type {(notice: Exclude<Notice, { id: number }>) => void} */ (() => {});
  /** Called when a token has replaced another one. It may have more rights. */
  onNewToken = () => {};
  /** The reason why the last request failed, or "" after a success. */
  failure = "";
  #sites;
  #credentials;
  #openChannel;
  #report;
  /** The number of moves to another site so far, and the time of the last one. */
  #moves = 0;
  #movedAt = 0;
  /** The time after a move before errors can cause the next one. */
  #minStay = LASTING_MS;
  /** @type {Session | undefined} */
  #session;
  /** The number of channels in a row that have failed, and the time at which the first was opened. */
  #failures = 0;
  #failingSince = 0;
  /** Resolves when the next channel may be opened. @type {Promise<void> | undefined} */
  #pause;
  #endPause = () => {};
  /** @type {string | undefined} */
  #lastToken;
  #reported = { message: "", time: 0 };
  #isWatching = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #idleTimer;
  #isClosed = false;

  /**
   * @param {string[]} sites
   * @param {Credentials} credentials
   * @param {OpenChannel} openChannel
   * @param {(error: QuipuError) => void} report
   */
  constructor(sites, credentials, openChannel, report) {
    this.#sites = sites;
    this.#credentials = credentials;
    this.#openChannel = openChannel;
    this.#report = report;
  }

  /** @returns {string | undefined} */
  get site() {
    return this.#sites[this.#moves % this.#sites.length];
  }

  /** Returns the current token without contacting a site. If there is none, it reports that and throws. */
  async token() {
    try {
      return await this.#credentials.token();
    } catch (error) {
      this.failure = String(error);
      if (error instanceof QuipuError && !this.#isClosed) this.#reportOnce(error);
      throw error;
    }
  }

  /**
   * Sends JSON, and returns the JSON of the reply.
   *
   * @param {string} path
   * @param {Record<string, unknown>} body
   */
  post(path, body) {
    return this.request({ verb: "post", path, body });
  }

  /**
   * Sends a request, and returns the JSON of the reply. Without a request, it only presents the current token.
   *
   * Throws a `QuipuError` if the server responds with an error, and another error if the network fails.
   *
   * @param {Request} [request]
   * @returns {Promise<any>}
   */
  async request(request) {
    for (let isRetry = false; ; isRetry = true) {
      await this.#pause;
      const token = this.#credentials.token();
      try {
        const reply = await this.#ask(await token, request);
        this.failure = "";
        // Over HTTP, only a request shows the token to the server.
        if (request) this.#credentials.noteSuccess();
        return reply;
      } catch (error) {
        const isRejected = error instanceof QuipuError && error.status === 401;
        if (isRejected) this.#credentials.noteRejection(token);
        if (isRejected && !isRetry) continue;

        this.failure = String(error);
        if (error instanceof QuipuError && (isRejected || !error.status)) this.#reportOnce(error);
        throw error;
      } finally {
        this.#closeWhenIdle();
      }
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

  /**
   * Reports an error that retries have not cured, and moves to the next site if this one is at fault.
   *
   * @param {unknown} error
   */
  escalate = (error) => {
    if (!(error instanceof QuipuError) || isRefusal(error)) return;
    this.#reportOnce(error);

    // All waiting keys get here at about the same time, and must cause only one move.
    const isSiteAtFault = error.status && ![401, 429].includes(error.status);
    const stay = Date.now() - this.#movedAt;
    if (!isSiteAtFault || this.#sites.length < 2 || stay < this.#minStay) return;

    // A move costs a comparison of all states, so moves become rarer while all sites fail.
    this.#minStay = stay > 2 * MAX_STAY_MS ? LASTING_MS : Math.min(2 * this.#minStay, MAX_STAY_MS);
    this.#session?.close({ message: error.message });
  };

  /** Makes the next request fetch a new token, and present it. */
  forgetToken() {
    this.#credentials.forget();
    this.#session?.forgetToken();
  }

  /** Goes back to the preferred site. Failures while the device was offline say nothing about it. */
  returnToFirstSite() {
    if (this.site === this.#sites[0]) return;
    this.#moves = 0;
    this.#session?.close({ message: "the device is online again", isLocal: true });
  }

  /** Lets waiting requests try again at once. */
  wake() {
    this.#endPause();
  }

  /** @param {boolean} isWatching true while the channel is needed for events */
  setWatching(isWatching) {
    this.#isWatching = isWatching;
    this.#closeWhenIdle();
  }

  close() {
    this.#isClosed = true;
    clearTimeout(this.#idleTimer);
    this.#session?.close({ message: "the client is closed", isLocal: true });
    this.#endPause();
  }

  /**
   * @param {string} token
   * @param {Request | undefined} request
   */
  async #ask(token, request) {
    const site = this.site;
    if (this.#isClosed || !site) throw new Error("the client is closed");
    const session = (this.#session ??= new Session(this.#openChannel, site, (notice) => this.#receive(notice)));

    await session.authenticate(token);
    const isNew = token !== (this.#lastToken ?? token);
    this.#lastToken = token;
    if (isNew) this.onNewToken();

    return request && session.ask(request);
  }

  /** @param {Exclude<Notice, { id: number }>} notice */
  #receive(notice) {
    if ("closed" in notice) this.#noteEnd(notice.closed);
    this.onNotice(notice);
  }

  /** @param {Failure} failure */
  #noteEnd({ code, message, isLocal }) {
    const { openedAt = 0, answeredAt = Infinity } = this.#session ?? {};
    this.#session = undefined;
    if (isLocal) return;

    const now = Date.now();
    if (now - answeredAt > STABLE_AFTER_MS) this.#failures = 0;
    if (this.#failures === 0) this.#failingSince = openedAt;
    if (code && now - this.#failingSince > LASTING_MS) this.#reportOnce(new QuipuError(code, message));

    this.#moves++;
    this.#movedAt = now;
    this.#endPause();
    this.#pause = new Promise((resolve) => {
      const timer = setTimeout(resolve, backoff(this.#failures++));
      this.#endPause = () => resolve(clearTimeout(timer));
    });
  }

  #closeWhenIdle() {
    clearTimeout(this.#idleTimer);
    if (this.#isWatching || !this.#session) return;
    this.#idleTimer = setTimeout(() => {
      if (this.#session?.isIdle) this.#session.close({ message: "the connection was idle", isLocal: true });
    }, IDLE_TIMEOUT_MS);
  }

  /** @param {QuipuError} error */
  #reportOnce(error) {
    const { message, time } = this.#reported;
    if (error.message === message && Date.now() - time < REPORT_INTERVAL_MS) return;
    this.#reported = { message: error.message, time: Date.now() };
    this.#report(error);
  }
}

/** One channel, with its requests as promises. */
class Session {
  openedAt = Date.now();
  /** The time of the first reply or event from the site. */
  answeredAt = Infinity;
  #channel;
  #onNotice;
  #lastId = 0;
  /** @type {Map<number, { resolve: (reply: unknown) => void, reject: (error: Error) => void }>} */
  #pending = new Map();
  /** @type {{ token: string, accepted: Promise<unknown> } | undefined} */
  #auth;
  /** @type {Error | undefined} */
  #end;

  /**
   * @param {OpenChannel} openChannel
   * @param {string} site
   * @param {(notice: Exclude<Notice, { id: number }>) => void} onNotice
   */
  constructor(openChannel, site, onNotice) {
    this.#onNotice = onNotice;
    this.#channel = openChannel(site, (notice) => this.#receive(notice));
  }

  get isIdle() {
    return this.#pending.size === 0;
  }

  /** @param {string} token */
  authenticate(token) {
    if (this.#auth?.token === token) return this.#auth.accepted;

    const auth = (this.#auth = { token, accepted: this.ask({ verb: "auth", token }) });
    auth.accepted.catch(() => this.#auth === auth && this.forgetToken());
    return auth.accepted;
  }

  forgetToken() {
    this.#auth = undefined;
  }

  /** @param {Request} request */
  ask(request) {
    return new Promise((resolve, reject) => {
      if (this.#end) throw this.#end;
      this.#pending.set(++this.#lastId, { resolve, reject });
      this.#channel.send(this.#lastId, request);
    });
  }

  /** @param {Failure} failure */
  close(failure) {
    if (this.#end) return;
    this.#end = new Error(failure.message);
    this.#channel.close();
    for (const { reject } of this.#pending.values()) reject(this.#end);
    this.#pending.clear();
    this.#onNotice({ closed: failure });
  }

  /** @param {Notice} notice */
  #receive(notice) {
    if ("closed" in notice) return this.close(notice.closed);
    this.answeredAt = Math.min(this.answeredAt, Date.now());
    if (!("id" in notice)) return this.#onNotice(notice);

    const request = this.#pending.get(notice.id);
    this.#pending.delete(notice.id);
    try {
      if (notice.status < 300) return request?.resolve(JSON.parse(notice.body || "{}"));
    } catch {
      // A proxy has responded, as a captive portal does.
    }
    request?.reject(errorOf(notice.status, notice.body));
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
