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
      const removed = read.filter((tag) => tag in s.values);
      for (const tag of removed) delete s.values[tag];
      const tag = newTag(s, cx.me);
      s.values[tag] = event.value;
      cx.reply(event, { type: "write_ok", added: [tag], removed: removed });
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
function covers(seen, tag) {
  const [node, number] = tag.split("-");
  return Number(number) <= (seen[node] ?? 0);
}

// Drops what the others have removed, and takes what is new here.
function merge(s, mine, theirs, seen) {
  for (const tag in mine)
    if (!(tag in theirs) && covers(seen, tag)) delete mine[tag];
  for (const tag in theirs)
    if (!covers(s.seen, tag)) mine[tag] = theirs[tag];
  for (const n in seen) s.seen[n] = Math.max(s.seen[n] ?? 0, seen[n]);
}

// Returns a tag that no other change has.
function newTag(s, me) {
  s.seen[me] = (s.seen[me] ?? 0) + 1;
  return `${me}-${s.seen[me]}`;
}
