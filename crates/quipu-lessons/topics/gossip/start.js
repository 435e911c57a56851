// Each node sends its own two counts to the next node.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.up = Object.fromEntries(cx.nodes.map((n) => [n, 0]));
      s.down = { ...s.up };
      cx.after(100, "tell");
      break;
    case "timer": {
      const next = cx.nodes[(cx.nodes.indexOf(cx.me) + 1) % cx.nodes.length];
      cx.send(next, {
        type: "merge",
        up: { [cx.me]: s.up[cx.me] },
        down: { [cx.me]: s.down[cx.me] },
      });
      cx.after(100, "tell");
      break;
    }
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
