// One state of named parts. It is plain JavaScript, so a page loads only the WebAssembly modules of its parts' types.
import * as check from "./checks.js";
import { compare, decodeNamed, encodeNamed, entryName, partName } from "./named.js";
import { Observable, announce, deliver, track } from "./observable.js";
import { core, merge, parent, record, shareHistory } from "./replica.js";

const inner = Symbol.for("quipu-crdt.inner");
const members = Symbol.for("quipu-crdt.members");

/** Several replicas that are synchronized, observed and undone as one. `types.d.ts` documents the methods. */
export class Parts extends Observable {
  /**
   * @param {Record<string, any>} shape a class, or a function that creates a replica, for each name
   * @param {string | null} [name]
   * @param {number | null} [incarnation]
   */
  constructor(shape, name, incarnation) {
    super();
    if (typeof shape !== "object" || shape === null || Array.isArray(shape) || Object.keys(shape).length === 0) {
      throw check.wrong("shape", shape, "an object of classes, such as { title: Text, likes: PnCounter }");
    }
    /** @type {{ parts: Map<string, any>, unknown: Map<string, Uint8Array[]>, texts: any[], value: Record<string, unknown> | undefined }} */
    this[inner] = Object.seal({ parts: new Map(), unknown: new Map(), texts: [], value: undefined });
    for (const key of Object.keys(shape)) {
      const type = shape[key];
      if (key in this) throw new TypeError(`shape: a part cannot be named "${key}", which is a member of Parts; rename it`);
      check.callback(`shape.${key}`, type);
      const part = typeof type.prototype?.join === "function" ? new type(name, incarnation) : type(name, incarnation);
      if (!part?.[core] || part[parent]) throw check.wrong(`shape.${key}`, part, "a new replica of a class other than Parts");
      part[parent] = (/** @type {import("./types.js").Change} */ change) => {
        const delta = encodeNamed([key], () => change.delta);
        this[announce]({ delta, local: change.local, origin: change.origin });
        return delta;
      };
      part[shareHistory]?.(this[members].texts);
      this[members].parts.set(key, part);
      Object.defineProperty(this, key, { get: () => part, enumerable: true });
    }
  }

  get [members]() {
    this[track]();
    return this[inner];
  }

  /** @returns {string} */
  get id() {
    return [...this[members].parts.values()][0].id;
  }

  get value() {
    const parts = this[members].parts;
    const old = this[members].value;
    const keys = [...parts.keys()];
    if (old && Object.keys(old).length === keys.length && keys.every((key) => Object.is(old[key], parts.get(key).value))) return old;
    return (this[members].value = Object.fromEntries(keys.map((key) => [key, parts.get(key).value])));
  }

  get hasGaps() {
    return [...this[members].parts.values()].some((part) => part.hasGaps);
  }

  /** @returns {boolean} */
  get canUndo() {
    return this[members].texts[0]?.canUndo ?? false;
  }

  /** @returns {boolean} */
  get canRedo() {
    return this[members].texts[0]?.canRedo ?? false;
  }

  /**
   * @param {unknown} bytes
   * @param {unknown} [origin]
   */
  join(bytes, origin) {
    const whole = check.bytes("bytes", bytes);
    const parts = this[members].parts;
    const entries = [...decodeNamed(whole)].map((pair) => ({ key: partName(pair[0]), delta: pair[1] }));
    const known = entries.filter((entry) => parts.has(entry.key));

    // The first join checks its own bytes. No other may fail after it.
    for (const entry of known.slice(1)) parts.get(entry.key)[core].check(entry.delta);

    let hasNews = false;
    for (const entry of known) parts.get(entry.key)[merge](entry.delta);
    for (const entry of known) hasNews = Boolean(parts.get(entry.key)[record]({ delta: entry.delta, local: false, origin })) || hasNews;

    for (const entry of entries) {
      if (!parts.has(entry.key)) keepCopy(this[members].unknown, entry.key, entry.delta);
    }

    if (hasNews) this[announce]({ delta: whole, local: false, origin });
    deliver();
    return hasNews;
  }

  /** @param {unknown} bytes */
  knows(bytes) {
    return [...decodeNamed(check.bytes("bytes", bytes)).keys()].every((entry) => this[members].parts.has(partName(entry)));
  }

  encode() {
    const parts = this[members].parts;

    /** @type {Map<string, Uint8Array>} */
    const copies = new Map();
    this[members].unknown.forEach((all, key) => {
      all.forEach((copy, index) => copies.set(entryName(key, index), copy));
    });

    return encodeNamed([...parts.keys(), ...copies.keys()], (entry) => copies.get(entry) ?? parts.get(entry).encode());
  }

  version() {
    return encodeParts(this[members].parts, (part) => part.version());
  }

  /** @param {unknown} version */
  since(version) {
    const versions = decodeNamed(check.bytes("version", version));
    return encodeParts(this[members].parts, (part, key) => (versions.has(key) ? part.since(versions.get(key)) : part.encode()));
  }

  /** @returns {Uint8Array | undefined} */
  undo() {
    return this[members].texts[0]?.undo();
  }

  /** @returns {Uint8Array | undefined} */
  redo() {
    return this[members].texts[0]?.redo();
  }

  endStep() {
    this[members].texts[0]?.endStep();
  }

  dropHistory() {
    for (const text of this[members].texts) text.dropHistory();
  }

  free() {
    for (const part of this[members].parts.values()) part.free();
  }
}

/**
 * @param {Map<string, any>} parts
 * @param {(part: any, key: string) => Uint8Array} encode
 */
function encodeParts(parts, encode) {
  return encodeNamed([...parts.keys()], (key) => encode(parts.get(key), key));
}

/**
 * Keeps a copy of a part that cannot be merged without its class.
 *
 * @param {Map<string, Uint8Array[]>} unknown
 * @param {string} key
 * @param {Uint8Array} bytes
 */
function keepCopy(unknown, key, bytes) {
  const copies = unknown.get(key) ?? [];
  if (copies.some((copy) => copy.length === bytes.length && compare(copy, bytes) === 0)) return;

  copies.push(Uint8Array.from(bytes));
  unknown.set(key, copies);
}
