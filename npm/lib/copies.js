// The copies of cached values that callers get.
//
// A caller may sort a list in place. Freezing it would make such programs throw, and a proxy cannot be cloned or posted to a
// worker. So each read compares the last copy with the original, and copies the modified parts again.
//
// That would make a loop over `list.value[index]` quadratic. So the comparisons of one value pause when they have found nothing
// for long, until the running code returns or awaits.

/** Comparisons pause after this many reads in a row have found no modification. */
const MIN_READS = 32;

/** These reads must also have compared this many entries, so that loops over small values stay protected. */
const MIN_ENTRIES = 200_000;

/**
 * The work for each original since its last modification. A microtask resets it.
 *
 * @type {WeakMap<object, { reads: number, entries: number }> | undefined}
 */
let efforts;

/** The number of entries that the current read has compared. */
let comparedEntries = 0;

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
  if (!efforts) {
    efforts = new WeakMap();
    void Promise.resolve().then(() => (efforts = undefined));
  }

  const last = copies.get(original);
  const effort = efforts.get(original) ?? { reads: 0, entries: 0 };
  if (effort.reads >= MIN_READS && effort.entries >= MIN_ENTRIES) return last;

  comparedEntries = 0;
  const copy = checkedCopy(original);
  if (copy === last) efforts.set(original, { reads: effort.reads + 1, entries: effort.entries + comparedEntries });
  else efforts.delete(original);
  return copy;
}

/**
 * Like `copyOf`, but always compares.
 *
 * @param {any} original
 * @returns {any}
 */
function checkedCopy(original) {
  if (typeof original !== "object" || original === null) return original;
  const last = copies.get(original);
  if (isEqual(original, last)) return last;

  const copy = Array.isArray(original)
    ? original.map(checkedCopy)
    : Object.fromEntries(Object.keys(original).map((key) => [key, checkedCopy(original[key])]));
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
  comparedEntries++;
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
