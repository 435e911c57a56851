// Edits are sent with their position.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.text = "";
      break;
    case "edit":
      s.text = replaced(s.text, event);
      break;
    case "insert": {
      const letters = Array.from(s.text);
      if (event.position > letters.length) return cx.reply(event, BEYOND);
      const [after, before] = [
        letters[event.position - 1] ?? null,
        letters[event.position] ?? null,
      ];
      edit(s, cx, {
        type: "edit",
        position: event.position,
        length: 0,
        text: event.text,
      });
      cx.reply(event, { type: "insert_ok", after, before });
      break;
    }
    case "delete": {
      const end = event.position + event.length;
      const letters = Array.from(s.text);
      if (end > letters.length) return cx.reply(event, BEYOND);
      edit(s, cx, {
        type: "edit",
        position: event.position,
        length: event.length,
        text: "",
      });
      cx.reply(event, {
        type: "delete_ok",
        text: letters.slice(event.position, end).join(""),
      });
      break;
    }
    case "read":
      cx.reply(event, { type: "read_ok", text: s.text });
      break;
  }
}

const BEYOND = { type: "error", code: 22, text: "beyond the end of the text" };

// Edits the text here and tells the others.
function edit(s, cx, change) {
  s.text = replaced(s.text, change);
  for (const peer of cx.peers) cx.send(peer, change);
}

function replaced(text, { position, length, text: inserted }) {
  const letters = Array.from(text);
  letters.splice(position, length, inserted);
  return letters.join("");
}
