// Finds out who uses a client. It never guesses: until a token tells, no storage is open.
import { userOf } from "./credentials.js";
import { QuipuError } from "./errors.js";
import { ANONYMOUS, PASSWORD_HOLDER } from "./owner.js";
import { Task } from "./task.js";

/** @import { Context } from "./client.js" */
/** @import { Owner } from "./owner.js" */
/** @import { Options } from "./types.js" */

/** An empty post to this state only reads, and needs valid credentials. */
const PROBE = "/v1/states/quipu:login";

export class Login {
  #connection;
  #owner;
  #task;

  /**
   * @param {Context} context
   * @param {Owner} owner
   * @param {Options} options
   */
  constructor({ connection, changed }, owner, { token = "", user, storage }) {
    this.#connection = connection;
    this.#owner = owner;
    this.#task = new Task(() => this.attempt(), connection.escalate, changed);

    if (user !== undefined) owner.choose(user);
    // Without a storage, there is nothing of another user.
    else if (storage === null) owner.choose(ANONYMOUS);
    else if (typeof token !== "function") owner.choose(holderOf(String(token).trim()));
    else this.#task.schedule();
  }

  /** The server's reason for refusing the last attempt. */
  get error() {
    return this.#owner.user === undefined ? this.#task.error : undefined;
  }

  /** Throws unless the user is known after one more call of the option `token`. */
  async attempt() {
    if (this.#owner.user !== undefined) return;
    // The check of a token with a subject chooses its user.
    const token = await this.#connection.token();
    if (this.#owner.user !== undefined) return;

    // Any other text may be an error page, so it counts as a password only once a site has accepted it.
    if (this.#connection.site) {
      await this.#connection.post(PROBE, {}).catch((error) => {
        if (!(error instanceof QuipuError && error.code === "NOPERM")) throw error;
      });
    }
    this.#owner.choose(holderOf(token));
  }

  wake() {
    this.#task.wake();
  }

  close() {
    this.#task.stop();
  }
}

/** @param {string} token */
function holderOf(token) {
  return userOf(token) ?? (token ? PASSWORD_HOLDER : ANONYMOUS);
}
