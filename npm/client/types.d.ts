// The public interface of `quipu-crdt/client`. The build copies this file into the package.

/**
 * Returns a client of a Quipu cluster. It connects in the background, and works offline meanwhile.
 *
 * `sites` are the addresses of `quipu serve --http`, in the order of preference. The client moves to the next
 * one when a site does not respond. Without a site, it only has storage and the other tabs.
 */
export declare function connect(sites: string | readonly string[], options?: Options): Client;

/** Opens a state that is stored on this device and shared with its other tabs, without a server. */
export declare function open<S extends Schema>(key: string, schema: S): Promise<State<S>>;

export interface Options {
  /**
   * A token, or a function that fetches one. The function is called again when the server rejects the token.
   */
  token?: string | (() => string | Promise<string>);
  /**
   * The user, as in the `sub` of the tokens. Without it, keys open only once a token has named the user, so a page
   * that must start offline needs it.
   */
  user?: string;
  /**
   * The name of the IndexedDB database, or the directory in Node. `null` keeps everything in memory.
   * By default, the client finds its storage by any site with which it was used. Further users get storages beside it.
   */
  storage?: string | null;
  /**
   * Receives refused commands and all other errors that happen in the background. Default: `console.error`.
   */
  onError?: (error: QuipuError) => void;
  /** The maximum size of the commands that wait for the server. Default: 1 MiB. */
  maxOutboxBytes?: number;
}

/** An error of the server or of the client. */
export declare class QuipuError extends Error {
  constructor(code: string, message: string, details?: { key?: string; command?: string[]; status?: number });
  /**
   * The server's code, such as `NOPERM`, or the client's: `TOOOLD`, `OUTBOXFULL`, `TOOMANYKEYS`, `STORAGE`,
   * `TOKEN`, `WRONGUSER`, `UNSAVED`, `DISCARDED`, `TOOMANYMEMBERS`, `TIMEOUT`, `CLOSED` or `HTTP`.
   */
  readonly code: string;
  readonly key?: string;
  /** The command that was dropped, such as `["INCRBY", "likes", "1"]`. */
  readonly command?: string[];
  /** The HTTP status. */
  readonly status?: number;
}

export interface Client {
  /** True while the client receives events from a site. */
  readonly online: boolean;
  /** The site that the client uses, or tries next. */
  readonly site: string | undefined;
  /**
   * True if the server has confirmed all changes in this user's storage, also those of keys that are not open.
   * False until the storage is read, and while there is an `error`.
   */
  readonly saved: boolean;
  /**
   * The reason why the server refuses a key, a change or the token, or `REMOVED` for a deleted state. A status shows
   * this before `saved` and `online`. An unreachable site is no error.
   */
  readonly error: QuipuError | undefined;
  /** The keys with changes that the server has not confirmed, sorted. It is the same array until it changes. */
  readonly unsavedKeys: readonly string[];
  /** True after `close` or `erase`, also if another tab has erased the storage. Changes are no longer saved. */
  readonly closed: boolean;
  /** Calls `listener` when one of the six properties above has changed. Returns a function that unsubscribes. */
  subscribe(listener: () => void): () => void;
  /** Opens a state of the library: a class such as `Cart`, or named parts such as `{ title: Text }`. */
  open<S extends Schema>(key: string, schema: S): Promise<State<S>>;
  /** Opens a counter of the server. */
  counter(key: string): Promise<ServerCounter>;
  /** Opens a set of the server. */
  set(key: string, options?: CollectionOptions): Promise<ServerSet>;
  /** Opens a hash of the server. */
  hash(key: string, options?: CollectionOptions): Promise<ServerHash>;
  /**
   * Deletes this device's copy of a state, whatever its type. The server is not changed.
   *
   * After a removal or a failed `open`, it concerns only the copy that this client has found then. Otherwise it
   * rejects with `UNSAVED` if the copy has changes that can still be saved.
   *
   * For a counter, a set or a hash, it drops the commands that wait for room in the key, and clears their `error`.
   */
  discard(key: string): Promise<void>;
  /** Joins the clients that are present at a key. The key need not exist. */
  presence<T = unknown>(key: string): Presence<T>;
  /**
   * Waits until all open keys are `loaded`, their followed members have arrived, and no change waits.
   *
   * Rejects if an open key or a waiting change is refused, or after `timeout` milliseconds (default: 30,000).
   * A dropped command rejects the calls that wait, or else the next one.
   */
  sync(timeout?: number): Promise<void>;
  /** Calls the `token` function again, for example after the user has got more rights. */
  refreshToken(): void;
  /** Disconnects. Unsaved changes stay in the storage, and the next client sends them. */
  close(): Promise<void>;
  /**
   * Closes this user's clients in all tabs, and deletes the user's data from the device, as at a logout.
   *
   * Rejects with `UNSAVED`, and changes nothing, if changes wait. With `force`, they are lost.
   */
  erase(options?: { force?: boolean }): Promise<void>;
}

export interface CollectionOptions {
  /**
   * Members of a set or fields of a hash, up to 1,000. The server then sends only the size and the followed members:
   * these, and those that the device changes or asks for. If a key is opened several times, the options add up.
   */
  members?: readonly string[];
}

