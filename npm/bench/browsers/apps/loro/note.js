import { UndoManager } from "loro-crdt";
import { open } from "./open.js";

/** @type {import("../../apps.d.ts").Note} */
export async function note(url, show) {
  const doc = open(url, "note", show);
  const history = new UndoManager(doc, {});
  return {
    insert: (part, at, text) => (doc.getText(part).insert(at, text), doc.commit()),
    undo: () => history.undo(),
    value: () => ({ title: doc.getText("title").toString(), body: doc.getText("body").toString() }),
  };
}
