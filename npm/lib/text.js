// The methods of `Text` for editors. `types.d.ts` documents them, and `wrappers.js` generates the others.
import * as check from "./checks.js";
import { EditLog } from "./edit-log.js";
import { Binding, siblings } from "./field.js";
import { announce, unwrapped, watch } from "./observable.js";
import { Replica, cached, core, merge, publish, shareHistory } from "./replica.js";
import { splitsPair, widen } from "./surrogates.js";
import { Template } from "./template.js";

/** @import { Change, Replacement, TextChange, TextSelection } from "./types.js" */

/**
 * The link to a field or an editor. The text calls `update` at each change, before any listener can make another.
 *
 * @typedef {{ update(change: TextChange): void, close(): void }} Link
 */

const editor = Symbol.for("quipu-crdt.editor");

/** The method that adds a `Link`. */
export const attach = Symbol.for("quipu-crdt.attach");

export class Editable extends Replica {
  /** @param {any} object a `Text` of the glue */
  constructor(object) {
    super(object);
    /** @type {Editable[]} */
    this[siblings] = [this];
    /** @type {{ log: EditLog | undefined, bindings: Set<Link>, template: Template | undefined }} */
    this[editor] = Object.seal({ log: undefined, bindings: new Set(), template: undefined });
  }

  get value() {
    return this[editor].log?.read(this[core]) ?? this[cached]("value");
  }

  get canUndo() {
    return this[core].peek(false) !== undefined;
  }

  get canRedo() {
    return this[core].peek(true) !== undefined;
  }

  /** @param {unknown} delta */
  apply(delta) {
    const bytes = check.bytes("delta", delta);
    this[watch]();
    const edits = this[core].apply(bytes);
    this[publish]({ delta: bytes, local: false, origin: undefined });
    return edits;
  }

  /**
   * @param {unknown} changes
   * @param {{ selection?: TextSelection, origin?: unknown } | null} [options]
   * @returns {Uint8Array}
   */
  edit(changes, options) {
    const list = replacements(changes);
    if (typeof (options ?? {}) !== "object") throw check.wrong("options", options, "an object");
    const ends = check.optional(selectionEnds, "selection", options?.selection) ?? [];
    const delta = replace(this, list, ends);
    this[publish]({ delta, local: true, origin: options?.origin });
    return delta;
  }

  /** @param {unknown} content */
  ensure(content) {
    const template = (this[editor].template = new Template(this[core].constructor, check.string("content", content)));
    return joinAsLocal(this, template.insertion(this[core].version()));
  }

  /** @param {unknown} version */
  keepDefaults(version) {
    const first = check.bytes("version", version);
    const template = this[editor].template ?? new Template(this[core].constructor, "");
    return joinAsLocal(this, template.withdrawal(this[core].version(), first));
  }

  undo() {
    return revert(this[siblings], false);
  }

  redo() {
    return revert(this[siblings], true);
  }

  endStep() {
    this[core].endStep();
  }

  /** @param {any} field */
  bind(field) {
    if (typeof field?.selectionStart !== "number") throw check.wrong("field", field, "a <textarea> or an <input> for text");
    this[watch]();
    const binding = new Binding(this[unwrapped](), field, this[editor].bindings);
    return () => binding.close();
  }

  free() {
    for (const binding of this[editor].bindings) binding.close();
    super.free();
  }

  /**
   * Adds a link, and returns a function that removes it.
   *
   * @param {Link} link
   */
  [attach](link) {
    this[watch]();
    this[editor].bindings.add(link);
    return () => void this[editor].bindings.delete(link);
  }

  /**
   * Joins the history of these texts, and adds this text to them.
   *
   * @param {Editable[]} texts
   */
  [shareHistory](texts) {
    if (texts.length > 0) {
      // The glue would read an object of another WebAssembly module as an address in this one.
      if (texts[0][core].constructor !== this[core].constructor) {
        throw new TypeError("shape: import the class Text of all parts from the same entry of quipu-crdt");
      }
      this[core].shareHistory(texts[0][core], texts.length);
    }
    texts.push(this);
    this[siblings] = texts;
  }

