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

// The note was deleted on the server. This device drops its copy; `note.restore()` would upload it again.
const forgetIfRemoved = () => note.removed && note.discard().then(() => location.reload());
note.subscribe(forgetIfRemoved);
forgetIfRemoved();

// The other people at this note. Presence is not stored.
export const presence = server.presence("note:trip");
