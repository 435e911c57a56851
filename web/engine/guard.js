// @ts-check
// Keeps learners' programs apart: from the worker and the network, from each other, and from all of the memory.
//
// A program sees the objects of the language alone. The browser's security policy of the page is a second barrier.

/** The globals of a program. All others, such as `fetch`, are undefined there. */
const LANGUAGE = new Set([
  "AggregateError", "Array", "ArrayBuffer", "BigInt", "BigInt64Array", "BigUint64Array", "Boolean", "DataView", "Date", "Error",
  "EvalError", "Float32Array", "Float64Array", "Infinity", "Int16Array", "Int32Array", "Int8Array", "Intl", "Iterator", "JSON", "Map",
  "Math", "NaN", "Number", "Object", "Promise", "Proxy", "RangeError", "ReferenceError", "Reflect", "RegExp", "Set", "String", "Symbol",
  "SyntaxError", "TypeError", "URIError", "Uint16Array", "Uint32Array", "Uint8Array", "Uint8ClampedArray", "WeakMap", "WeakRef", "WeakSet",
  "decodeURI", "decodeURIComponent", "encodeURI", "encodeURIComponent", "isFinite", "isNaN", "parseFloat", "parseInt", "structuredClone",
  "undefined", "TextDecoder", "TextEncoder", "atob", "btoa",
]);

/** True for a global that programs may use, such as `Map`. */
export const isOfLanguage = (/** @type {string} */ name) => LANGUAGE.has(name);

/** Names that cannot be parameters of a function. */
const RESERVED = new Set(["eval", "arguments"]);

/** Returns the names of all globals that a program must not see. */
export function foreignNames() {
  /** @type {Set<string>} */
  const names = new Set();
  for (let scope = globalThis; scope; scope = Object.getPrototypeOf(scope)) {
    for (const name of Object.getOwnPropertyNames(scope)) {
      if (/^[a-z_$][\w$]*$/i.test(name) && !LANGUAGE.has(name) && !RESERVED.has(name)) names.add(name);
    }
  }
  return [...names];
}

/**
 * The largest number of values that the nodes of one run may allocate. Usual nodes allocate less than a hundredth.
 * Browsers end a page at some gigabytes.
 */
const VALUES_MAX = 20_000_000;

let left = VALUES_MAX;
let isCounting = false;

/** A program allocates without end. */
export class MemoryLimit extends Error {
  /** @param {number | null} line The line, if the stack does not have it. */
  constructor(line = null) {
    super("The nodes use more and more memory. Does something grow with each event or round, without end?");
    this.line = line;
  }
}

/**
 * Begins a run: all of its memory is free again. The count includes garbage, of which a simple node makes much in a large scene.
 * @param {boolean} [isTrusted] true if the node has passed its test runs, which stop one that grows without end
 */
export function freeMemory(isTrusted) {
  left = isTrusted ? 50 * VALUES_MAX : VALUES_MAX;
}

/**
 * Runs a step of a program, and counts what it allocates.
 * @param {() => void} step
 * @throws {MemoryLimit} also if the program has caught the error
 */
export function limited(step) {
  // `RegExp.$1` and the like tell what another node has searched for. Firefox cannot delete them, so this overwrites them.
  /(?:)/.test("");
  isCounting = true;
  try {
    step();
  } finally {
    isCounting = false;
  }
  if (left < 0) throw new MemoryLimit();
}

/**
 * Counts values that are about to be allocated, or were.
 * @param {number} count
 */
export function allocate(count) {
  if (isCounting && (left -= count) < 0) throw new MemoryLimit();
}

/**
 * Counts the elements of a new array.
 * @template {ArrayLike<any>} T
 * @param {T} array
 */
export function sized(array) {
  allocate(array.length);
  return array;
}

/** The characters or bytes that take as much memory as one value. */
const PER_VALUE = 8;

/** Methods that can allocate much at once, with the number of values that they will allocate. */
const BEFORE = /** @type {[any, string, (self: any, first: any) => number][]} */ ([
  [Array, "from", (_, source) => source?.length ?? source?.size ?? 0],
  [Array.prototype, "fill", (array) => array.length],
  // In a worker that has run Python, browsers join long arrays element by element, in a table.
  [Array.prototype, "concat", (array, first) => 8 * (array.length + (first?.length ?? 1))],
  [String.prototype, "repeat", (text, count) => (text.length * count) / PER_VALUE],
  [String.prototype, "padStart", (_, length) => length / PER_VALUE],
  [String.prototype, "padEnd", (_, length) => length / PER_VALUE],
  [JSON, "parse", (_, text) => (text?.length ?? 0) / PER_VALUE],
]);

/** Methods whose result may be as long as what they are called on. */
const AFTER = /** @type {[any, string[]][]} */ ([
  [Array.prototype, ["concat", "slice", "map", "filter", "flat", "flatMap", "splice", "toSorted", "toReversed", "toSpliced", "with"]],
  [Object, ["keys", "values", "entries"]],
  [String.prototype, ["split"]],
]);

/**
 * Replaces a method by one that counts.
 * @param {any} owner
 * @param {string} name
 * @param {(original: Function) => Function} counting
 */
function replace(owner, name, counting) {
  const original = owner[name];
  // Older browsers lack some of them.
  if (original) Object.defineProperty(owner, name, { value: counting(original), writable: true, configurable: true });
}

