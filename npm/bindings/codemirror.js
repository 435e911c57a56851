// The entry `quipu-crdt/codemirror`. `codemirror.d.ts` documents it.
//
// The editor and the text each move on from a common document. `typed` leads from it to the editor's document, and `missed`
// to the text. Both are empty, except during a composition or an update of the editor.
// After each change, the result is compared with the text, which wins if they differ.
import { Annotation, ChangeSet, EditorState, Prec, Transaction } from "@codemirror/state";
import { EditorView, ViewPlugin, keymap, logException } from "@codemirror/view";
import { optional, string, wrong } from "../lib/checks.js";
import { Layout } from "../lib/layout.js";
import { splitsPair } from "../lib/surrogates.js";
import { attach } from "../lib/text.js";
import { COLOR, cursors } from "./cursors.js";

/** @import { AnnotationType } from "@codemirror/state" */
/** @import { ViewUpdate } from "@codemirror/view" */
/** @import { Replacement, TextChange, TextSelection } from "../lib/types.js" */
/** @import * as api from "./codemirror.js" */

/** Marks the transactions that show changes of the text. @type {AnnotationType<boolean>} */
const fromText = Annotation.define();

/** @type {WeakMap<EditorView, Binding>} */
const bindings = new WeakMap();

/** The link between a text and an editor. */
class Binding {
  /**
   * @param {EditorView} view
   * @param {any} text
   */
  constructor(view, text) {
    bindings.set(view, this);
    this.view = view;
    this.text = text;
    this.layout = new Layout(text.value, true);
    /** The common document with `missed` applied. */
    this.target = view.state.doc;
    this.typed = this.missed = ChangeSet.empty(this.target.length);
    /** The selection before `typed`, in the common document. @type {TextSelection | undefined} */
    this.before = undefined;
    /** The selection of an undo, in `target`. @type {TextSelection | undefined} */
    this.restored = undefined;
    /** True if `typed` has a change of an input method. */
    this.isComposed = false;
    /** True if the last change is one. That of a script can end a composition without any event. */
    this.isCandidate = false;
    this.isCommitting = false;
    this.isReverting = false;
    this.isClosed = false;

    // A page that is hidden may be closed without another event.
    const page = view.dom.ownerDocument;
    const commit = () => this.flush();
    page.addEventListener("visibilitychange", commit);
    this.stops = [
      () => page.removeEventListener("visibilitychange", commit),
      text[attach]({ update: (/** @type {TextChange} */ change) => this.follow(change), close: () => this.close() }),
      text.observe(() => this.show()),
    ];

    this.compare();
    queueMicrotask(() => this.show());
  }

  /**
   * Notes the editor's transactions. Listeners of the text may use the editor, so `sync` edits it after the update.
   *
   * @param {ViewUpdate} update
   */
  update(update) {
    for (const transaction of update.transactions) {
      if (transaction.annotation(fromText)) {
        this.before &&= mapSelection(this.before, this.missed);
        this.typed = this.typed.map(this.missed, true);
        this.missed = ChangeSet.empty(this.target.length);
        this.restored = undefined;
      } else if (transaction.docChanged) {
        if (this.typed.empty) this.before = transaction.startState.selection.main;
        this.typed = this.typed.compose(transaction.changes);
        this.isCandidate = transaction.isUserEvent("input.type.compose");
        this.isComposed ||= this.isCandidate;
      }
    }
  }

  destroy() {
    this.commit();
    this.close();
    bindings.delete(this.view);
  }

  close() {
    this.isClosed = true;
    for (const stop of this.stops) stop();
  }

  /** Makes the editor and the text equal, unless an input method composes. */
  sync() {
    if (!this.isComposing()) this.flush();
  }

  isComposing() {
    return this.isComposed && this.isCandidate && this.view.compositionStarted;
  }

  flush() {
    this.commit();
    this.show();
  }

