// One interface to the text types of Quipu, Yjs and Loro.
import { LoroDoc, UndoManager } from "loro-crdt";
import { Text } from "quipu-crdt";
import * as Y from "yjs";

/**
 * A recorded edit.
 *
 * @typedef {[at: number, removed: number, inserted: string]} Patch
 */

/**
 * @typedef {object} Replica
 * @property {(patch: Patch) => void} edit makes an edit, which yields one update
 * @property {(update: Uint8Array) => void} receive merges an update or a saved document
 * @property {(show: (value: string) => void) => void} openEditor enables undo, and calls `show` after each change
 * @property {() => string} value
 * @property {() => Uint8Array} save returns the default encoding
 * @property {() => Uint8Array} saveCompact returns the smallest encoding, without deleted text
 * @property {() => void} free
 */

/**
 * Creates a replica with the listener that a network client adds: it passes each local update to `send`.
 *
 * @typedef {(send: (update: Uint8Array) => void) => Replica} Library
 */

/** The origin of received updates, which are not sent back. */
const REMOTE = Symbol("remote");

/** @type {Library} */
function quipu(send) {
  const text = new Text();
  text.observe((/** @type {{ delta: Uint8Array, origin?: unknown }} */ { delta, origin }) => {
    if (origin !== REMOTE) send(delta);
  });
  let hasEditor = false;

  return {
    edit([from, removed, insert]) {
      const to = from + removed;
      if (hasEditor) text.edit([{ from, to, insert }], { selection: { anchor: from, head: to } });
      else if (removed === 0) text.insert(from, insert);
      else if (insert === "") text.delete(from, to);
      else text.edit([{ from, to, insert }]);
    },
    receive: (update) => text.join(update, REMOTE),
    openEditor(show) {
      hasEditor = true;
      text.subscribe(show);
    },
    value: () => text.value,
    save: () => text.encode(),
    saveCompact: () => text.encode(),
    free: () => text.free(),
  };
}

/** @type {Library} */
function yjs(send) {
  const doc = new Y.Doc();
  const text = doc.getText();
  doc.on("update", (/** @type {Uint8Array} */ update, /** @type {unknown} */ origin) => {
    if (origin !== REMOTE) send(update);
  });

  return {
    edit([at, removed, inserted]) {
      doc.transact(() => {
        if (removed > 0) text.delete(at, removed);
        if (inserted) text.insert(at, inserted);
      });
    },
    receive: (update) => Y.applyUpdate(doc, update, REMOTE),
    openEditor(show) {
      // The document holds the manager, and destroys it.
      new Y.UndoManager(text);
      text.observe(() => show(text.toString()));
    },
    value: () => text.toString(),
    save: () => Y.encodeStateAsUpdate(doc),
    saveCompact: () => Y.encodeStateAsUpdateV2(doc),
    free: () => doc.destroy(),
  };
}

/** @type {Library} */
function loro(send) {
  const doc = new LoroDoc();
  const text = doc.getText("text");
  const subscriptions = [doc.subscribeLocalUpdates(send)];
  /** @type {UndoManager | undefined} */
  let history;

  return {
    edit([at, removed, inserted]) {
      if (removed > 0) text.delete(at, removed);
      if (inserted) text.insert(at, inserted);
      doc.commit();
    },
    receive: (update) => doc.import(update),
    openEditor(show) {
      history = new UndoManager(doc, {});
      subscriptions.push(text.subscribe(() => show(text.toString())));
    },
    value: () => text.toString(),
    save: () => doc.export({ mode: "snapshot" }),
    saveCompact: () => doc.export({ mode: "shallow-snapshot", frontiers: doc.frontiers() }),
    free() {
      for (const unsubscribe of subscriptions) unsubscribe();
      history?.free();
      text.free();
      doc.free();
    },
  };
}

/** The libraries by name. The others are compared with the first. */
export const libraries = { "quipu-crdt": quipu, Yjs: yjs, Loro: loro };
