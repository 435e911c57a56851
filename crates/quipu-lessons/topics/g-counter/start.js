// Each add is sent to the other nodes once.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.sum = 0;
      break;
    case "added":
      s.sum += event.delta;
      break;
    case "add":
      s.sum += event.delta;
      for (const peer of cx.peers)
        cx.send(peer, { type: "added", delta: event.delta });
      cx.reply(event, { type: "add_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", value: s.sum });
      break;
  }
}
