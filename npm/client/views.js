// The server's views of sets and hashes, which arrive once and are then patched.
// `server/quipu-server/src/http/protocol.md` describes them.
import { jsonBytes } from "./bytes.js";

/**
 * The part of a collection that a client follows, in addition to its size.
 *
 * @typedef {{ entries: boolean, members: string[] }} Selection
 */

/** The server's limit for a selection. */
export const MAX_MEMBERS = 1000;

/** This is below the server's limit, so that a selection also fits into the smallest request body. */
const MAX_MEMBER_BYTES = 60_000;

/** Converts the events of one key into events with a whole value. */
export class View {
  /** @type {Record<string, any> | undefined} */
  #view;

  /**
   * Returns nothing for a patch that was meant for an earlier watcher of the key.
   *
   * @param {Record<string, any>} event
   */
  expand(event) {
    this.#view = event.patch ? this.#view && patched(this.#view, event.patch) : event.view;
    if (!this.#view) return event.patch ? undefined : event;

    const { type, size, entries, truncated, members, sources } = this.#view;
    const value = type === "hash" ? entries : Object.keys(entries);
    return { type, size, value, truncated, members: Object.entries(members), sources };
  }
}

/**
 * Returns the distinct members that fit into a selection. Earlier ones come first.
 *
 * @param {Iterable<string>} members
 */
export function fitting(members) {
  const kept = [];
  let room = MAX_MEMBER_BYTES;
  for (const member of new Set(members)) {
    const bytes = jsonBytes(member);
    if (bytes > room) continue;
    room -= bytes;
    if (kept.push(member) === MAX_MEMBERS) break;
  }
  return kept;
}

/**
 * Returns true if a selection has all that another one has.
 *
 * @param {Selection | undefined} selection
 * @param {Selection} other
 */
export function includes(selection, other) {
  if (!selection || (other.entries && !selection.entries)) return false;
  const members = new Set(selection.members);
  return other.members.every((member) => members.has(member));
}

/**
 * Applies a JSON merge patch (RFC 7396). It uses a `Map`, because a member can be named `__proto__`.
 *
 * @param {Record<string, any>} object
 * @param {Record<string, any>} patch
 * @returns {Record<string, any>}
 */
function patched(object, patch) {
  const result = new Map(Object.entries(object));
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) result.delete(name);
    else result.set(name, typeof value === "object" ? patched(result.get(name) ?? {}, value) : value);
  }
  return Object.fromEntries(result);
}
