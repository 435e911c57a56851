// A multi-value register: a write replaces only what its client has read.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.values = {};
      s.seen = {};
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", values: s.values, seen: s.seen });
      cx.after(200, "tell");
      break;
    case "merge":
      merge(s, s.values, event.values, event.seen);
      break;
    case "write": {
      const read = event.context ?? Object.keys(s.values);
      const removed = read.filter((name) => name in s.values);
      for (const name of removed) delete s.values[name];
      const name = newName(s, cx.me);
      s.values[name] = event.value;
      cx.reply(event, { type: "write_ok", added: [name], removed: removed });
      break;
    }
    case "read":
      cx.reply(event, {
        type: "read_ok",
        values: Object.values(s.values),
        context: Object.keys(s.values),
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
