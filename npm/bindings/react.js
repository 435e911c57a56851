"use client";
// The entry `quipu-crdt/react`. `react.d.ts` documents it.
//
// Rendering only creates stores. A store acquires its client or key in an effect, which React never runs on the server or
// for a render that it discards. Each key has a new store, so no render sees the data of the previous key.
import { connect } from "quipu-crdt/client";
import { createContext, createElement, useContext, useEffect, useMemo, useReducer, useRef, useSyncExternalStore } from "react";
import { changeCount } from "../lib/observable.js";

/** @import { Client, Options, QuipuError } from "quipu-crdt/client" */
/** @import { Context } from "react" */
/** @import * as api from "./react.js" */

const STATUS = ["online", "site", "saved", "unsavedKeys", "error", "closed"];
const NO_CLIENT = Object.freeze({ online: false, site: undefined, saved: false, unsavedKeys: Object.freeze([]), error: undefined, closed: false });
const MEMBERS = ["value", "loaded", "saved", "error", "removed", "truncated", "size", "canUndo", "canRedo"];

const nothing = () => undefined;

/**
 * A value that an effect fills in.
 *
 * @template T
 */
class Cell {
  /** @type {Set<() => void>} */
  #listeners = new Set();
  #value;

  /** @param {T} [value] */
  constructor(value) {
    this.#value = value;
  }

  get = () => this.#value;

