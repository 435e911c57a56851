// All nodes write the same integer.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.sum = 0;
      break;
    case "changed":
      s.sum = event.sum;
      break;
    case "add":
      s.sum += event.delta;
      for (const peer of cx.peers)
        cx.send(peer, { type: "changed", sum: s.sum });
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: s.sum });
      break;
  }
}
