// All nodes keep the same sum, and merge it by maximum.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.sum = 0;
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers) cx.send(peer, { type: "merge", sum: s.sum });
      cx.after(200, "tell");
      break;
    case "merge":
      s.sum = Math.max(s.sum, event.sum);
      break;
    case "add":
      s.sum += event.delta;
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: s.sum });
      break;
  }
}
