// The token of a client: fetching it, and checking that it is that of the client's user.
import { fromBase64 } from "./bytes.js";
import { QuipuError } from "./errors.js";
import { RESPONSE_TIMEOUT_MS } from "./timeouts.js";

/** @import { Options } from "./types.js" */

/**
 * The time for which a failure is remembered, so that a thousand waiting keys do not each ask for a token. It doubles
 * with each failure in a row.
 */
const MIN_RETRY_DELAY_MS = 500;
const MAX_RETRY_DELAY_MS = 5000;

export class Credentials {
  #option;
  #check;
  /** @type {Promise<string> | undefined} */
  #checked;
  #retryAt = Infinity;
  /** The number of tokens in a row that were unavailable or rejected. */
  #failures = 0;

  /**
   * @param {Options["token"]} option
   * @param {(user: string | undefined) => Promise<void>} check rejects if the client belongs to another user
   */
  constructor(option, check) {
    this.#option = option ?? "";
    this.#check = check;
  }

  /** Returns the current token. It is the same promise until the token is forgotten. */
  token() {
    if (Date.now() >= this.#retryAt) this.forget();
    if (this.#checked) return this.#checked;

    const checked = this.#fetch().then(async (token) => {
      await this.#check(userOf(token));
      return token;
    });
    checked.catch(() => this.#checked === checked && this.#retryLater());
    return (this.#checked = checked);
  }

  /** Makes the next request fetch a new token. */
  forget() {
    this.#checked = undefined;
    this.#retryAt = Infinity;
  }

  /** Notes that the server has accepted a token. */
  noteSuccess() {
    this.#failures = 0;
  }

  /**
   * Replaces a token that the server has rejected. The first one may just have expired, and is replaced at once.
   *
   * @param {Promise<string>} token
   */
  noteRejection(token) {
    if (token !== this.#checked || this.#retryAt !== Infinity) return;
    this.#retryLater();
    if (this.#failures === 1) this.forget();
  }

  #retryLater() {
    this.#retryAt = Date.now() + Math.min(MIN_RETRY_DELAY_MS * 2 ** this.#failures++, MAX_RETRY_DELAY_MS);
  }

  async #fetch() {
    const option = this.#option;
    let timer;
    const timeout = new Promise((_, reject) => (timer = setTimeout(reject, RESPONSE_TIMEOUT_MS, "timeout")));
    try {
      const token = await Promise.race([(async () => (typeof option === "function" ? option() : option))(), timeout]);
      if (typeof token === "string" && /^[ -~]*$/.test(token.trim())) return token.trim();
      throw new TypeError("a token is a string of ASCII characters");
    } catch (error) {
      throw new QuipuError("TOKEN", `no token is available (${error}); changes wait until there is one`);
    } finally {
      clearTimeout(timer);
    }
  }
}

/**
 * Returns the claims of a JWT without checking its signature, or nothing for a password.
 *
 * @param {string} token
 * @returns {Record<string, unknown> | undefined}
 */
export function claimsOf(token) {
  try {
    const [, claims, signature] = token.split(".");
    const bytes = fromBase64(claims.replace(/-/g, "+").replace(/_/g, "/"));
    return signature ? (JSON.parse(new TextDecoder().decode(bytes)) ?? undefined) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the subject of a token: "" if it names none, and nothing for a password.
 *
 * @param {string} token
 */
export function userOf(token) {
  const claims = claimsOf(token);
  return claims && String(claims.sub ?? "");
}
