// The page of `codemirror.test.js`.
import { Compartment, EditorSelection, EditorState } from "@codemirror/state";
import { EditorView, ViewPlugin } from "@codemirror/view";
import { basicSetup } from "codemirror";
import { connect, open } from "quipu-crdt/client";
import { bindText, redo, undo } from "quipu-crdt/codemirror";
import { Text } from "quipu-crdt/text";
import { reactive } from "vue";
import { Parts } from "../../lib/parts.js";
import { generator } from "../random.js";

export { undo as ownUndo } from "@codemirror/commands";
export { Compartment, EditorSelection, EditorState, EditorView, Text, ViewPlugin, basicSetup, bindText, connect, open, reactive };

/** Adds an editor to the page. */
export const editor = (extensions, doc) =>
  new EditorView({ parent: document.body, doc, extensions: [extensions, EditorState.allowMultipleSelections.of(true)] });

/** Makes the globals `alice` and `bob`, two parts that are in sync, and Alice's focused editor `view`. */
export function reset(content, place, setup) {
  for (const dom of document.querySelectorAll(".cm-editor")) EditorView.findFromDOM(dom).destroy();
  const [one, other] = ["alice", "bob"].map((name) => new Parts({ title: Text, body: Text }, name));
  one.observe(({ delta }) => other.join(delta));
  other.observe(({ delta }) => one.join(delta));
  other.body.insert(0, content);

  const binding = bindText(one.body);
  const view = editor({ first: [basicSetup, binding], last: [binding, basicSetup], absent: binding }[setup], content);
  view.focus();
  view.dispatch({ selection: { anchor: place } });
  Object.assign(globalThis, { alice: one.body, bob: other.body, view });
}

/** Returns an editor's document, with each selection in brackets. */
export function marked({ state }) {
  return state.selection.ranges.reduceRight(
    (text, { from, to }) => `${text.slice(0, from)}[${text.slice(from, to)}]${text.slice(to)}`,
    state.doc.toString(),
  );
}

const PIECES = ["a", "tea ", "\n", "\r\n", "\r", "👍", "👎", "いいね", ""];

/** Returns up to three random replacements of a string. A few begin or end within a character. */
function randomChanges(random, string) {
  const places = Array.from({ length: 1 + random(3) }, () => random(string.length + 1)).sort((one, other) => one - other);
  const snap = (place) => (string.codePointAt(place - 1) > 0xffff && random(8) > 0 ? place - 1 : place);

  let end = 0;
  return places.map((place) => {
    const from = Math.max(end, snap(place));
    end = Math.max(from, snap(Math.min(string.length, from + random(4))));
    if (string.codePointAt(from) > 0xffff && random(2) === 0) return { from: from + 1, to: (end = from + 2), insert: "\udc4c" };
    return { from, to: end, insert: PIECES[random(PIECES.length)] };
  });
}

/** Edits two replicas at random, one of them in two editors, and delivers their deltas late. Returns the first fault. */
export function randomRun(seed, steps) {
  const random = generator(seed);
  const texts = [new Text("alice", 1), new Text("bob", 1)];
  const inboxes = [[], []];
  texts.forEach((text, index) => text.observe(({ delta, local }) => local && inboxes[1 - index].push(delta)));
  const owners = [texts[0], texts[0], texts[1]];
  const sink = EditorView.exceptionSink.of((error) => /inside a character/.test(error.message) || console.error(error));
  const views = owners.map((text) => editor([bindText(text), sink]));

  const type = (view, text) => {
    const transaction = view.state.update({ changes: randomChanges(random, view.state.doc.toString()) });
    const expected = transaction.newDoc.toString();
    // A line break that is typed behind a lone `\r` joins it.
    const isPlain = expected.isWellFormed() && !/\r(?!\n)/.test(text.value);
    view.dispatch(transaction);
    return isPlain && view.state.doc.toString() !== expected ? "the editor lacks what was typed" : undefined;
  };
  const editDirectly = (_view, text) => {
    try {
      text.edit(randomChanges(random, text.value));
    } catch (error) {
      if (!/inside a character/.test(error.message)) throw error;
    }
  };
  const deliver = (_view, text) => {
    const inbox = inboxes[texts.indexOf(text)];
    while (inbox.length > 0 && random(8) > 0) text.join(inbox.splice(random(inbox.length), 1)[0]);
  };
  const actions = [type, type, type, editDirectly, deliver, deliver, (view) => void undo(view), (view) => void redo(view), (_view, text) => text.endStep()];
  const divergence = () =>
    views.some((view, index) => view.state.doc.toString() !== owners[index].value.replace(/\r\n?/g, "\n")) ? "an editor differs" : undefined;

  try {
    for (let step = 0; step < steps; step++) {
      const index = random(views.length);
      const fault = actions[random(actions.length)](views[index], owners[index]) ?? divergence();
      if (fault) return `step ${step}: ${fault}`;
    }
    texts.forEach((text, index) => inboxes[index].forEach((delta) => text.join(delta)));
    return texts[0].value === texts[1].value ? divergence() : "the texts differ";
  } finally {
    for (const view of views) view.destroy();
  }
}
