// Both halves are merged.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.up = Object.fromEntries(cx.nodes.map((n) => [n, 0]));
      s.down = { ...s.up };
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", up: s.up, down: s.down });
      cx.after(200, "tell");
      break;
    case "merge":
      merge(s.up, event.up);
      merge(s.down, event.down);
      break;
    case "add":
      if (event.delta > 0) s.up[cx.me] += event.delta;
      else s.down[cx.me] -= event.delta;
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: sum(s.up) - sum(s.down) });
      break;
  }
}

function merge(mine, theirs) {
  for (const n in theirs) mine[n] = Math.max(mine[n], theirs[n]);
}

function sum(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}
