// Keeps a <textarea> or an <input> and a text equal.
import { compose, mapPlace, rebase } from "./changes.js";
import { Layout } from "./layout.js";
import { core } from "./replica.js";

/** @import { Replacement, TextChange, TextSelection } from "./types.js" */
/** @typedef {HTMLTextAreaElement | HTMLInputElement} Field */

/** The key under which a text lists the texts that share its undo history, itself included. */
export const siblings = Symbol.for("quipu-crdt.siblings");

/** `blur` ends a composition whose `compositionend` never comes. */
const EVENTS = ["keydown", "beforeinput", "input", "compositionstart", "compositionend", "blur"];

/** @type {WeakMap<object, Binding>} */
const bindings = new WeakMap();

/** @type {(text: { value: string }, field: Field) => Layout} */
const layoutOf = (text, field) => new Layout(text.value, field.localName === "textarea");

/** The link between a text and a field. */
export class Binding {
  /**
   * @param {any} text
   * @param {Field} field
   * @param {Set<object>} active the text's bindings, which this one is in until it is closed
   */
  constructor(text, field, active) {
    bindings.get(field)?.close();
    bindings.set(field, this);
    this.text = text;
    this.field = field;
    this.active = active.add(this);
    /** The text as of the last update of the field. */
    this.layout = layoutOf(text, field);
    /**
     * The text's changes since then. Writing to the field would end the composition of an input method, so they wait.
     *
     * @type {Replacement[]}
     */
    this.missed = [];
    this.isComposing = false;
    /**
     * The selection before the edit that is in progress, as places in the text of `layout`.
     *
     * @type {TextSelection | undefined}
     */
    this.before = undefined;
    field.value = this.layout.shown;
    for (const type of EVENTS) field.addEventListener(type, this);
  }

  close() {
    if (!this.active.delete(this)) return;
    bindings.delete(this.field);
    for (const type of EVENTS) this.field.removeEventListener(type, this);
  }

  /** @param {any} event */
  handleEvent(event) {
    const command = this.isComposing || event.defaultPrevented ? undefined : historyCommand(event);
    if (command) {
      // The browser's own history knows nothing of other people's edits.
      event.preventDefault();
      event.stopPropagation();
      if (!this.field.readOnly) this.text[command]();
    } else if (event.type === "compositionstart") {
      this.before = this.selection();
      this.isComposing = true;
    } else if (event.type === "beforeinput") {
      if (!this.isComposing) this.before = this.selection();
    } else if (event.type === "input") {
      if (!this.isComposing) this.commit();
    } else if (event.type !== "keydown" && this.isComposing) {
      this.isComposing = false;
      this.commit();
    }
  }

  /**
   * Shows a change of the text. The text calls this method before any listener.
   *
   * @param {TextChange} change
   */
  update(change) {
    this.missed = compose(this.missed, change.changes);
    if (this.isComposing) return;
    if (change.origin === this.field) return this.showTyped(change.changes);
    this.show(change.selection ?? mapSelection(this.selection(), this.missed));
    // An undo may apply to another text of the state than the one that has the focus.
    const focused = change.selection && bindings.get(this.field.ownerDocument.activeElement ?? this.field)?.text;
    if (focused && focused !== this.text && focused[siblings] === this.text[siblings]) this.field.focus();
  }

  /** Applies what the user has changed in the field to the text. */
  commit() {
    const layout = this.layout;
    const missed = this.missed;
    /** @type {Replacement[]} */
    const typed = this.text[core].difference(layout.shown, this.field.value, this.field.selectionEnd ?? 0);
    const changes = typed.map((change) => ({ ...change, from: layout.toText(change.from), to: layout.toText(change.to) }));
    const selection = this.before && mapSelection(this.before, missed);
    this.before = undefined;
    this.text.edit(missed.length > 0 ? rebase(changes, missed) : changes, { selection, origin: this.field });
    // An edit without an effect causes no update, and the field would still lack the missed changes.
    if (this.missed.length > 0) this.show(selection ?? mapSelection(this.selection(), missed));
  }

  /** The field's selection, as places in the text of `layout`. */
  selection() {
    const start = this.layout.toText(this.field.selectionStart ?? 0);
    const end = this.layout.toText(this.field.selectionEnd ?? 0);
    return this.field.selectionDirection === "backward" ? { anchor: end, head: start } : { anchor: start, head: end };
  }

  /**
   * Catches up after the user's own edit. The field is left alone if it shows the text already.
   *
   * @param {Replacement[]} changes
   */
  showTyped(changes) {
    const layout = layoutOf(this.text, this.field);
    if (layout.shown === this.field.value) {
      this.layout = layout;
      this.missed = [];
    } else {
      const last = changes.filter((change) => change.insert).pop() ?? changes[0];
      const caret = mapPlace(last?.to ?? 0, changes, true);
      this.show({ anchor: caret, head: caret });
    }
  }

  /**
   * Writes the current text to the field.
   *
   * @param {TextSelection} selection places in the current text
   */
  show(selection) {
    const field = this.field;
    const scroll = { scrollTop: field.scrollTop, scrollLeft: field.scrollLeft };
    this.layout = layoutOf(this.text, field);
    this.missed = [];
    field.value = this.layout.shown;
    const anchor = this.layout.toField(selection.anchor);
    const head = this.layout.toField(selection.head);
    field.setSelectionRange(Math.min(anchor, head), Math.max(anchor, head), head < anchor ? "backward" : "forward");
    Object.assign(field, scroll);
  }
}

/**
 * Maps a selection to the new text. Text that is inserted at one of its ends stays outside, and a caret stays before it.
 *
 * @param {TextSelection} selection
 * @param {Replacement[]} changes
 */
function mapSelection(selection, changes) {
  const end = mapPlace(Math.max(selection.anchor, selection.head), changes, false);
  const start = Math.min(end, mapPlace(Math.min(selection.anchor, selection.head), changes, true));
  return selection.anchor < selection.head ? { anchor: start, head: end } : { anchor: end, head: start };
}

/**
 * Returns "undo" or "redo" if the event asks for it, by a key or from a menu.
 *
 * @param {KeyboardEvent & InputEvent} event
 */
function historyCommand(event) {
  if (event.type === "beforeinput") return { historyUndo: "undo", historyRedo: "redo" }[event.inputType];
  if (event.type !== "keydown" || !(event.ctrlKey || event.metaKey) || event.altKey) return undefined;
  // On a keyboard without Latin letters, the shortcuts are where an American keyboard has them.
  const letter = (event.key > "\u024f" ? event.code.replace("Key", "") : event.key).toLowerCase();
  if (letter === "z") return event.shiftKey ? "redo" : "undo";
  return letter === "y" && event.ctrlKey ? "redo" : undefined;
}
