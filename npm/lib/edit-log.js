// The edits of a text, as its WebAssembly module reports them.
//
// `src/text.rs` adds edits in the middle of a change, so those methods must not use the text.
import { applyChanges, fromEdits } from "./changes.js";

/** @import { Edit } from "./changes.js" */

/** After this many edits without a read, the last value is dropped. A text that nobody reads thus keeps no edits. */
const MAX_UNREAD_EDITS = 64;

/** Collects the edits for a text's listeners, and derives each value of the text from the previous one. */
export class EditLog {
  constructor() {
    /**
     * The edits of the current change, which apply one after another.
     *
     * @type {Edit[]}
     */
    this.edits = [];
    /**
     * The value that was read last, and the edits since then.
     *
     * @type {{ value: string, edits: Edit[] } | undefined}
     */
    this.lastRead = undefined;
  }

  /**
   * @param {number} at
   * @param {string} text
   */
  addInsertion(at, text) {
    this.add(at, 0, text);
  }

  /**
   * @param {number} at
   * @param {number} length
   */
  addDeletion(at, length) {
    this.add(at, length, "");
  }

  /**
   * @param {number} at
   * @param {number} remove
   * @param {string} insert
   */
  add(at, remove, insert) {
    this.edits.push({ at, remove, insert });

    if (this.lastRead?.edits.length === MAX_UNREAD_EDITS) this.lastRead = undefined;
    // This is a second object, because the caller of `Text.apply` gets the first and may modify it.
    this.lastRead?.edits.push({ at, remove, insert });
  }

  /** Returns the result of `Text.apply`. */
  currentEdits() {
    return this.edits.slice();
  }

  /** Ends the current change, and returns its replacements. */
  takeChanges() {
    const changes = fromEdits(this.edits);
    this.edits = [];
    return changes;
  }

  /**
   * Returns the current value. Patching a string is much faster than collecting and decoding all runs of the text.
   *
   * @param {{ value: string }} text the object of the glue
   */
  read(text) {
    const last = this.lastRead;
    const value = last ? applyChanges(last.value, fromEdits(last.edits)) : text.value;
    this.lastRead = { value, edits: [] };
    return value;
  }
}
