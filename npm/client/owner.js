// The user to whom a client and its storage belong.
//
// The storage that the application has named belongs to its first user. It also lists the users of the device,
// and each further one has a storage beside it. So nobody reads another user's data, or sends their changes.
import { randomId } from "./bytes.js";
import { Device } from "./device.js";
import { QuipuError } from "./errors.js";
import { SITES, findStorages } from "./storages.js";

/** @import { Platform } from "./client.js" */
/** @import { Records } from "./device.js" */

/** The group of the list. A record's ID names a storage, and its value is `{ user, time }`. */
const USERS = "users";

/** The ID of the storage that the application has named. */
const FIRST = "first";

/** The user of a token without a subject. A user who logs in takes such a storage over. */
export const ANONYMOUS = "";

/** The user of a password, which may read more than any token. */
export const PASSWORD_HOLDER = "\0password";

export class Owner {
  /** The user, from the call of `choose` on. @type {string | undefined} */
  user;
  /** The user's storage. It is known once `opened` has resolved. */
  device;
  /** The names of further storages of the same sites, which earlier lists of sites have left. @type {string[]} */
  leftovers = [];
  /** Resolves when the user's storage is open, or the client has closed without a user. @type {Promise<void>} */
  opened;
  #platform;
  #name;
  #sites;
  #report;
  /** The storage with the list. */
  #first;
  /** Its records of the sites. @type {Records} */
  #siteRecords = new Map();
  #id = FIRST;
  #isListed = false;
  /** Resolves `opened`, and is only called once. @type {((opening?: Promise<void>) => void) | undefined} */
  #settle;

  /**
   * @param {Platform} platform
   * @param {string | null | undefined} name the option `storage`
   * @param {string[]} sites
   * @param {(error: QuipuError) => void} report
   */
  constructor(platform, name, sites, report) {
    this.#platform = platform;
    this.#name = name;
    this.#sites = sites;
    this.#report = report;
    this.device = this.#first = new Device(undefined, null, report);
    this.opened = new Promise((resolve) => (this.#settle = resolve));
  }

  /**
   * Opens a user's storage. Only the first call has an effect.
   *
   * @param {string} user
   */
  choose(user) {
    if (!this.#settle) return;
    this.user = user;
    this.#settle(this.#open(user));
    this.#settle = undefined;
  }

  /** Ends the wait for a user. */
  cancel() {
    this.#settle?.();
    this.#settle = undefined;
  }

  /**
   * Throws unless the client may use a token of this user. A password has none.
   *
   * @param {string | undefined} user
   */
  async check(user) {
    if (user === undefined) return;
    this.choose(user);
    await this.opened;
    if (this.user === ANONYMOUS && user !== ANONYMOUS) await this.#claim(user);

    if (this.user !== undefined && user !== this.user) {
      const cure = "close this client and connect again, or log in as before; changes keep waiting";
      throw new QuipuError("WRONGUSER", `the token is that of another user than the client's; ${cure}`);
    }
  }

  /** Deletes the user's records, and then the user's entry in the list. */
  async erase() {
    this.#isListed = false;
    const isErased = (await this.device.erase(USERS)) && (await this.#first.write(USERS, [[this.#id, undefined]]));
    // The other users of the device still need these.
    await this.#first.write(SITES, this.#siteRecords);
    if (!isErased) throw new QuipuError("STORAGE", "the storage could not be erased");
  }

  async close() {
    await Promise.all([...new Set([this.device, this.#first])].map((device) => device.close()));
  }

  /** @param {string} user */
  async #open(user) {
    if (this.#name === null) return;
    const name = this.#name ?? (await this.#findStorage());
    const first = (this.device = this.#first = this.#openDevice(name));

    // Without the list, any storage may be another user's.
    const users = await first.read(USERS, true).catch(() => undefined);
    if (!users) return first.disconnect();

    // Otherwise the next user would take the storage, and a tab of this one could still write to it.
    first.protect(USERS, () => (this.#isListed ? this.#entry() : new Map()));
    first.protect(SITES, () => this.#siteRecords);
    void first.write(SITES, this.#siteRecords);
    if (user === ANONYMOUS && users.size === 0) return;

    /** @param {Records} users */
    const enter = (users) => {
      this.#id = idOf(users, user) ?? (users.has(FIRST) ? randomId() : FIRST);
      return this.#entry();
    };
    // The transaction may fail before it has read the list. Unlike it, a write is repeated until it succeeds.
    enter(users);
    if (!(await first.update(USERS, enter))) void first.write(USERS, this.#entry());
    if (this.#id !== FIRST) this.device = this.#openDevice(name, this.#id);
  }

  async #findStorage() {
    const [{ name, sites }, ...others] = await findStorages(this.#platform, this.#sites);
    this.#siteRecords = sites;
    this.leftovers = others.map(({ name }) => name);
    return name;
  }

  /**
   * @param {string} name
   * @param {string} [id] that of a further user
   */
  #openDevice(name, id) {
    const full = this.#platform.locate(name, id);
    return new Device(this.#platform.open(full), full, this.#report);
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
      this.user = user;
      return this.#entry();
    });
    // Without a working storage, the client still has one user.
    if (!isRefused) this.user = user;
  }

  #entry() {
    this.#isListed = true;
    return new Map([[this.#id, { user: this.user, time: Date.now() }]]);
  }
}

/**
 * @param {Records} users
 * @param {string} user
 */
function idOf(users, user) {
  return [...users].find(([, entry]) => entry.user === user)?.[0];
}
