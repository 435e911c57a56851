// An OR-Set of lines.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.lines = {};
      s.seen = {};
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", lines: s.lines, seen: s.seen });
      cx.after(200, "tell");
      break;
    case "merge":
      merge(s, s.lines, event.lines, event.seen);
      break;
    case "add_item": {
      const tag = newTag(s, cx.me);
      s.lines[tag] = {
        product: event.product,
        quantity: event.quantity,
        isSet: false,
      };
      cx.reply(event, { type: "add_item_ok", added: [tag], removed: [] });
      break;
    }
    case "set_quantity": {
      const removed = remove(s.lines, event.product);
      const tag = newTag(s, cx.me);
      s.lines[tag] = {
        product: event.product,
        quantity: event.quantity,
        isSet: true,
      };
      cx.reply(event, {
        type: "set_quantity_ok",
        added: [tag],
        removed: removed,
      });
      break;
    }
    case "remove_item": {
      const removed = remove(s.lines, event.product);
      cx.reply(event, { type: "remove_item_ok", added: [], removed: removed });
      break;
    }
    case "checkout": {
      const removed = remove(s.lines);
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

// True if the node that sent `seen` has had the change,
// even if it was removed since.
function covers(seen, tag) {
  const [node, number] = tag.split("-");
  return Number(number) <= (seen[node] ?? 0);
}

// Drops what the others have removed, and takes what is new here.
function merge(s, mine, theirs, seen) {
  for (const tag in mine)
    if (!(tag in theirs) && covers(seen, tag)) delete mine[tag];
  for (const tag in theirs)
    if (!covers(s.seen, tag)) mine[tag] = theirs[tag];
  for (const n in seen) s.seen[n] = Math.max(s.seen[n] ?? 0, seen[n]);
}

// Returns a tag that no other change has.
function newTag(s, me) {
  s.seen[me] = (s.seen[me] ?? 0) + 1;
  return `${me}-${s.seen[me]}`;
}
