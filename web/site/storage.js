// @ts-check
// The course's entries in the browser's storage, which all of its tabs share.
//
// Nothing is cached, and each write changes one entry. A tab therefore never saves a stale copy over another tab's work.

const PREFIX = "quipu-course/";

/**
 * The writes that the browser has refused, in their order. They count in this tab, and each later write tries them again.
 * @type {Map<string, string>}
 */
const unsaved = new Map();

const changes = new EventTarget();
const announce = () => changes.dispatchEvent(new Event("change"));

// A page that returns from the browser's history has missed the events of other tabs.
for (const name of ["storage", "pageshow"]) globalThis.addEventListener?.(name, announce);

/**
 * Uses the storage. A browser that keeps nothing for this page throws at each access.
 * @template Result
 * @param {(storage: Storage) => Result} use
 */
export function attempt(use) {
  try {
    return use(localStorage);
  } catch {
    return undefined;
  }
}

/** @param {string} name */
export const read = (name) => unsaved.get(name) ?? attempt((storage) => storage.getItem(PREFIX + name)) ?? undefined;

/**
 * Returns the rest of each name that begins with a prefix, with the entry's value.
 * @param {string} prefix
 * @returns {[string, string][]}
 */
export function list(prefix) {
  const stored = (attempt(Object.keys) ?? []).filter((key) => key.startsWith(PREFIX)).map((key) => key.slice(PREFIX.length));
  const names = [...new Set([...stored, ...unsaved.keys()])].filter((name) => name.startsWith(prefix));
  return names.sort().map((name) => [name.slice(prefix.length), read(name) ?? ""]);
}

/**
 * Writes an entry. It reaches the storage only after all earlier ones, so code is not replaced there before its copy is safe.
 * @param {string} name
 * @param {string} value
 */
export function write(name, value) {
  unsaved.delete(name);
  unsaved.set(name, value);
  flush();
}

/** @param {string} name */
export function remove(name) {
  unsaved.delete(name);
  attempt((storage) => storage.removeItem(PREFIX + name));
  flush();
}

function flush() {
  attempt((storage) => {
    for (const [name, value] of unsaved) {
      storage.setItem(PREFIX + name, value);
      unsaved.delete(name);
    }
  });
  queueMicrotask(announce);
}

/** False if this tab has work that ends with it. */
export const isSaved = () => unsaved.size === 0;

/**
 * Calls a function after each change, of this tab or another, until an element has left the page.
 * @param {Element} element
 * @param {() => void} listener
 */
export function follow(element, listener) {
  const call = () => (element.isConnected ? listener() : changes.removeEventListener("change", call));
  changes.addEventListener("change", call);
}
