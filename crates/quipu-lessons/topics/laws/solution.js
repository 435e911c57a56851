// Each merge is a maximum. `a` is this node's value, `b` was received.

// The likes that each node has counted, such as { n0: 2, n1: 1 }.
function mergeLikes(a, b) {
  const merged = { ...a };
  for (const n in b) merged[n] = Math.max(a[n] ?? 0, b[n]);
  return merged;
}

// The title and the time of its edit, such as { time: 2, text: "Hello" }.
function mergeTitle(a, b) {
  if (a.time === b.time) return b.text > a.text ? b : a;
  return b.time > a.time ? b : a;
}

// "draft", "published" or "hidden".
function mergeStatus(a, b) {
  const order = ["draft", "published", "hidden"];
  return order.indexOf(b) > order.indexOf(a) ? b : a;
}

const MERGES = { likes: mergeLikes, title: mergeTitle, status: mergeStatus };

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
      s.counts = mergeLikes(s.counts, event.counts);
      break;
    case "add":
      s.counts[cx.me] += event.delta;
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: sum(s.counts) });
      break;
    // The check of the laws calls the merges with this request.
    case "combine":
      cx.reply(event, {
        type: "combine_ok",
        value: MERGES[event.field](event.a, event.b),
      });
      break;
  }
}

function sum(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}
