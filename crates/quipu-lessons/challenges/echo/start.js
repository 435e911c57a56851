// Every reply has an empty text.

/** @type {(event: any, cx: any) => Promise<void>} */
async function node(event, cx) {
  switch (event.type) {
    case "echo":
      cx.reply(event, { type: "echo_ok", echo: "" });
      break;
  }
}
