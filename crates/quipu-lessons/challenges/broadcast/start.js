// A node remembers only the latest number, and tells nobody.

/** @type {(event: any, cx: any) => Promise<void>} */
async function node(event, cx) {
  switch (event.type) {
    case "start":
      cx.state.messages = new Set();
      break;
    case "topology":
      cx.reply(event, { type: "topology_ok" });
      break;
    case "broadcast":
      cx.state.messages = new Set([event.message]);
      cx.reply(event, { type: "broadcast_ok" });
      break;
    case "read":
      cx.reply(event, { type: "read_ok", messages: [...cx.state.messages] });
      break;
  }
}