  /** Applies `typed` to the text. */
  commit() {
    const layout = this.layout;
    const isComposed = this.isComposed;
    this.isComposed = false;
    if (this.isClosed || this.typed.empty) return;

    /** @type {Replacement[]} */
    const changes = [];
    /** @type {(from: number, to: number, newFrom: number, newTo: number, inserted: object) => void} */
    const add = (from, to, _newFrom, _newTo, inserted) => {
      changes.push({ from: layout.toText(from), to: layout.toText(to), insert: inserted.toString() });
    };
    this.typed.map(this.missed, true).iterChanges(add);

    const before = this.before && mapSelection(this.before, this.missed);
    const selection = before && { anchor: layout.toText(before.anchor), head: layout.toText(before.head) };

    // The editor's document becomes the common one.
    this.missed = this.missed.map(this.typed);
    this.target = this.missed.apply(this.view.state.doc);
    this.typed = ChangeSet.empty(this.view.state.doc.length);
    this.before = this.restored = undefined;

    this.isCommitting = true;
    try {
      if (isComposed) this.text.endStep();
      this.text.edit(changes, { selection, origin: this.view });
      if (isComposed) this.text.endStep();
    } catch (error) {
      logException(this.view.state, error, "quipu-crdt: the text has refused an edit");
    }

    // The text has not called `follow`, so it lacks the edit.
    if (this.isCommitting) this.compare();
    this.isCommitting = false;
  }

  /**
   * Adds a change of the text to `missed`.
   *
   * @param {TextChange} change
   */
  follow(change) {
    const old = this.layout;
    this.layout = new Layout(this.text.value, true);

    if (!this.isCommitting) {
      const shown = change.changes.map((each) => ({
        from: old.toField(each.from),
        to: old.toField(each.to),
        insert: new Layout(each.insert, true).shown,
      }));
      this.miss(shown);
    }
    this.isCommitting = false;
    this.compare();

    // Another editor of the same text keeps its selection.
    if (change.selection && (this.isReverting || !this.isBesideFocus())) {
      this.restored = { anchor: this.layout.toField(change.selection.anchor), head: this.layout.toField(change.selection.head) };
    }
  }

  /** Returns true if another editor has the focus. */
  isBesideFocus() {
    return (this.view.root.activeElement?.closest(".cm-editor") ?? this.view.dom) !== this.view.dom;
  }

  /** Adds what still differs to `missed`: a refused edit, half a character, or a `\r` and a `\n` that have met or parted. */
  compare() {
    const shown = this.target.toString();
    if (shown !== this.layout.shown) this.miss([difference(shown, this.layout.shown)]);
  }

  /** @param {Replacement[]} replacements */
  miss(replacements) {
    const changes = ChangeSet.of(replacements, this.target.length, "\n");
    this.missed = this.missed.compose(changes);
    this.target = changes.apply(this.target);
    this.restored &&= mapSelection(this.restored, changes);
  }

  /** Applies `missed` to the editor. */
  show(isRetry = false) {
    if (this.isClosed || this.missed.empty) return;
    const changes = this.missed.map(this.typed);
    const selection = this.typed.empty ? this.restored : undefined;

    // A change beside a composition would end it, and the input method would then insert its text a second time.
    const line = this.view.state.doc.lineAt(this.view.state.selection.main.head);
    if (this.isComposing() && changes.touchesRange(line.from, line.to)) return;

    try {
      this.view.dispatch({
        changes,
        selection,
        scrollIntoView: selection !== undefined,
        annotations: [fromText.of(true), Transaction.remote.of(true), Transaction.addToHistory.of(false)],
        filter: false,
      });
    } catch (error) {
      // The editor refuses a transaction during an update, and does not tell when one is in progress.
      if (isRetry) logException(this.view.state, error, "quipu-crdt: the editor has refused a change");
      else queueMicrotask(() => this.show(true));
    }
  }

