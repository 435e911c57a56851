// All data code of the notes: storage, other tabs, reconnection, synchronization and undo included.
import { Text } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

export const server = connect(document.body.dataset.sites?.split(",") ?? [], {
  token: async () => (await fetch("/token")).text(),
});

// One state of two texts. Undo covers both, and takes back only what this page has typed.
export const note = await server.open("note:trip", { title: Text, body: Text });
note.title.bind(/** @type {HTMLInputElement} */ (document.querySelector("input")));
note.body.bind(/** @type {HTMLTextAreaElement} */ (document.querySelector("textarea")));

// The note was deleted on the server, has expired or was evicted. Unsaved edits are only dropped if the user says so.
const stop = note.subscribe(handleRemoval);
handleRemoval();

function handleRemoval() {
  if (!note.removed) return;
  if (!note.saved && confirm("The note was deleted, but has unsaved edits here. Restore it?")) return note.restore();
  stop();
  void note.discard().then(() => location.reload());
}

// The other people at this note. Presence is not stored.
export const presence = server.presence("note:trip");
