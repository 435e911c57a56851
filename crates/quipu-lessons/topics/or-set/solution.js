// An OR-Set: adds by tag, and a summary of all tags that the node has seen.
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
      const tag = newTag(s, cx.me);
      s.adds[tag] = event.element;
      cx.reply(event, { type: "add_ok", added: [tag], removed: [] });
      break;
    }
    case "remove": {
      const removed = Object.keys(s.adds).filter(
        (tag) => s.adds[tag] === event.element,
      );
      for (const tag of removed) delete s.adds[tag];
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
