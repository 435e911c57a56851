// The user to whom a client and its storage belong.
//
// The storage that the application has named belongs to its first user. It also lists the users of the device,
// and each further one has a storage beside it. So nobody reads another user's data, or sends their changes.
import { randomId } from "./bytes.js";
import { Device } from "./device.js";
import { QuipuError } from "./errors.js";

/** @import { Platform } from "./client.js" */
/** @import { Records } from "./device.js" */

/** The group of the list. A record's ID names a storage, and its value is `{ user, time }`. */
const USERS = "users";

/** The ID of the storage that the application has named. */
const FIRST = "first";

/** The user of a token without a subject. A user who logs in takes such a storage over. */
const ANONYMOUS = "";

/** The time for which a client waits for its token, before it takes the storage of the last user. */
const TOKEN_WAIT_MS = 2000;

export class Owner {
  /** The storage with the list. */
  #first;
  /** The user's storage. It is known once `choose` has finished. */
  device;
  #open;
  #id = FIRST;
  /** @type {string | undefined} */
  #user;
  #isListed = false;
  /** @type {Promise<unknown> | undefined} */
  #chosen;

  /**
   * @param {Platform} platform
   * @param {string | null} name
   * @param {(error: QuipuError) => void} report
   */
  constructor(platform, name, report) {
    /** @param {string} id */
    this.#open = (id) => {
      const full = name === null ? null : platform.locate(name, id === FIRST ? undefined : id);
      return new Device(full === null ? undefined : platform.open(full), full, report);
    };
    this.device = this.#first = this.#open(FIRST);
    // Otherwise the next user would take the storage, and a tab of this one could still write to it.
    this.#first.protect(USERS, () => (this.#isListed ? this.#entry() : new Map()));
  }

  /**
   * Finds the user's storage.
   *
   * @param {string | undefined} user the option of that name
   * @param {() => Promise<string | undefined>} userOfToken
   */
  choose(user, userOfToken) {
    return (this.#chosen = this.#choose(user, userOfToken));
  }

  /**
   * Throws unless the client may use a token of this user. A password has none.
   *
   * @param {string | undefined} user
   */
  async check(user) {
    await this.#chosen;
    if (user === undefined) return;
    if (!this.#user && user !== ANONYMOUS) await this.#claim(user);

    if (user !== (this.#user ?? ANONYMOUS)) {
      const cure = "close this client and connect again, or log in as before; changes keep waiting";
      throw new QuipuError("WRONGUSER", `the token is that of another user than the client's; ${cure}`);
    }
  }

  /** Deletes the user's records, and then the user's entry in the list. */
  async erase() {
    this.#isListed = false;
    const isErased = (await this.device.erase(USERS)) && (await this.#first.write(USERS, [[this.#id, undefined]]));
    if (!isErased) throw new QuipuError("STORAGE", "the storage could not be erased");
  }

  async close() {
    await Promise.all([...new Set([this.device, this.#first])].map((device) => device.close()));
  }

  /**
   * @param {string | undefined} option
   * @param {() => Promise<string | undefined>} userOfToken
   */
  async #choose(option, userOfToken) {
    const users = await this.#first.read(USERS);
    const user = option ?? (users.size > 0 ? await within(TOKEN_WAIT_MS, userOfToken()) : undefined);

    if (user === undefined) {
      // An offline page cannot know who uses it.
      const [last] = [...users].sort(([, one], [, other]) => other.time - one.time);
      [this.#id, this.#user, this.#isListed] = last ? [last[0], last[1].user, true] : [FIRST, undefined, false];
    } else {
      this.#user = user;
      await this.#first.update(USERS, (users) => {
        this.#id = idOf(users, user) ?? (users.has(FIRST) ? randomId() : FIRST);
        return this.#entry();
      });
    }
    if (this.#id !== FIRST) this.device = this.#open(this.#id);
  }

  /**
   * Makes a user the owner of a storage that has none, unless another tab was faster or the user has one.
   *
   * @param {string} user
   */
  async #claim(user) {
    let isRefused = false;
    await this.#first.update(USERS, (users) => {
      const owner = users.get(this.#id)?.user || user;
      isRefused = owner !== user || (idOf(users, user) ?? this.#id) !== this.#id;
      if (isRefused) return new Map();
      this.#user = user;
      return this.#entry();
    });
    // Without a working storage, the client still has one user.
    if (!isRefused) this.#user = user;
  }

  #entry() {
    this.#isListed = true;
    return new Map([[this.#id, { user: this.#user, time: Date.now() }]]);
  }
}

/**
 * @param {Records} users
 * @param {string} user
 */
function idOf(users, user) {
  return [...users].find(([, entry]) => entry.user === user)?.[0];
}

/**
 * Returns the result of a promise, or nothing after a timeout.
 *
 * @template T
 * @param {number} timeout
 * @param {Promise<T>} promise
 * @returns {Promise<T | undefined>}
 */
function within(timeout, promise) {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, timeout, undefined);
    void promise.then(resolve).finally(() => clearTimeout(timer));
  });
}
