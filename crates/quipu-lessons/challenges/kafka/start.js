// The logs are in the memory of one node. Commits are forgotten.

/** @type {(event: any, cx: any) => Promise<void>} */
async function node(event, cx) {
  switch (event.type) {
    case "start":
      cx.state.logs = {};
      break;
    case "send": {
      const entries = (cx.state.logs[event.key] ??= []);
      const offset = entries.length;
      entries.push([offset, event.msg]);
      cx.reply(event, { type: "send_ok", offset });
      break;
    }
    case "poll": {
      const msgs = Object.entries(event.offsets).map(([key, offset]) => [key, (cx.state.logs[key] ?? []).slice(offset)]);
      cx.reply(event, { type: "poll_ok", msgs: Object.fromEntries(msgs) });
      break;
    }
    case "commit_offsets":
      cx.reply(event, { type: "commit_offsets_ok" });
      break;
    case "list_committed_offsets":
      cx.reply(event, { type: "list_committed_offsets_ok", offsets: {} });
      break;
  }
}
