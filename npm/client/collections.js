// Sets and hashes of the server. A field of a hash counts as a member here.
//
// The server lists about 20,000 entries of a collection, or none. Beyond those, a page *follows* single members: those that
// it has named, changed or asked for. It knows whether they exist, so it also knows how its waiting commands change the size.
import { QuipuError, integer, string } from "./errors.js";
import { ServerKey, contains } from "./keys.js";
import { MAX_MEMBERS, fitting } from "./views.js";

/** @import { Snapshot } from "./keys.js" */
/** @import * as api from "./types.js" */

/**
 * The value of a field, true for a member of a set, or false for one that is known to be missing.
 *
 * @typedef {string | boolean} Content
 */

/**
 * @template Value
 * @extends {ServerKey<Value>}
 */
class ServerCollection extends ServerKey {
  /** True if a holder has opened the key without the option `members`. */
  #isListed = false;
  /** The members from that option. @type {string[]} */
  #named = [];
  /** The arguments of `has` and `get`. @type {Set<string>} */
  #asked = new Set();
  /** The members in the latest event. It is undefined if the server cannot follow any. @type {Set<string> | undefined} */
  #answered;
  #hasReportedLimit = false;
  /** The members with the waiting commands applied. @type {{ members: Map<string, Content>, size: number } | undefined} */
  #current;

  get size() {
    return this.#replay().size;
  }

  get isComplete() {
    const answered = this.#answered;
    return this.loaded && (!answered || this.selection().members.every((member) => answered.has(member)));
  }

  /**
   * Adds what a holder of the key needs.
   *
   * @param {string[] | undefined} members
   */
  select(members) {
    if (members) this.#named = fitting([...members, ...this.#named]);
    else this.#isListed = true;
    this.refresh();
    this.context.events.checkSelection(this.key);
    return this;
  }

