// The user interface of the notes: buttons for undo, a word count, the other people, and the question after a deletion.
import { find, frame } from "../launcher/frame.js";
import { discard, note, presence, server, user as name } from "./data.js";

const body = /** @type {HTMLTextAreaElement} */ (find("textarea"));
const [undo, redo] = ["#undo", "#redo"].map((id) => /** @type {HTMLButtonElement} */ (find(id)));

function showNote() {
  const words = note.body.value.match(/\S+/g)?.length ?? 0;
  find("#words").textContent = words === 1 ? "1 word" : `${words} words`;
  undo.disabled = !note.canUndo;
  redo.disabled = !note.canRedo;
  find("#removed").hidden = !note.removed || note.saved;
}

function publishCursor() {
  const line = body.value.slice(0, body.selectionStart).split("\n").length;
  presence.set(document.activeElement === body ? { name, line } : { name });
}

/** @param {readonly { value: any }[]} peers */
function showPeers(peers) {
  const items = peers.map(({ value }) => {
    const item = document.createElement("li");
    item.textContent = value.line ? `${value.name}, line ${value.line}` : value.name;
    return item;
  });
  find("#peers").replaceChildren(...items);
}

frame(server);
find("#me").textContent = `${name} (you)`;
find("fieldset").removeAttribute("disabled");
undo.onclick = () => note.undo();
redo.onclick = () => note.redo();
find("#restore").onclick = () => note.restore();
find("#discard").onclick = discard;
for (const event of ["selectionchange", "input", "focusin"]) document.addEventListener(event, publishCursor);
note.subscribe(showNote);
presence.subscribe(showPeers);
showNote();
publishCursor();
