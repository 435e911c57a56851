// Each node knows only its own adds.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.counts = Object.fromEntries(cx.nodes.map((n) => [n, 0]));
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
