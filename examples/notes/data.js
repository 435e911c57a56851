// All data code of the notes: storage, other tabs, reconnection, synchronization and undo included.
import { Text } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

// A real application knows its user from the login. With the name, the page starts without a token, and so offline.
export const user = document.body.dataset.names?.startsWith("paris") ? "Ada" : "Ken";
export const server = connect(document.body.dataset.sites?.split(",") ?? [], {
  user,
  token: async () => (await fetch(`/token?user=${user}`)).text(),
});

// One state of two texts. Undo covers both, and takes back only what this page has typed.
export const note = await server.open("note:trip", { title: Text, body: Text });
note.title.bind(/** @type {HTMLInputElement} */ (document.querySelector("input")));
note.body.bind(/** @type {HTMLTextAreaElement} */ (document.querySelector("textarea")));

// The note was deleted on the server, has expired or was evicted. Unsaved edits stay until the user answers the page's
// question. `confirm()` would not do: in a background tab, it returns false without asking.
const stop = server.subscribe(handleRemoval);
handleRemoval();

function handleRemoval() {
  // The client no longer lists the key if the user has discarded the edits in another tab.
  if (note.removed && !server.unsavedKeys.includes(note.key)) void discard();
}

export async function discard() {
  stop();
  await note.discard();
  location.reload();
}

// The other people at this note. Presence is not stored.
export const presence = server.presence("note:trip");