  /** @param {"undo" | "redo"} command */
  revert(command) {
    if (this.isClosed || this.view.state.readOnly) return;
    this.flush();

    this.isReverting = true;
    try {
      this.text[command]();
    } finally {
      this.isReverting = false;
    }
  }
}

/**
 * Returns a command that also counts as handled without a step to revert. CodeMirror's own history would run otherwise.
 *
 * @param {"undo" | "redo"} name
 * @returns {(view: EditorView) => boolean}
 */
const historyCommand = (name) => (view) => {
  const binding = bindings.get(view);
  binding?.revert(name);
  return binding !== undefined;
};

export const undo = historyCommand("undo");
export const redo = historyCommand("redo");

/** @type {Record<string, (event: any, view: EditorView) => boolean | void>} */
const handlers = {
  // CodeMirror reads the last change of a composition in a microtask after this event.
  compositionend: (_event, view) => void setTimeout(() => bindings.get(view)?.sync()),
  blur: (_event, view) => queueMicrotask(() => bindings.get(view)?.flush()),
  // These come from the browser's menu, or from a shake of the phone.
  beforeinput: (event, view) => (event.inputType === "historyUndo" && undo(view)) || (event.inputType === "historyRedo" && redo(view)),
};

/**
 * Keeps CodeMirror's history empty. Its undo would insert text again that another person has deleted since.
 *
 * @param {Transaction} transaction
 */
const skipHistory = (transaction) => (transaction.docChanged ? { annotations: Transaction.addToHistory.of(false) } : null);

const extensions = [
  EditorView.updateListener.of((/** @type {ViewUpdate} */ update) => bindings.get(update.view)?.sync()),
  EditorView.domEventHandlers(handlers),
  EditorState.transactionExtender.of(skipHistory),
  keymap.of([
    { key: "Mod-z", run: undo },
    { key: "Mod-Shift-z", run: redo },
    { win: "Ctrl-y", linux: "Ctrl-y", run: redo },
  ]),
];

/** @type {typeof api.bindText} */
export function bindText(text, options) {
  if (!Reflect.get(Object(text), attach)) throw wrong("text", text, "a Text of quipu-crdt");
  const binding = Prec.highest([ViewPlugin.define((/** @type {EditorView} */ view) => new Binding(view, text)), extensions]);
  // `texts.map(bindText)` passes an index here.
  if (!options || typeof options !== "object") return binding;

  if (!options.presence?.subscribe) throw wrong("presence", options.presence, "the result of client.presence(key)");
  if (options.color !== undefined && !COLOR.test(options.color)) throw wrong("color", options.color, "a color such as #1d4ed8");
  optional(string, "name", options.name);
  optional(string, "field", options.field);
  return [binding, cursors(text, options, settledLayout)];
}

/**
 * Returns the layout of an editor while it equals its text.
 *
 * @param {EditorView} view
 */
function settledLayout(view) {
  const binding = bindings.get(view);
  return binding && !binding.isClosed && binding.typed.empty && binding.missed.empty ? binding.layout : undefined;
}

/**
 * @param {TextSelection} selection
 * @param {ChangeSet} changes
 */
const mapSelection = (selection, changes) => ({ anchor: changes.mapPos(selection.anchor), head: changes.mapPos(selection.head) });

/**
 * Returns the shortest replacement of whole characters that turns one string into another.
 *
 * @param {string} old
 * @param {string} fresh
 * @returns {Replacement}
 */
function difference(old, fresh) {
  const shorter = Math.min(old.length, fresh.length);

  let start = 0;
  while (start < shorter && old[start] === fresh[start]) start++;
  if (splitsPair(old, start) || splitsPair(fresh, start)) start--;

  let kept = 0;
  while (start + kept < shorter && old[old.length - kept - 1] === fresh[fresh.length - kept - 1]) kept++;
  if (splitsPair(old, old.length - kept) || splitsPair(fresh, fresh.length - kept)) kept--;

  return { from: start, to: old.length - kept, insert: fresh.slice(start, fresh.length - kept) };
}