  selection() {
    return { entries: this.#isListed, members: this.#hasAll() ? [] : this.#followed() };
  }

  shortcoming() {
    // Without any entries, the server has not yet heard that a holder needs them.
    const isCut = this.#isListed && this.truncated && Object.keys(this.snapshot.value ?? {}).length > 0;
    return isCut ? "TOOMANYMEMBERS the server cannot list all entries; open the key with the option members" : undefined;
  }

  refresh() {
    this.#current = undefined;
    if (!this.#hasAll()) this.context.events.checkSelection(this.key);
    super.refresh();
  }

  /** @param {Snapshot} next */
  receiveSnapshot(next) {
    this.#answered = next.members && new Set(next.members.map(([member]) => member));
    super.receiveSnapshot(next);
  }

  /**
   * Keeps the followed members of which a new snapshot says nothing. The server may have read it before it knew of them.
   *
   * @param {Snapshot} next
   */
  replaceSnapshot(next) {
    if (!next.truncated) return super.replaceSnapshot(next);

    const expected = membersOf(this.snapshot);
    for (const entry of this.entries()) {
      if (contains(next, entry) && !contains(this.snapshot, entry)) apply(expected, entry.command);
    }

    const known = membersOf(next);
    const members = [...(next.members ?? [])];
    for (const member of this.#followed()) {
      const content = expected.get(member);
      if (content !== undefined && !known.has(member)) members.push([member, content]);
    }
    super.replaceSnapshot({ ...next, members });
  }

  /**
   * Returns the content of a member, and follows it if the server has not listed it. Until the answer, it is undefined.
   *
   * @protected
   * @param {string} member
   */
  lookUp(member) {
    const content = this.#replay().members.get(member);
    const isValid = typeof member === "string" && !/\p{Cs}/u.test(member);
    const isListed = content && !this.#answered?.has(member) && this.#isListed;
    if (isValid && !isListed && !this.#asked.has(member)) this.#ask(member, content !== undefined);
    return content ?? (isValid && this.truncated ? undefined : false);
  }

  /**
   * Returns the existing members that the value shows, sorted.
   *
   * @protected
   */
  shown() {
    // Another tab may have stored or requested the list.
    const followed = this.#isListed ? undefined : new Set(this.#followed());
    return [...this.#replay().members]
      .filter(([member, content]) => content !== false && (followed?.has(member) ?? true))
      .sort(([one], [other]) => (one < other ? -1 : 1));
  }

  /**
   * @param {string} member
   * @param {boolean} isKnown
   */
  #ask(member, isKnown) {
    const hasRoom = this.#asked.size < MAX_MEMBERS;
    if (hasRoom) this.#asked.add(member);
    if (this.#hasAll()) return;

    if (hasRoom) this.context.events.checkSelection(this.key);
    else if (!isKnown && this.truncated) this.#reportLimit();
  }

  #hasAll() {
    return this.#isListed && this.snapshot.time > 0 && !this.truncated;
  }

  /** Returns the members to follow. If they are too many, those of earlier pages and of old commands are left out. */
  #followed() {
    const changed = this.entries().map(({ command }) => command[2]).reverse();
    const earlier = (this.snapshot.members ?? []).map(([member]) => member);
    const needed = [...this.#named, ...changed.slice(0, MAX_MEMBERS / 2), ...this.#asked];

    const followed = new Set(fitting([...needed, ...changed, ...earlier]));
    if (this.truncated && !needed.every((member) => followed.has(member))) this.#reportLimit();
    return [...followed];
  }

  #reportLimit() {
    if (this.#hasReportedLimit) return;
    this.#hasReportedLimit = true;
    const message = `a page follows up to ${MAX_MEMBERS} members or 60 kB, and others stay unknown; release the key to start over`;
    this.context.report(new QuipuError("TOOMANYMEMBERS", message, { key: this.key }));
  }

  #replay() {
    if (this.#current) return this.#current;

    const members = membersOf(this.snapshot);
    // A stored snapshot can lack the size.
    let size = this.snapshot.size ?? [...members.values()].filter((content) => content !== false).length;
    for (const command of this.waitingCommands()) size += apply(members, command);
    return (this.#current = { members, size });
  }
}

/**
 * @extends {ServerCollection<readonly string[]>}
 * @implements {api.ServerSet}
 */
export class ServerSet extends ServerCollection {
  static type = "set";

  computeValue() {
    return this.shown().map(([member]) => member);
  }

  /** @param {string} member */
  has(member) {
    const content = this.lookUp(member);
    return content === undefined ? undefined : content !== false;
  }

  /** @param {string} member */
  add(member) {
    this.send("SADD", string("member", member));
  }

  /** @param {string} member */
  delete(member) {
    this.send("SREM", string("member", member));
  }
}

/**
 * @extends {ServerCollection<Readonly<Record<string, string>>>}
 * @implements {api.ServerHash}
 */
export class ServerHash extends ServerCollection {
  static type = "hash";

  computeValue() {
    return /** @type {Record<string, string>} */ (Object.fromEntries(this.shown()));
  }

  /** @param {string} field */
  get(field) {
    const content = this.lookUp(String(field));
    return typeof content === "string" ? content : undefined;
  }

  /**
   * @param {string} field
   * @param {string} value
   */
  set(field, value) {
    this.send("HSET", string("field", field), string("value", value));
  }

  /** @param {string} field */
  add(field, amount = 1) {
    this.send("HINCRBY", string("field", field), String(integer("amount", amount)));
  }

  /** @param {string} field */
  delete(field) {
    this.send("HDEL", string("field", field));
  }
}

/**
 * Checks the options of `set` and `hash`, and returns their members.
 *
 * @param {api.CollectionOptions | undefined} options
 */
export function namedMembers(options) {
  // `keys.map(client.set)` passes an index here.
  const { members, ...rest } = /** @type {api.CollectionOptions} */ (Object(options));
  const [unknown] = Object.keys(rest);
  if (unknown) throw new TypeError(`unknown option ${unknown}; the only option is members`);
  if (members === undefined) return undefined;
  if (!Array.isArray(members)) throw new TypeError("members must be an array of strings");

  const kept = fitting(members.map((member) => string("member", member)));
  if (kept.length < new Set(members).size) throw new RangeError(`members is limited to ${MAX_MEMBERS} strings and 60 kB`);
  return kept;
}

/**
 * Returns the listed and the followed members of a snapshot.
 *
 * @param {Snapshot} snapshot
 * @returns {Map<string, Content>}
 */
function membersOf({ type, value, members = [] }) {
  // The server writes binary strings as objects, and a hash with a binary field name as a list of pairs.
  const listed = Array.isArray(value) ? value : Object.entries(value ?? {});
  /** @type {[string, Content][]} */
  const pairs = type === "set" ? listed.map((member) => [member, true]) : listed;
  return new Map([...pairs.filter((pair) => pair.every((part) => typeof part !== "object")), ...members]);
}

/**
 * Applies a command, and returns the change of the size. An unknown member counts as missing.
 *
 * @param {Map<string, Content>} members
 * @param {string[]} command
 */
function apply(members, [name, , member, argument]) {
  const before = members.get(member) ?? false;
  const number = before === false ? "0" : String(before);

  let after = before;
  if (name === "SADD") after = true;
  if (name === "HSET") after = argument;
  if (name === "SREM" || name === "HDEL") after = false;
  if (name === "HINCRBY" && /^-?\d+$/.test(number)) after = String(BigInt(number) + BigInt(argument));

  members.set(member, after);
  return Number(after !== false) - Number(before !== false);
}
