// The client: its open keys, and the parts that they share.
import { bindMembers } from "./bind.js";
import { randomId } from "./bytes.js";
import { ServerHash, ServerSet, namedMembers } from "./collections.js";
import { Connection } from "./connection.js";
import { Credentials } from "./credentials.js";
import { Discards, unsavedError } from "./discards.js";
import { QuipuError, integer, string } from "./errors.js";
import { Events } from "./events.js";
import { MAX_KEYS } from "./http-events.js";
import { ServerCounter } from "./keys.js";
import { links } from "./link.js";
import { Login } from "./login.js";
import { Observable } from "./observable.js";
import { Outbox } from "./outbox.js";
import { Owner } from "./owner.js";
import { Presence } from "./presence.js";
import { StateSync } from "./state.js";
import { UnopenedStates } from "./unopened.js";

/** @import { Device, Storage } from "./device.js" */
/** @import { OpenChannel } from "./link.js" */
/** @import * as api from "./types.js" */

/**
 * The parts of a client that its keys use.
 *
 * @typedef {object} Context
 * @property {string} id the public ID of this page load
 * @property {Connection} connection
 * @property {Events} events
 * @property {Device} device
 * @property {Discards} discards
 * @property {UnopenedStates} [unopened] missing without a site
 * @property {(error: QuipuError) => void} report passes an error to the application
 * @property {() => void} changed notes that a flag may have changed
 * @property {(key: string) => boolean} dropHolder notes a call of `release`; true if it was the last holder's
 * @property {(key: string) => void} forget removes a released key
 */

/**
 * The storage and the network of a platform.
 *
 * @typedef {object} Platform
 * @property {(name: string, user?: string) => string} locate
 *   returns the full name of a storage, or of a further user's one beside it
 * @property {() => Promise<string[]>} list returns the names of all storages, and perhaps of other things
 * @property {(name: string) => Storage} open
 * @property {(name: string, openLink: OpenChannel) => { open: OpenChannel, close: () => void } | undefined} [share]
 *   shares the connection with other tabs
 */

/** @typedef {ServerCounter | ServerSet | ServerHash | StateSync} Follower */

/**
 * @typedef {object} OpenKey
 * @property {unknown} type
 * @property {number} holders the number of times that the key was opened and not released
 * @property {Follower} [follower] missing while the key is being opened
 * @property {Promise<any>} handle
 */

const OPTIONS = ["token", "user", "storage", "onError", "maxOutboxBytes"];

/** @implements {api.Client} */
export class Client {
  /** @type {Context} */
  #context;
  #outbox;
  #owner;
  #login;
  #tabs;
  /** The clients that send the changes in further storages of the same sites. @type {Client[]} */
  #leftovers = [];
  /** Resolves when the user's storage is found, and the outbox is read from it. */
  #ready;
  /** Resolves when all waiting changes in the storage are known. */
  #scanned;
  #isScanned = false;
  /** @type {Map<string, OpenKey>} */
  #keys = new Map();
  /** @type {Map<string, Presence<any>>} */
  #presences = new Map();
  /** The calls of `sync` that wait. @type {Set<(error?: QuipuError) => void>} */
  #waiters = new Set();
  #areWaitersDue = false;
  #isClosed = false;
  /** True if a change can be, or was, dropped because the client is closed. */
  #isDropping = false;
  /** @type {Promise<void> | undefined} */
  #closing;
  /** @type {readonly string[]} */
  #unsavedKeys = Object.freeze([]);
  #observable = new Observable(() => [undefined, this.online, this.site, this.saved, this.unsavedKeys, this.error, this.closed]);
  subscribe = this.#observable.subscribe;