function countAllocations() {
  for (const [owner, name, size] of BEFORE) {
    replace(owner, name, (original) => function (/** @type {any} */ first) {
      // @ts-expect-error `this` is the text or the array.
      const self = this;
      if (isCounting) allocate(size(self, first) || 0);
      return Reflect.apply(original, self, arguments);
    });
  }
  for (const [owner, names] of AFTER) {
    for (const name of names) {
      replace(owner, name, (original) => function () {
        // @ts-expect-error `this` is the text or the array.
        const result = Reflect.apply(original, this, arguments);
        if (isCounting) allocate(result.length);
        return result;
      });
    }
  }
}

/** Constructors that take a length, as programs see them. */
export function countingConstructors() {
  const counting = (/** @type {any} */ constructor) => {
    const perValue = constructor === Array ? 1 : PER_VALUE / (constructor.BYTES_PER_ELEMENT ?? 1);
    const count = (/** @type {any[]} */ [length]) => {
      if (typeof length === "number") allocate(length / perValue || 0);
    };
    return new Proxy(constructor, {
      construct: (target, args, newTarget) => (count(args), Reflect.construct(target, args, newTarget)),
      apply: (target, self, args) => (count(args), Reflect.apply(target, self, args)),
    });
  };
  const all = [Array, ArrayBuffer, Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array, Float32Array,
    Float64Array, BigInt64Array, BigUint64Array];
  return Object.fromEntries(all.map((constructor) => [constructor.name, counting(constructor)]));
}

/** The largest memory of Python in bytes. Python reports an error when it is full. */
const PYTHON_MAX = 2 ** 30;

/** Prepares the worker for programs in Python, once Pyodide is there. */
export function closePython() {
  closeCompilers();
  const { grow } = WebAssembly.Memory.prototype;
  /** @param {number} pages */
  WebAssembly.Memory.prototype.grow = function (pages) {
    if (this.buffer.byteLength + 65_536 * pages > PYTHON_MAX) throw new RangeError("The memory is full.");
    return grow.call(this, pages);
  };
}

const refuseToCompile = () => {
  throw new Error("A node cannot compile text to code.");
};

/** Replaces the constructors of functions, which compile text outside of a program's scope. */
function closeCompilers() {
  Object.defineProperty(globalThis, "eval", { value: refuseToCompile });
  for (const kind of [function () {}, async function () {}, function* () {}, async function* () {}]) {
    Object.defineProperty(Object.getPrototypeOf(kind), "constructor", { value: refuseToCompile });
  }
}

/**
 * Returns a read-only property that can be inherited. An assignment such as `error.name = "…"` creates an own property there.
 * @param {object} owner
 * @param {PropertyKey} name
 * @param {any} inherited
 */
function readOnly(owner, name, inherited) {
  const get = () => inherited;
  /** @type {(this: object, value: any) => void} */
  const set = function (value) {
    if (this === owner) throw new TypeError(`Cannot change \`${String(name)}\`, because all nodes share it.`);
    Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
  };
  return { get: Object.freeze(get), set: Object.freeze(set), configurable: false };
}

/**
 * Makes the objects that nodes have in common read-only. Nodes could share state in them, instead of sending messages.
 * @param {any[]} common the objects that do not belong to the language
 */
function closeObjects(common) {
  // Pyodide, which may come later, sets this property.
  for (const item of Object.getOwnPropertyNames(Math).map((name) => /** @type {any} */ (Math)[name])) {
    /** @type {any} */
    let sig;
    if (typeof item === "function") Object.defineProperty(item, "sig", { get: () => sig, set: (value) => { if (!isCounting) sig = value; } });
  }
  const known = new Set();
  const close = (/** @type {any} */ item) => {
    if ((typeof item !== "object" && typeof item !== "function") || item === null || known.has(item)) return;
    known.add(item);
    const isInherited = item === Object.prototype || item === Error.prototype || item instanceof Error;
    // `Object.freeze` would make programs with long texts twice as slow.
    Object.preventExtensions(item);
    for (const name of Reflect.ownKeys(item)) {
      const { value, get, set, writable } = /** @type {PropertyDescriptor} */ (Reflect.getOwnPropertyDescriptor(item, name));
      [value, get, set].forEach(close);
      const closed = writable ? { writable: false, configurable: false } : { configurable: false };
      Object.defineProperty(item, name, writable && isInherited ? readOnly(item, name, value) : closed);
    }
    close(Object.getPrototypeOf(item));
  };
  for (const name of LANGUAGE) close(/** @type {any} */ (globalThis)[name]);
  [...common, ...unnamed()].forEach(close);
}

/** Objects whose prototypes have no name in the language. Older browsers lack some of them. */
function unnamed() {
  const [list, segments] = [/** @type {any} */ ([].values()), Intl.Segmenter && new Intl.Segmenter().segment("")];
  const wrapped = /** @type {any} */ (globalThis).Iterator?.from({ next() {} });
  return [list, list.map?.(() => 0), wrapped, segments, segments?.[Symbol.iterator](), ""[Symbol.iterator](), "".matchAll(/x/g),
    new Map().values(), new Set().values(), function* () {}];
}

let isClosed = false;

/**
 * Prepares the worker for programs of learners, once.
 * @param {any[]} common the objects of the engine that all programs see
 */
export function closeWorker(common) {
  if (isClosed) return;
  isClosed = true;
  countAllocations();
  closeCompilers();
  closeObjects(common);
}
