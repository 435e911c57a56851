// An RGA: each letter has a name and names the letter before it.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.letters = {};
      s.newest = 0;
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", letters: s.letters, newest: s.newest });
      cx.after(200, "tell");
      break;
    case "merge":
      for (const name in event.letters) {
        s.letters[name] ??= event.letters[name];
        s.letters[name].deleted ||= event.letters[name].deleted;
      }
      s.newest = Math.max(s.newest, event.newest);
      break;
    case "insert": {
      const shown = inOrder(s.letters);
      if (event.position > shown.length) return cx.reply(event, BEYOND);
      const textOf = (name) => s.letters[name]?.text ?? null;
      const [after, before] = [
        textOf(shown[event.position - 1]),
        textOf(shown[event.position]),
      ];
      let last = shown[event.position - 1] ?? "";
      for (const text of event.text) {
        s.newest += 1;
        const name = `${s.newest}-${cx.me}`;
        s.letters[name] = { text, after: last, deleted: false };
        last = name;
      }
      cx.reply(event, { type: "insert_ok", after, before });
      break;
    }
    case "delete": {
      const end = event.position + event.length;
      const shown = inOrder(s.letters);
      if (end > shown.length) return cx.reply(event, BEYOND);
      const deleted = shown.slice(event.position, end);
      for (const name of deleted) s.letters[name].deleted = true;
      cx.reply(event, {
        type: "delete_ok",
        text: deleted.map((name) => s.letters[name].text).join(""),
      });
      break;
    }
    case "read": {
      const text = inOrder(s.letters)
        .map((name) => s.letters[name].text)
        .join("");
      cx.reply(event, { type: "read_ok", text });
      break;
    }
  }
}

const BEYOND = { type: "error", code: 22, text: "beyond the end of the text" };

// Returns the names of the visible letters.
// Of several letters after the same one, the newest comes first.
function inOrder(letters) {
  const after = {};
  for (const name in letters) (after[letters[name].after] ??= []).push(name);
  for (const names of Object.values(after)) names.sort(byAge);
  const open = after[""] ?? [];
  const shown = [];
  while (open.length > 0) {
    const name = open.pop();
    if (!letters[name].deleted) shown.push(name);
    open.push(...(after[name] ?? []));
  }
  return shown;
}

function byAge(a, b) {
  return parseInt(a) - parseInt(b) || (a < b ? -1 : 1);
}