  /**
   * @param {Platform} platform
   * @param {string | readonly string[]} addresses
   * @param {api.Options} [options]
   */
  constructor(platform, addresses, options = {}) {
    const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
    if (unknown) throw new TypeError(`unknown option ${unknown}; the options are ${OPTIONS.join(", ")}`);
    const sites = [addresses].flat().map(siteOf);
    const { token, user, storage, onError = console.error, maxOutboxBytes = 1 << 20 } = options;
    integer("maxOutboxBytes", maxOutboxBytes);
    if (user !== undefined) string("user", user);
    if (storage !== undefined && storage !== null) string("storage", storage);

    /** @param {QuipuError} error */
    const report = (error) => {
      queueMicrotask(() => onError(error));
      if (error.code === "CLOSED" && (this.#isClosed || !error.key)) {
        this.#isDropping = true;
        this.#changed();
      }
    };
    const owner = (this.#owner = new Owner(platform, storage, sites, report));
    const credentials = new Credentials(token, (user) => owner.check(user));

    const id = randomId();
    const openLink = links(id);
    this.#tabs = sites.length > 0 ? platform.share?.([...sites].sort().join(), openLink) : undefined;
    const connection = new Connection(sites, credentials, this.#tabs?.open ?? openLink, report);
    connection.onNewToken = () => this.#retry();

    this.#context = {
      id,
      connection,
      events: new Events(connection, id, (online) => this.#setOnline(online), () => this.#changed()),
      get device() {
        return owner.device;
      },
      get discards() {
        return discards;
      },
      report,
      changed: () => this.#changed(),
      dropHolder: (key) => {
        const open = this.#keys.get(key);
        if (open?.holders) open.holders--;
        return this.#isClosed || !open?.holders;
      },
      forget: (key) => {
        this.#keys.delete(key);
        this.#changed();
      },
    };
    const discards = new Discards(this.#context);
    this.#outbox = new Outbox(this.#context, maxOutboxBytes, (key) => this.#refresh(key));
    if (sites.length > 0) this.#context.unopened = new UnopenedStates(this.#context);
    this.#login = new Login(this.#context, owner, options);

    this.#ready = owner.opened.then(() => {
      owner.device.onErase = () => this.#closeAfterErase();
      this.#leftovers = owner.leftovers.map((storage) => new Client(platform, sites, { ...options, user: owner.user, storage }));
      for (const client of this.#leftovers) client.subscribe(() => this.#changed());
      return this.#outbox.load();
    });
    this.#scanned = this.#ready.then(async () => {
      await Promise.all([this.#context.unopened?.load(), ...this.#leftovers.map((client) => client.#scanned)]);
      this.#isScanned = owner.user !== undefined;
      this.#changed();
    });
    bindMembers(this);
  }

  /** @returns {boolean} */
  get online() {
    return this.#context.events.online;
  }

  /** @returns {string | undefined} */
  get site() {
    return this.#context.connection.site;
  }

  /** @returns {boolean} */
  get saved() {
    return !this.#isWaiting() && !this.error;
  }

  /** @returns {QuipuError | undefined} */
  get error() {
    const { events, unopened } = this.#context;
    const keyErrors = this.#followers().map((follower) => follower.obstacle ?? (follower instanceof StateSync ? follower.error : undefined));
    const parts = [this.#outbox, unopened, events, this.#login, ...this.#leftovers];
    return keyErrors.find(Boolean) ?? this.#outbox.refusals.first ?? parts.map((part) => part?.error).find(Boolean);
  }

  /** @returns {boolean} */
  get closed() {
    return this.#isClosed;
  }

  /** @returns {readonly string[]} */
  get unsavedKeys() {
    const open = this.#states().flatMap((state) => (state.saved ? [] : state.key));
    const others = [this.#outbox.keys, this.#context.unopened?.keys ?? [], ...this.#leftovers.map((client) => client.unsavedKeys)];
    const keys = [...new Set([...open, ...others.flat()])].sort();
    if (JSON.stringify(keys) !== JSON.stringify(this.#unsavedKeys)) this.#unsavedKeys = Object.freeze(keys);
    return this.#unsavedKeys;
  }

  /** @type {api.Client["open"]} */
  async open(key, schema) {
    return this.#follow(key, schema, () => new StateSync(this.#context, key, schema));
  }

  /** @type {api.Client["counter"]} */
  async counter(key) {
    return this.#follow(key, ServerCounter, () => new ServerCounter(this.#context, this.#outbox, key));
  }

  /** @type {api.Client["set"]} */
  async set(key, options) {
    return this.#followCollection(key, ServerSet, namedMembers(options));
  }

  /** @type {api.Client["hash"]} */
  async hash(key, options) {
    return this.#followCollection(key, ServerHash, namedMembers(options));
  }

  /** @type {api.Client["discard"]} */
  async discard(key) {
    this.#check(key);
    await this.#login.attempt();
    await Promise.allSettled([this.#scanned, this.#keys.get(key)?.handle]);
    await Promise.all([this.#outbox.discard(key), ...this.#leftovers.map((client) => client.discard(key))]);
    this.#check(key);

    const state = this.#keys.get(key)?.follower;
    if (!(state instanceof StateSync)) return this.#context.discards.discardUnopened(key);
    if (!state.saved && !state.removed && !state.refusal) throw unsavedError(key);
    await state.discard();
  }

  /**
   * @template T
   * @param {string} key
   * @returns {api.Presence<T>}
   */
  presence(key) {
    this.#check(key);
    const known = this.#presences.get(key);
    if (known) return known.hold();
    this.#checkRoom(key);
    /** @type {Presence<any>} */
    const presence = new Presence(
      this.#context,
      key,
      () => this.#presences.get(key) === presence && this.#presences.delete(key),
    );
    this.#presences.set(key, presence);
    return presence;
  }

  refreshToken() {
    this.#context.connection.forgetToken();
    this.#context.events.wake();
    this.#login.wake();
    this.#retry();
    for (const client of this.#leftovers) client.refreshToken();
  }

  async sync(timeout = 30_000) {
    integer("timeout", timeout);
    for (const client of this.#family()) {
      client.#outbox.retry();
      void client.#scanned.then(() => client.#context.unopened?.wake());
    }

    await new Promise((resolve, reject) => {
      /** @param {QuipuError} [error] */
      const waiter = (error = this.#takeObstacle()) => {
        const isLoaded = !this.site || [...this.#keys.values()].every(({ follower }) => follower?.isComplete);
        if (!error && (!isLoaded || this.#isWaiting())) return;
        clearTimeout(timer);
        this.#waiters.delete(waiter);
        if (error) reject(error);
        else resolve(undefined);
      };
      const timer = setTimeout(() => {
        const cause = this.#context.connection.failure || this.#unnamedStates() || "no response";
        waiter(
          new QuipuError("TIMEOUT", `not synchronized after ${timeout} ms (${cause}); changes keep waiting`),
        );
      }, timeout);
      this.#waiters.add(waiter);
      waiter();
    });
  }

  close() {
    return (this.#closing ??= this.#stop().then(() => this.#closeStorages()));
  }

  /** @type {api.Client["erase"]} */
  async erase({ force = false } = {}) {
    if (!this.#isClosed) await this.#login.attempt();
    await this.#scanned;
    if (this.#isClosed) throw new QuipuError("CLOSED", "the client is closed; connect again, and erase that one");
    if (this.#isWaiting() && !force) {
      const keys = this.unsavedKeys.slice(0, 5).join(", ") || this.#unnamedStates();
      throw new QuipuError("UNSAVED", `changes are not saved (${keys}); call sync() first, or pass { force: true }`);
    }

    const leftovers = Promise.all(this.#leftovers.map((client) => client.closed || client.erase({ force: true })));
    const erasing = Promise.all([leftovers, this.#stop().then(() => this.#owner.erase())]);
    this.#closing = erasing.catch(() => {}).then(() => this.#closeStorages());
    await this.#closing;
    await erasing;
  }

  /** Stops everything that uses the storage or the network. */
  async #stop() {
    this.#isClosed = true;
    this.#login.close();
    this.#owner.cancel();
    await Promise.allSettled([this.#scanned, ...[...this.#keys.values()].map(({ handle }) => handle)]);
    const { connection, events, unopened } = this.#context;
    unopened?.close();

    for (const follower of this.#followers()) follower.release();
    for (const presence of this.#presences.values()) presence.close();
    this.#outbox.close();
    events.close();
    connection.close();
    this.#tabs?.close();
    this.#changed();
  }

  async #closeStorages() {
    await Promise.all([this.#owner.close(), ...this.#leftovers.map((client) => client.close())]);
  }

  #closeAfterErase() {
    if (this.#isClosed) return;
    this.#context.report(new QuipuError("CLOSED", "another tab has erased the storage, which closes this client"));
    void this.close();
  }

  /** Describes the waiting changes whose keys are unknown, if there are any. */
  #unnamedStates() {
    const count = this.#context.unopened?.unnamed;
    return count ? `${count} states that were stored without their keys are sent only when they are opened` : "";
  }

  /** Sends refused changes again. */
  #retry() {
    for (const follower of this.#followers()) if ("retry" in follower) follower.retry();
    this.#outbox.retry();
    this.#context.unopened?.retry();
  }

  /** @param {string} key */
  #check(key) {
    // A URL cannot have these as a segment of its path.
    if (/^\.{0,2}$/.test(string("key", key))) throw new TypeError(`"${key}" cannot be a key`);
    if (this.#isClosed) throw new QuipuError("CLOSED", "the client is closed; connect again", { key });
  }

  /** @param {string} key */
  #checkRoom(key) {
    if (!this.site || this.#keys.size + this.#presences.size < MAX_KEYS) return;
    throw new QuipuError("TOOMANYKEYS", `${MAX_KEYS} keys are open; release some first`, { key });
  }

  /**
   * Returns the handle of a key, and opens it if necessary.
   *
   * @param {string} key
   * @param {unknown} type
   * @param {() => Follower | Promise<Follower>} create
   */
  #follow(key, type, create) {
    this.#check(key);
    const known = this.#keys.get(key);
    if (known && !isSameType(known.type, type))
      throw new TypeError(`${key} is already open with another type`);
    if (known?.follower && "isReleasing" in known.follower) known.follower.isReleasing = false;
    if (known) {
      known.holders++;
      return known.handle;
    }
    this.#checkRoom(key);
    const handle = this.#ready.then(async () => {
      if (this.#owner.user === undefined) throw new QuipuError("CLOSED", "the client was closed before it had a token", { key });
      return (open.follower = await create()).load();
    });
    /** @type {OpenKey} */
    const open = { type, holders: 1, handle };
    open.handle.catch(() => this.#context.forget(key));
    this.#keys.set(key, open);
    return open.handle;
  }

  /**
   * @param {string} key
   * @param {typeof ServerSet | typeof ServerHash} Type
   * @param {string[] | undefined} members
   */
  async #followCollection(key, Type, members) {
    const collection = await this.#follow(key, Type, () => new Type(this.#context, this.#outbox, key));
    return collection.select(members);
  }

  #followers() {
    return [...this.#keys.values()].flatMap(({ follower }) => follower ?? []);
  }

  #states() {
    return this.#followers().filter((follower) => follower instanceof StateSync);
  }

  #family() {
    return [this, ...this.#leftovers];
  }

  /**
   * Returns true if changes have not reached the server, or may not have.
   *
   * @returns {boolean}
   */
  #isWaiting() {
    const parts = [this.#outbox, this.#context.unopened ?? [], this.#states()].flat();
    const isOwnSaved = this.#isScanned && !this.#isDropping && parts.every((part) => part.saved);
    return !isOwnSaved || this.#leftovers.some((client) => client.#isWaiting());
  }

  /**
   * Returns the reason why `sync` cannot succeed, if there is one. A dropped command is the reason only for the calls that
   * wait at one time.
   *
   * @returns {QuipuError | undefined}
   */
  #takeObstacle() {
    if (this.#isClosed) return new QuipuError("CLOSED", "the client is closed");

    const { refusals } = this.#outbox;
    if (refusals.unreported) {
      queueMicrotask(() => {
        refusals.unreported = undefined;
        for (const key of refusals.keys) if (!this.#keys.has(key)) refusals.forget(key);
      });
      return refusals.unreported;
    }

    const own = [...this.#followers(), this.#outbox].find(({ obstacle }) => obstacle)?.obstacle ?? this.#context.unopened?.refusal;
    return own ?? this.#leftovers.map((client) => client.#takeObstacle()).find(Boolean);
  }

  /** @param {string} key a key whose commands in the outbox have changed */
  #refresh(key) {
    const follower = this.#keys.get(key)?.follower;
    if (follower && "refresh" in follower) follower.refresh();
    this.#changed();
  }

  /** @param {boolean} online */
  #setOnline(online) {
    if (online) {
      this.#outbox.retry();
      this.#context.unopened?.retry();
    } else {
      for (const presence of this.#presences.values()) presence.disconnected();
    }
    this.#changed();
  }

  #changed() {
    this.#observable.check();
    if (this.#waiters.size === 0 || this.#areWaitersDue) return;

    // A waiter looks at all keys, so a burst of changes calls it once.
    this.#areWaitersDue = true;
    queueMicrotask(() => {
      this.#areWaitersDue = false;
      this.#waiters.forEach((waiter) => waiter());
    });
  }
}

/**
 * Returns the address of a site without a final slash. In a page, the address may be relative.
 *
 * @param {string} address
 */
function siteOf(address) {
  string("site", address);
  try {
    const { protocol, origin, pathname } = new URL(address, globalThis.location?.href);
    if (/^https?:$/.test(protocol)) return origin + pathname.replace(/\/$/, "");
  } catch {
    // The message below names the cure.
  }
  throw new TypeError(
    `"${address}" is not an HTTP address; use that of --http, such as http://localhost:8080`,
  );
}

/**
 * Compares two schemas. Arrow functions are equal if their source is.
 *
 * @param {any} one
 * @param {any} other
 * @returns {boolean}
 */
function isSameType(one, other) {
  if (typeof one === "function") return one === other || (!one.prototype && String(one) === String(other));
  return Object.keys({ ...one, ...other }).every(
    (name) => name in one && isSameType(one[name], other?.[name]),
  );
}

/**
 * Returns the functions of the package for a platform.
 *
 * @param {Platform} platform
 * @returns {{ connect: typeof api.connect, open: typeof api.open }}
 */
export function entry(platform) {
  /** @type {Client | undefined} */
  let local;
  return {
    connect: (sites, options) => new Client(platform, sites, options),
    open: (key, schema) => (local ??= new Client(platform, [])).open(key, schema),
  };
}
