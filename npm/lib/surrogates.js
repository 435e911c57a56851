// Places within a surrogate pair. An editor that compares UTF-16 units reports the change from 👎 to 👍 as one of half a character.
import { compose } from "./changes.js";

/** @import { Replacement } from "./types.js" */

/** With the flag `u`, the class matches only a half that stands alone. */
const HALF = /[\ud800-\udfff]/u;

/**
 * Returns true if a place is between the two halves of a character.
 *
 * @param {string} text
 * @param {number} place
 */
export const splitsPair = (text, place) => (text.codePointAt(place - 1) ?? 0) > 0xffff;

/**
 * Returns replacements with the same effect that cover whole characters, or nothing if the effect leaves half of one.
 *
 * @param {Replacement[]} changes
 * @param {string} text
 */
export function widen(changes, text) {
  // Each split character is first replaced by itself. That merges with the changes that touch it.
  const split = changes.flatMap((change) => [change.from, change.to]).filter((place) => splitsPair(text, place));
  const whole = [...new Set(split)].map((place) => ({ from: place - 1, to: place + 1, insert: text.slice(place - 1, place + 1) }));

  const widened = compose(whole, changes);
  return widened.some((change) => HALF.test(change.insert)) ? undefined : widened;
}
