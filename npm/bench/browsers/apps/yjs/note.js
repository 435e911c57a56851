import { IndexeddbPersistence } from "y-indexeddb";
import { WebsocketProvider } from "y-websocket";
import * as Y from "yjs";

/** @type {import("../../apps.d.ts").Note} */
export async function note(url, show) {
  const doc = new Y.Doc();
  const history = new Y.UndoManager([doc.getText("title"), doc.getText("body")]);
  await new IndexeddbPersistence("note", doc).whenSynced;
  new WebsocketProvider(url, "note", doc);
  doc.on("update", show);
  return {
    insert: (part, at, text) => doc.getText(part).insert(at, text),
    undo: () => history.undo(),
    value: () => ({ title: doc.getText("title").toString(), body: doc.getText("body").toString() }),
  };
}
