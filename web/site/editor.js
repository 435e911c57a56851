// @ts-check
// The code editor, and read-only code in the same colours.

import { defaultKeymap, history, historyKeymap, indentWithTab, isolateHistory } from "@codemirror/commands";
import { javascript } from "@codemirror/lang-javascript";
import { python } from "@codemirror/lang-python";
import { HighlightStyle, bracketMatching, indentOnInput, indentUnit, syntaxHighlighting } from "@codemirror/language";
import { Annotation, EditorState, StateEffect, StateField } from "@codemirror/state";
import { Decoration, EditorView, drawSelection, highlightActiveLine, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const colours = HighlightStyle.define([
  { tag: tags.comment, color: "var(--soft)", fontStyle: "italic" },
  { tag: [tags.keyword, tags.operatorKeyword, tags.controlKeyword], color: "var(--code-keyword)" },
  { tag: [tags.string, tags.special(tags.string)], color: "var(--code-string)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--code-number)" },
  { tag: [tags.function(tags.definition(tags.variableName)), tags.function(tags.variableName), tags.function(tags.propertyName)], color: "var(--code-name)" },
]);

/** @typedef {import("./types.d.ts").Language} Language */

/** @type {import("@codemirror/state").StateEffectType<number | null>} */
const markLine = StateEffect.define();
const marked = StateField.define({
  create: () => Decoration.none,
  update(marks, transaction) {
    for (const effect of transaction.effects) {
      if (!effect.is(markLine)) continue;
      const line = effect.value && effect.value <= transaction.state.doc.lines ? transaction.state.doc.line(effect.value) : null;
      return line ? Decoration.set([Decoration.line({ class: "cm-problem" }).range(line.from)]) : Decoration.none;
    }
    return transaction.docChanged ? Decoration.none : marks;
  },
  provide: (field) => EditorView.decorations.from(field),
});

const grammar = (/** @type {string} */ language) => (language === "python" ? [python(), indentUnit.of("    ")] : [javascript(), indentUnit.of("  ")]);
const look = [syntaxHighlighting(colours), lineNumbers(), EditorView.lineWrapping];

/** Marks a change that the reader has not typed. */
const shown = Annotation.define();

/** An editor of one document, with its own undo. */
export class Editor {
  /**
   * `onedit` is called after each change by the reader, and `onrun` by Ctrl+Enter.
   * @param {{ source: string, language: Language, onedit: () => void, onrun: () => void }} settings
   */
  constructor({ source, language, onedit, onrun }) {
    const extensions = [
      look, marked, history(), drawSelection(), indentOnInput(), bracketMatching(), highlightActiveLine(), grammar(language),
      keymap.of([{ key: "Mod-Enter", run: () => { onrun(); return true; } }, indentWithTab, ...defaultKeymap, ...historyKeymap]),
      EditorView.updateListener.of(({ transactions }) => transactions.some((it) => it.docChanged && !it.annotation(shown)) && onedit()),
      EditorView.contentAttributes.of({ tabindex: "0", "aria-label": "Code of the node. Escape, then Tab leaves the editor." }),
    ];
    this.view = new EditorView({ state: EditorState.create({ doc: source, extensions }) });
  }

  get element() {
    return this.view.dom;
  }

  get source() {
    return this.view.state.doc.toString();
  }

  /** Replaces the whole document, as one step of its undo.
   * @param {string} source
   */
  show(source) {
    const changes = { from: 0, to: this.view.state.doc.length, insert: source };
    this.view.dispatch({ changes, annotations: [shown.of(true), isolateHistory.of("full")] });
  }

  /** Marks the line of a problem; null removes the mark.
   * @param {number | null} line
   */
  mark(line) {
    this.view.dispatch({ effects: markLine.of(line) });
    if (line && line <= this.view.state.doc.lines) this.view.dispatch({ effects: EditorView.scrollIntoView(this.view.state.doc.line(line).from) });
  }
}

/** Code that can be read and copied, but not edited.
 * @param {string} source
 * @param {string} language
 * @param {string} label
 */
export function codeBlock(source, language, label) {
  const extensions = [look, grammar(language), EditorState.readOnly.of(true), EditorView.editable.of(false), EditorView.contentAttributes.of({ "aria-label": label })];
  return new EditorView({ state: EditorState.create({ doc: source.trimEnd(), extensions }) }).dom;
}
