// An OR-Set: adds by name, and a summary of all names that the node has seen.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.adds = {};
      s.seen = {};
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", adds: s.adds, seen: s.seen });
      cx.after(200, "tell");
      break;
    case "merge":
      merge(s, s.adds, event.adds, event.seen);
      break;
    case "add": {
      const name = newName(s, cx.me);
      s.adds[name] = event.element;
      cx.reply(event, { type: "add_ok", added: [name], removed: [] });
      break;
    }
    case "remove": {
      const removed = Object.keys(s.adds).filter(
        (name) => s.adds[name] === event.element,
      );
      for (const name of removed) delete s.adds[name];
      cx.reply(event, { type: "remove_ok", added: [], removed: removed });
      break;
    }
    case "read":
      cx.reply(event, {
        type: "read_ok",
        value: [...new Set(Object.values(s.adds))],
      });
      break;
  }
}

// True if the node that sent `seen` has had the change,
// even if it was removed since.
function covers(seen, name) {
  const [node, number] = name.split("-");
  return Number(number) <= (seen[node] ?? 0);
}

// Drops what the others have removed, and takes what is new here.
function merge(s, mine, theirs, seen) {
  for (const name in mine)
    if (!(name in theirs) && covers(seen, name)) delete mine[name];
  for (const name in theirs)
    if (!covers(s.seen, name)) mine[name] = theirs[name];
  for (const n in seen) s.seen[n] = Math.max(s.seen[n] ?? 0, seen[n]);
}

// Returns a name that no other change has.
function newName(s, me) {
  s.seen[me] = (s.seen[me] ?? 0) + 1;
  return `${me}-${s.seen[me]}`;
}
