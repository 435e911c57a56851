import { splice } from "@automerge/automerge-repo";
import { open } from "./open.js";

/** @type {import("../../apps.d.ts").Note} */
export async function note(url, show) {
  const handle = await open(url, { title: "", body: "" }, show);
  // Automerge has no undo.
  return {
    insert: (part, at, text) => handle.change((/** @type {any} */ doc) => splice(doc, [part], at, 0, text)),
    value: () => handle.doc(),
  };
}
