function increment(counts, me, delta) {
  return { ...counts, [me]: (counts[me] ?? 0) + delta };
}

function merge(mine, theirs) {
  const merged = { ...mine };
  for (const n in theirs) merged[n] = Math.max(merged[n] ?? 0, theirs[n]);
  return merged;
}

function value(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}

// The node sends and receives. The three functions above count.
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
