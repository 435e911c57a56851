// The newest cart replaces the others.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.lines = {};
      s.version = 0;
      s.author = "";
      s.made = 0;
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, {
          type: "merge",
          lines: s.lines,
          version: s.version,
          author: s.author,
        });
      cx.after(200, "tell");
      break;
    case "merge": {
      const isNewer =
        event.version > s.version ||
        (event.version === s.version && event.author > s.author);
      if (isNewer)
        Object.assign(s, {
          lines: event.lines,
          version: event.version,
          author: event.author,
        });
      break;
    }
    case "add_item": {
      const tag = `${cx.me}-${++s.made}`;
      s.lines[tag] = {
        product: event.product,
        quantity: event.quantity,
        isSet: false,
      };
      Object.assign(s, { version: s.version + 1, author: cx.me });
      cx.reply(event, { type: "add_item_ok", added: [tag], removed: [] });
      break;
    }
    case "set_quantity": {
      const removed = remove(s.lines, event.product);
      const tag = `${cx.me}-${++s.made}`;
      s.lines[tag] = {
        product: event.product,
        quantity: event.quantity,
        isSet: true,
      };
      Object.assign(s, { version: s.version + 1, author: cx.me });
      cx.reply(event, {
        type: "set_quantity_ok",
        added: [tag],
        removed: removed,
      });
      break;
    }
    case "remove_item": {
      const removed = remove(s.lines, event.product);
      Object.assign(s, { version: s.version + 1, author: cx.me });
      cx.reply(event, { type: "remove_item_ok", added: [], removed: removed });
      break;
    }
    case "checkout": {
      const removed = remove(s.lines);
      Object.assign(s, { version: s.version + 1, author: cx.me });
      cx.reply(event, { type: "checkout_ok", added: [], removed: removed });
      break;
    }
    case "read":
      cx.reply(event, { type: "read_ok", lines: quantities(s.lines) });
      break;
  }
}

// Removes the lines of a product, or all, and returns their tags.
function remove(lines, product) {
  const removed = Object.keys(lines).filter(
    (tag) => !product || lines[tag].product === product,
  );
  for (const tag of removed) delete lines[tag];
  return removed;
}

// Returns the quantity of each product:
// its additions, and the largest of its settings.
function quantities(lines) {
  const [added, set] = [{}, {}];
  for (const { product, quantity, isSet } of Object.values(lines)) {
    if (isSet) set[product] = Math.max(set[product] ?? 0, quantity);
    else added[product] = (added[product] ?? 0) + quantity;
  }
  for (const product in set)
    added[product] = (added[product] ?? 0) + set[product];
  return added;
}
