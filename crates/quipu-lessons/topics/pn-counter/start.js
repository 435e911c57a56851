// A G-Counter whose own entry may also go down.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.counts = Object.fromEntries(cx.nodes.map((n) => [n, 0]));
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", counts: s.counts });
      cx.after(200, "tell");
      break;
    case "merge":
      for (const n in event.counts)
        s.counts[n] = Math.max(s.counts[n], event.counts[n]);
      break;
    case "add":
      s.counts[cx.me] += event.delta;
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: sum(s.counts) });
      break;
  }
}

function sum(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}