  /** Edits are computed only for a text that has ever had a listener, a field or a call of `apply`. */
  [watch]() {
    if (this[editor].log) return;
    this[editor].log = new EditLog();
    this[core].reportEdits(this[editor].log);
  }

  /** @param {Uint8Array} delta */
  [merge](delta) {
    this[core].merge(delta);
  }

  /** @param {Change} change */
  [announce](change) {
    const log = this[editor].log;

    // Each operation creates its own object. Copying it with `...` would take longer than the edit.
    const described = /** @type {TextChange} */ (change);
    if (log) described.changes = log.takeChanges();

    // V8 does not optimize `super[announce]`.
    Replica.prototype[announce].call(this, described);
    for (const binding of this[editor].bindings) binding.update(described);
  }
}

/**
 * Makes a change that is not in the undo history, and returns its delta.
 *
 * @param {Editable} text
 * @param {Uint8Array} delta
 */
function joinAsLocal(text, delta) {
  text[merge](delta);
  text[publish]({ delta, local: true, origin: undefined });
  return delta;
}

/**
 * Makes replacements, and returns the delta.
 *
 * @param {Editable} text
 * @param {Replacement[]} changes
 * @param {number[]} ends the ends of the selection, if there is one
 * @returns {Uint8Array}
 */
function replace(text, changes, ends) {
  /** @type {(list: Replacement[], selection: number[]) => Uint8Array} */
  const edit = (list, selection) => {
    const places = [];
    for (const change of list) places.push(change.from, change.to);
    return text[core].edit(places, list.map((change) => change.insert), selection);
  };

  try {
    return edit(changes, ends);
  } catch (error) {
    // A refused edit changes nothing. Looking for split characters only now saves a copy of the text for each keystroke.
    const value = text[core].value;
    const widened = widen(changes, value);
    if (!widened || error instanceof RangeError) throw error;
    return edit(widened, ends.map((end) => (splitsPair(value, end) ? end - 1 : end)));
  }
}

/**
 * Reverts the newest step of these texts that has a visible effect, and returns the delta of their state.
 *
 * @param {Editable[]} texts
 * @param {boolean} isRedo
 */
function revert(texts, isRedo) {
  for (let key; (key = texts[0][core].peek(isRedo)) !== undefined; ) {
    const reverted = texts[key][core].revert(isRedo);
    if (!reverted) continue;
    const selection = { anchor: reverted.anchor, head: reverted.head };
    const change = { delta: reverted.delta, local: true, origin: undefined, selection };
    return texts[key][publish](change);
  }
  return undefined;
}

/**
 * Checks the argument `changes`, and fills in its defaults.
 *
 * @param {any} changes
 * @returns {Replacement[]}
 */
function replacements(changes) {
  if (!Array.isArray(changes)) throw check.wrong("changes", changes, "a list of { from, to, insert }");
  let end = 0;
  return Array.from(changes, (change, index) => {
    const name = `changes[${index}]`;
    const from = check.integer(`${name}.from`, change?.from);
    if (from < end) throw check.wrong(`${name}.from`, from, `at least ${end}: changes are ascending and do not overlap`);
    end = check.optional(check.integer, `${name}.to`, change.to) ?? from;
    if (end < from) throw check.wrong(`${name}.to`, end, `at least ${from}, the start of the change`);
    return { from, to: end, insert: check.optional(check.string, `${name}.insert`, change.insert) ?? "" };
  });
}

/** @type {check.Check<number[]>} */
function selectionEnds(name, selection) {
  const ends = Object(selection);
  return [check.integer(`${name}.anchor`, ends.anchor), check.integer(`${name}.head`, ends.head ?? ends.anchor)];
}
