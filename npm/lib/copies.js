// The copies of cached values that callers get.
//
// A caller may sort a list in place. Freezing it would make such programs throw, and a proxy cannot be cloned or posted to a
// worker. So each read compares the last copy with the original, and copies the modified parts again.

/** @type {WeakMap<object, unknown>} */
const copies = new WeakMap();

/** The hidden property that lists the counters in a document's object or list. */
const counters = Symbol.for("quipu-crdt.counters");

/**
 * Returns a deep copy of a plain value. Each part of it is the same object as last time, unless the caller has modified that.
 *
 * @param {any} original never modified
 * @returns {any}
 */
export function copyOf(original) {
  if (typeof original !== "object" || original === null) return original;
  const last = copies.get(original);
  if (isEqual(original, last)) return last;

  const copy = Array.isArray(original)
    ? original.map(copyOf)
    : Object.fromEntries(Object.keys(original).map((key) => [key, copyOf(original[key])]));
  if (counters in original) Object.defineProperty(copy, counters, { value: original[counters] });
  copies.set(original, copy);
  return copy;
}

/**
 * @param {any} original
 * @param {any} copy
 * @returns {boolean}
 */
function isEqual(original, copy) {
  if (typeof original !== "object" || original === null) return original === copy;
  if (typeof copy !== "object" || copy === null || Array.isArray(original) !== Array.isArray(copy)) return false;

  if (Array.isArray(original)) {
    for (let index = 0; index < original.length; index++) {
      if (!isEqual(original[index], copy[index])) return false;
    }
    return original.length === copy.length;
  }

  const keys = Object.keys(original);
  for (const key of keys) {
    if (!isEqual(original[key], copy[key])) return false;
  }
  return keys.length === Object.keys(copy).length;
}
