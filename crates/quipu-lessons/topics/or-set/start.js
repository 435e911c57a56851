// Each add has a tag. The merge is a union.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.adds = {};
      s.made = 0;
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", adds: s.adds });
      cx.after(200, "tell");
      break;
    case "merge":
      Object.assign(s.adds, event.adds);
      break;
    case "add": {
      s.made += 1;
      const tag = `${cx.me}-${s.made}`;
      s.adds[tag] = event.element;
      cx.reply(event, { type: "add_ok", added: [tag], removed: [] });
      break;
    }
    case "remove": {
      const removed = Object.keys(s.adds).filter(
        (tag) => s.adds[tag] === event.element,
      );
      for (const tag of removed) delete s.adds[tag];
      cx.reply(event, { type: "remove_ok", added: [], removed: removed });
      break;
    }
    case "read":
      cx.reply(event, {
        type: "read_ok",
        value: [...new Set(Object.values(s.adds))],
      });
      break;
  }
}