/** The members that all open keys have. Opening a key again returns the same object. */
export interface Handle<Value> {
  readonly key: string;
  /** The current value. It is the same object until it changes. */
  readonly value: Value;
  /** True once the server's value has arrived. Before that, `value` comes from this device's storage. */
  readonly loaded: boolean;
  /**
   * True if the server has confirmed all changes made on this device, and does not refuse the key. For a state without
   * a server: if they are stored.
   */
  readonly saved: boolean;
  /**
   * The reason why the server refuses the key or a change of it. That of a dropped command stays until the key is
   * changed again or released.
   */
  readonly error: QuipuError | undefined;
  /** Calls `listener` after the value or a flag has changed. Returns a function that unsubscribes. */
  subscribe(listener: (value: Value) => void): () => void;
  /**
   * Stops following the key, once this is called as often as the key was opened. Waiting changes are still
   * sent, and the data stays in the storage.
   */
  release(): void;
}

export interface ServerCounter extends Handle<number> {
  /** Adds an integer, which may be negative (`INCRBY`). Default: 1. */
  add(amount?: number): void;
}

/** A set of strings. The value is sorted. */
export interface ServerSet extends Handle<readonly string[]> {
  /** True if the server does not list all members: with the option `members`, or beyond 20,000, which is an `error`. */
  readonly truncated: boolean;
  /** The number of all members, with the waiting commands applied. */
  readonly size: number;
  /** In a truncated set, this begins to follow an unknown member. It is undefined until the server has answered. */
  has(member: string): boolean | undefined;
  /** Adds a member (`SADD`). */
  add(member: string): void;
  /** Removes a member (`SREM`), also if another device adds it before the command arrives. */
  delete(member: string): void;
}

export interface ServerHash extends Handle<Readonly<Record<string, string>>> {
  /** True if the server does not list all fields: with the option `members`, or beyond 20,000, which is an `error`. */
  readonly truncated: boolean;
  /** The number of all fields, with the waiting commands applied. */
  readonly size: number;
  /** In a truncated hash, this begins to follow an unknown field. It is undefined until the server has answered. */
  get(field: string): string | undefined;
  /** Sets a field (`HSET`). */
  set(field: string, value: string): void;
  /** Adds an integer to a field (`HINCRBY`). Default: 1. */
  add(field: string, amount?: number): void;
  /** Removes a field (`HDEL`), also if another device sets it before the command arrives. */
  delete(field: string): void;
}

export interface Presence<T = unknown> {
  /** The other clients that have set a value. It is the same array until it changes. */
  readonly value: readonly Peer<T>[];
  /** Publishes this client's value: JSON of at most 4 kB. `null` withdraws it. */
  set(value: T | null): void;
  subscribe(listener: (peers: readonly Peer<T>[]) => void): () => void;
  /** Leaves, once this is called as often as `presence` was. */
  release(): void;
}

export interface Peer<T = unknown> {
  /** A random ID for each page load. */
  readonly id: string;
  /** The subject (`sub`) of the peer's token. Unlike `value`, the peer cannot choose it. */
  readonly user?: string;
  readonly value: T;
}

export interface Change {
  delta: Uint8Array;
  local: boolean;
  origin: unknown;
}

/** The members of the library's classes that the client uses. */
export interface Replica {
  readonly value: unknown;
  join(bytes: Uint8Array, origin?: unknown): boolean;
  encode(): Uint8Array;
  version(): Uint8Array;
  since(version: Uint8Array): Uint8Array;
  observe(listener: (change: Change) => void): () => void;
  subscribe(listener: (value: unknown) => void): () => void;
  free(): void;
}

/** A class of the library, or an arrow function that returns an empty replica. */
export type Type = (new () => Replica) | (() => Replica);
export type Schema = Type | Readonly<Record<string, Type>>;

type Instance<T> = T extends new () => infer R ? R : T extends () => infer R ? R : never;
type ValueOf<R> = R extends { readonly value: infer Value } ? Value : never;

/** A state of named parts. Undo covers all of its texts. */
type Named<S> = { readonly [Name in keyof S]: Instance<S[Name]> } &
  Omit<Replica, "value" | "subscribe"> & {
    readonly value: { readonly [Name in keyof S]: ValueOf<Instance<S[Name]>> };
    readonly id: string;
    readonly hasGaps: boolean;
    readonly canUndo: boolean;
    readonly canRedo: boolean;
    undo(): Uint8Array | undefined;
    redo(): Uint8Array | undefined;
    endStep(): void;
    dropHistory(): void;
  };

export interface StateHandle<Value, C = Change> extends Handle<Value> {
  /**
   * True if the key was deleted on the server. The state is not synchronized until `restore` or `discard`.
   */
  readonly removed: boolean;
  /** Calls `listener` after each change of the state, and without `change` after a flag has changed. */
  subscribe(listener: (value: Value, change?: C) => void): () => void;
  /** Uploads this device's copy of a removed state. */
  restore(): void;
  /**
   * Deletes this device's copy, and releases the state in all tabs. The server is not changed.
   *
   * If another tab has replaced or restored the copy, or has made changes that this handle lacks, only the handle is released.
   */
  discard(): Promise<void>;
}

type ChangeOf<R> = R extends { observe(listener: (change: infer C) => void): unknown } ? C : Change;
type Opened<R> = StateHandle<ValueOf<R>, ChangeOf<R>> & R;

/** A replica that is stored and synchronized. */
export type State<S extends Schema> = Opened<S extends Type ? Instance<S> : Named<S>>;

export {};
