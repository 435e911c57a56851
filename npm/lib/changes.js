// Lists of replacements in CodeMirror's form: ascending, not overlapping, and with all places in the old text.

/** @import { Replacement } from "./types.js" */
/** @typedef {{ at: number, remove: number, insert: string }} Edit */

/**
 * Converts edits that apply one after another.
 *
 * @param {Edit[]} edits
 * @returns {Replacement[]}
 */
export function fromEdits(edits) {
  if (edits.length < 2) return edits.map((edit) => ({ from: edit.at, to: edit.at + edit.remove, insert: edit.insert }));
  const half = edits.length >> 1;
  return compose(fromEdits(edits.slice(0, half)), fromEdits(edits.slice(half)));
}

/**
 * Returns the replacements that have the effect of `first` and then `second`. Those that touch are merged.
 *
 * Places in this function are those of the text between the two, which are `shift` greater than those of the old text.
 *
 * @param {Replacement[]} first
 * @param {Replacement[]} second
 */
export function compose(first, second) {
  /** @type {Replacement[]} */
  const result = [];
  let i = 0;
  let j = 0;
  let shift = 0;
  const firstStart = () => (first[i]?.from ?? Infinity) + shift;
  const nextStart = () => Math.min(firstStart(), second[j]?.from ?? Infinity);
  while (nextStart() < Infinity) {
    let end = nextStart();
    const from = end - shift;
    let insert = "";
    // Text of `first` that ends at `end`, and that `second` may still cut.
    let rest = "";
    while (nextStart() <= end) {
      const start = firstStart();
      if (start === nextStart()) {
        const earlier = first[i++];
        rest += earlier.insert.slice(end - start);
        end = Math.max(end, start + earlier.insert.length);
        shift += earlier.insert.length - (earlier.to - earlier.from);
      } else {
        const later = second[j++];
        const restStart = end - rest.length;
        insert += rest.slice(0, later.from - restStart) + later.insert;
        rest = rest.slice(later.to - restStart);
        end = Math.max(end, later.to);
      }
    }
    if (from < end - shift || insert || rest) result.push({ from, to: end - shift, insert: insert + rest });
  }
  return result;
}

/**
 * Returns the new text.
 *
 * @param {string} text
 * @param {Replacement[]} changes
 */
export function applyChanges(text, changes) {
  let result = "";
  let end = 0;
  for (const change of changes) {
    result += text.slice(end, change.from) + change.insert;
    end = change.to;
  }
  return result + text.slice(end);
}

/**
 * Maps a place of the old text to the new text.
 *
 * @param {number} place
 * @param {Replacement[]} changes
 * @param {boolean} goesAfter whether the place moves behind text that is inserted there
 */
export function mapPlace(place, changes, goesAfter) {
  let shift = 0;
  for (const change of changes) {
    if (change.from > place || (change.from === place && !goesAfter)) break;
    if (change.to > place) return change.from + shift + (goesAfter ? change.insert.length : 0);
    shift += change.insert.length - (change.to - change.from);
  }
  return place + shift;
}

/**
 * Adapts `changes` to a text to which `others` were applied first. What `others` inserted is kept.
 *
 * @param {Replacement[]} changes
 * @param {Replacement[]} others
 */
export function rebase(changes, others) {
  return changes.flatMap((change) => {
    const at = mapPlace(change.from, others, false);
    const pieces = [{ from: at, to: at, insert: change.insert }];
    let start = change.from;
    for (const other of [...others, { from: change.to, to: change.to }]) {
      const length = Math.min(change.to, other.from) - start;
      if (length > 0) {
        const moved = mapPlace(start, others, true);
        pieces.push({ from: moved, to: moved + length, insert: "" });
      }
      start = Math.max(start, other.to);
    }
    return compose(pieces, []);
  });
}
