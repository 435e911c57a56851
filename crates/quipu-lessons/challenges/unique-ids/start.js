// Each node counts from 1.

/** @type {(event: any, cx: any) => Promise<void>} */
async function node(event, cx) {
  switch (event.type) {
    case "start":
      cx.state.count = 0;
      break;
    case "generate":
      cx.state.count += 1;
      cx.reply(event, { type: "generate_ok", id: cx.state.count });
      break;
  }
}
