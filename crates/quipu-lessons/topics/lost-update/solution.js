// The sum is in memory, and an add is one step.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.sum = 0;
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
