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

function merge(a, b) {
  return {
    likes: mergeLikes(a.likes, b.likes),
    title: mergeTitle(a.title, b.title),
    status: mergeStatus(a.status, b.status),
  };
}

async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.post = { likes: {}, title: { time: 0, text: "" }, status: "draft" };
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", post: s.post });
      cx.after(200, "tell");
      break;
    case "merge":
      s.post = merge(s.post, event.post);
      break;
    case "add":
      s.post.likes[cx.me] = (s.post.likes[cx.me] ?? 0) + event.delta;
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: sum(s.post.likes) });
      break;
  }
}

function sum(counts) {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}
