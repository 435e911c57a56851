// Returns the counts after `me` has added `delta`.
function increment(counts, me, delta) {
  return counts;
}

// Returns what both nodes know together.
function merge(mine, theirs) {
  return mine;
}

// Returns the number that a client reads.
function value(counts) {
  return 0;
}

// This part is complete. The three functions above are not.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.counts = {};
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", counts: s.counts });
      cx.after(200, "tell");
      break;
    case "merge":
      s.counts = merge(s.counts, event.counts);
      break;
    case "add":
      s.counts = increment(s.counts, cx.me, event.delta);
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: value(s.counts) });
      break;
    // The check of the laws calls `merge` with this request.
    case "combine":
      cx.reply(event, { type: "combine_ok", value: merge(event.a, event.b) });
      break;
  }
}
