import { Text } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

/** @type {import("../../apps.d.ts").Note} */
export async function note(url, show) {
  const server = connect(url, { token: async () => (await fetch("/token")).text() });
  const note = await server.open("note", { title: Text, body: Text });
  note.subscribe(show);
  return {
    insert: (part, at, text) => note[part].insert(at, text),
    undo: () => note.undo(),
    value: () => note.value,
  };
}
