// One state of named parts. It is plain JavaScript, so a page loads only the WebAssembly modules of its parts' types.
import * as check from "./checks.js";
import { decodeNamed, encodeNamed } from "./named.js";
import { Observable, announce, deliver } from "./observable.js";
import { core, merge, parent, record, shareHistory } from "./replica.js";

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
    /** @type {{ parts: Map<string, any>, texts: any[], value: Record<string, unknown> | undefined }} */
    this[members] = { parts: new Map(), texts: [], value: undefined };
    for (const [key, type] of Object.entries(shape)) {
      if (key in this) throw new TypeError(`shape: a part cannot be named "${key}", which is a member of Parts; rename it`);
      check.callback(`shape.${key}`, type);
      const part = typeof type.prototype?.join === "function" ? new type(name, incarnation) : type(name, incarnation);
      if (!part?.[core] || part[parent]) throw check.wrong(`shape.${key}`, part, "a new replica of a class other than Parts");
      part[parent] = (/** @type {import("./types.js").Change} */ { delta, local, origin }) => {
        const whole = encodeNamed([[key, delta]]);
        this[announce]({ delta: whole, local, origin });
        return whole;
      };
      part[shareHistory]?.(this[members].texts);
      this[members].parts.set(key, part);
      Object.defineProperty(this, key, { get: () => part, enumerable: true });
    }
  }

  /** @returns {string} */
  get id() {
    return [...this[members].parts.values()][0].id;
  }

  get value() {
    const { parts, value: old } = this[members];
    const fields = Array.from(parts, ([key, part]) => [key, part.value]);
    if (old && fields.every(([key, value]) => Object.is(old[key], value))) return old;
    return (this[members].value = Object.fromEntries(fields));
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
    const { parts } = this[members];
    const known = [...decodeNamed(whole)].filter(([key]) => parts.has(key));
    // The first join checks its own bytes. No other may fail after it.
    for (const [key, delta] of known.slice(1)) parts.get(key)[core].check(delta);
    for (const [key, delta] of known) parts.get(key)[merge](delta);
    const hasNews = known.filter(([key, delta]) => parts.get(key)[record]({ delta, local: false, origin })).length > 0;
    if (hasNews) this[announce]({ delta: whole, local: false, origin });
    deliver();
    return hasNews;
  }

  /** @param {unknown} bytes */
  knows(bytes) {
    return [...decodeNamed(check.bytes("bytes", bytes)).keys()].every((key) => this[members].parts.has(key));
  }

  encode() {
    return encodeNamed(Array.from(this[members].parts, ([key, part]) => [key, part.encode()]));
  }

  version() {
    return encodeNamed(Array.from(this[members].parts, ([key, part]) => [key, part.version()]));
  }

  /** @param {unknown} version */
  since(version) {
    const versions = decodeNamed(check.bytes("version", version));
    return encodeNamed(Array.from(this[members].parts, ([key, part]) => {
      return [key, versions.has(key) ? part.since(versions.get(key)) : part.encode()];
    }));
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