  /** @param {T | undefined} value */
  set(value) {
    this.#value = value;
    for (const listener of [...this.#listeners]) listener();
  }

  /** @param {() => void} listener */
  subscribe = (listener) => {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  };
}

/**
 * The context holds a cell, because a change of the context itself would end the hydration of Suspense boundaries.
 *
 * @type {Context<Cell<Client> | undefined>}
 */
const ClientContext = createContext(/** @type {Cell<Client> | undefined} */ (undefined));

/** @type {typeof api.QuipuProvider} */
export function QuipuProvider({ children, client, sites, ...rest }) {
  const { token, onError, ...options } = /** @type {Options} */ (rest);
  const settings = JSON.stringify([sites, options, token === undefined]);

  // A client that is closing must not get the token of its successor, so each has its own callbacks.
  const [cell, latest] = useMemo(() => [new Cell(client), { token, onError }], [client, settings]);
  useEffect(() => {
    const isNewToken = typeof token === "string" && token !== latest.token;
    Object.assign(latest, { token, onError });
    if (isNewToken) cell.get()?.refreshToken();
  });

  useEffect(() => {
    if (sites === undefined) return undefined;
    const report = (/** @type {QuipuError} */ error) => (latest.onError ?? console.error)(error);
    const getToken = () => (typeof latest.token === "function" ? latest.token() : (latest.token ?? ""));

    const own = connect(sites, { ...options, token: token === undefined ? undefined : getToken, onError: report });
    cell.set(own);
    return () => {
      cell.set(undefined);
      own.close().catch(report);
    };
  }, [cell]);

  return createElement(ClientContext.Provider, { value: cell }, children);
}

/** @type {typeof api.useClient} */
export function useClient() {
  const cell = useContext(ClientContext);
  if (!cell) throw new Error("this hook of quipu-crdt/react needs a <QuipuProvider> above its component");
  return useSyncExternalStore(cell.subscribe, cell.get, nothing);
}

/** @type {typeof api.useStatus} */
export function useStatus() {
  return useMembers(useClient(), STATUS, NO_CLIENT) ?? NO_CLIENT;
}

/**
 * @param {api.Source | null | undefined} source
 * @param {unknown} [serverValue]
 */
export function useValue(source, serverValue) {
  const subscribe = useMemo(() => subscriber(source), [source]);
  const count = () => changesOf(source);
  useSyncExternalStore(subscribe, count, count);

  const read = useMemo(() => reader(source, "value"), [source]);
  return useSyncExternalStore(subscribe, read, serverValue === undefined ? read : () => serverValue);
}

/**
 * @param {api.Source | null | undefined} source
 * @param {object} [serverSnapshot]
 */
export function useSnapshot(source, serverSnapshot) {
  return useMembers(source, MEMBERS, serverSnapshot);
}

/** @type {typeof api.useOpen} */
export const useOpen = (key, schema) => useKey(key, (client, name) => client.open(name, schema));

/** @type {typeof api.useCounter} */
export const useCounter = (key) => useKey(key, (client, name) => client.counter(name));

/** @type {typeof api.useSet} */
export const useSet = (key, options) => useKey(key, (client, name) => client.set(name, options), { options });

/** @type {typeof api.useHash} */
export const useHash = (key, options) => useKey(key, (client, name) => client.hash(name, options), { options });

/** @type {typeof api.usePresence} */
export function usePresence(key, own) {
  const hasPublished = useRef(false);
  /** @param {{ set(value: null): void }} presence */
  const beforeRelease = (presence) => {
    // Other components may keep the presence open.
    if (hasPublished.current) presence.set(null);
    hasPublished.current = false;
  };
  const opened = useKey(key, (client, name) => client.presence(name), { beforeRelease });

  useEffect(() => {
    if (!opened.handle || (own === undefined && !hasPublished.current)) return;
    opened.handle.set(own ?? null);
    hasPublished.current = own !== undefined;
  }, [opened.handle, JSON.stringify(own)]);

  return opened;
}

/**
 * Holds a key open while the component is mounted.
 *
 * @param {string | null | undefined} key
 * @param {(client: Client, key: string) => any} open
 * @param {{ options?: object, beforeRelease?: (handle: any) => void }} [more] other `options` open the key again
 * @returns {any}
 */
function useKey(key, open, { options, beforeRelease } = {}) {
  const client = useClient();
  const [attempt, reopen] = useReducer((/** @type {number} */ count) => count + 1, 0);

  /** @type {Cell<{ handle?: any, error?: unknown }>} */
  const cell = useMemo(() => new Cell(), [client, key, attempt, JSON.stringify(options)]);
  const result = useSyncExternalStore(cell.subscribe, cell.get, nothing);

  useEffect(() => {
    if (!client || key === null || key === undefined) return undefined;
    let isWanted = true;

    (async () => open(client, key))().then(
      (handle) => (isWanted ? cell.set({ handle }) : handle.release()),
      // No error boundary is left for a component that has gone.
      (error) => (isWanted ? cell.set({ error }) : error?.code === "CLOSED" || console.error(error)),
    );

    return () => {
      const handle = cell.get()?.handle;
      isWanted = false;
      cell.set(undefined);
      if (handle) beforeRelease?.(handle);
      handle?.release();
    };
  }, [cell]);

  const handle = result?.handle;
  const snapshot = useMembers(handle, MEMBERS);
  const opened = useMemo(() => ({ ...snapshot, handle, reopen }), [snapshot, handle]);
  if (result && !handle) throw result.error;
  return opened;
}

/**
 * Returns a copy of those members that the source has. It is the same object until one of them or the state changes.
 *
 * @param {any} source
 * @param {string[]} names
 * @param {object} [onServer]
 * @returns {any}
 */
function useMembers(source, names, onServer) {
  const [subscribe, read] = useMemo(() => {
    const present = names.filter((name) => source && name in source);
    const readers = present.map((name) => reader(source, name));
    /** @type {Record<string, unknown> | undefined} */
    let copy;
    let changes = changesOf(source);
    const read = () => {
      if (changes === changesOf(source) && present.every((name, index) => copy && Object.is(copy[name], readers[index]()))) return copy;
      changes = changesOf(source);
      return (copy = Object.fromEntries(present.map((name, index) => [name, readers[index]()])));
    };
    return /** @type {const} */ ([subscriber(source), read]);
  }, [source]);

  return useSyncExternalStore(subscribe, read, onServer ? () => onServer : read);
}

/**
 * Returns a function that reads a member. It reads a replica's value once for each change: a component that sorts the value in
 * place would otherwise get a new one after each render, and render for ever.
 *
 * @param {any} source
 * @param {string} name
 * @returns {() => any}
 */
function reader(source, name) {
  if (name !== "value" || changesOf(source) === undefined) return () => source?.[name];

  // A windowed counter also changes as time passes. It may be a part of the source.
  const windows = [source, ...Object.values(source)].filter((replica) => typeof replica?.late === "number");

  /** @type {{ revision: string, value: unknown } | undefined} */
  let last;
  return () => {
    const revision = [changesOf(source), ...windows.map((counter) => counter.value)].join();
    if (!last || last.revision !== revision) last = { revision, value: source.value };
    return last.value;
  };
}

/**
 * Returns the number of a replica's changes. Some do not show in its value, such as those of orders and conflicts.
 *
 * @param {any} source
 * @returns {number | undefined}
 */
const changesOf = (source) => source?.[changeCount];

/** @type {(source: Pick<api.Source, "subscribe"> | null | undefined) => (listener: () => void) => () => void} */
const subscriber = (source) => (listener) => source?.subscribe(listener) ?? nothing;
