// Checks of arguments. Each returns the value to pass on, or throws a TypeError that names the argument.
//
// The WebAssembly glue checks nothing: it reads `undefined` as 0, and a number in place of a string as an address.

/**
 * Returns the error for a wrong argument.
 *
 * @param {string} name
 * @param {unknown} value
 * @param {string} expected
 */
export function wrong(name, value, expected) {
  return new TypeError(`${name}: ${describe(value)} is not ${expected}`);
}

/** @param {unknown} value */
function describe(value) {
  if (typeof value === "string") return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
  if (typeof value === "bigint") return `${value}n`;
  return Object(value) === value ? tagOf(value) : String(value);
}

/**
 * Unlike `instanceof`, the tag also identifies objects of other realms, such as iframes and Jest's sandboxes.
 *
 * @param {unknown} value
 */
const tagOf = (value) => Object.prototype.toString.call(value);

/**
 * @template T
 * @typedef {(name: string, value: unknown) => T} Check
 */

/** @type {Check<string>} */
export function string(name, value) {
  if (typeof value === "string") return value;
  throw wrong(name, value, "a string");
}

/** @type {Check<boolean>} */
export function boolean(name, value) {
  if (typeof value === "boolean") return value;
  throw wrong(name, value, "a boolean");
}

/** @type {Check<number>} */
export function integer(name, value) {
  if (typeof value !== "number") throw wrong(name, value, "a number");
  if (Number.isSafeInteger(value)) return value;
  throw wrong(name, value, "a whole number that JavaScript represents exactly");
}

/** @type {Check<bigint>} */
export function bigint(name, value) {
  if (typeof value === "bigint" && BigInt.asIntN(128, value) === value) return value;
  throw wrong(name, value, "a bigint of at most 128 bits");
}

/** @type {Check<Function>} */
export function callback(name, value) {
  if (typeof value === "function") return value;
  throw wrong(name, value, "a function");
}

/** @type {Check<Uint8Array>} */
export function bytes(name, value) {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  if (/ (Shared)?ArrayBuffer]$/.test(tagOf(value))) return new Uint8Array(/** @type {ArrayBuffer} */ (value));
  if (Array.isArray(value) && value.every((byte) => typeof byte === "number" && (byte & 255) === byte)) {
    return Uint8Array.from(value);
  }
  throw wrong(name, value, "a Uint8Array, an ArrayBuffer or a view of one");
}

/** @type {Check<Uint8Array[]>} */
export function versions(name, value) {
  try {
    if (Array.isArray(value)) return Array.from(value, (version) => bytes(name, version));
  } catch {
    // The message below says more than that of one item.
  }
  throw wrong(name, value, "a list of the other copies' versions: forget(id, [version, version])");
}

/** @type {Check<(string | number)[]>} */
export function path(name, value) {
  if (!Array.isArray(value)) throw wrong(name, value, 'a list of names and indexes, such as ["items", 0]');
  for (const step of value) {
    if (typeof step === "string" || (Number.isSafeInteger(step) && step >= 0)) continue;
    throw wrong(name, step, "a step of a path, which consists of names and indexes");
  }
  return value;
}

/** @type {Check<unknown>} */
export function order(name, value) {
  const item = Object(value);
  const isLine = (/** @type {any} */ line) => typeof line?.product === "string" && typeof line.quantity === "number";
  if (typeof item.id === "string" && Array.isArray(item.due) && item.due.every(isLine)) return value;
  throw wrong(name, value, "an item of a cart's `orders`");
}

/**
 * Applies a check to an argument that may be missing.
 *
 * @template T
 * @param {Check<T>} check
 * @param {string} name
 * @param {unknown} value
 */
export function optional(check, name, value) {
  return value === undefined || value === null ? undefined : check(name, value);
}
