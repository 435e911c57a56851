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
      const name = newName(s, cx.me);
      s.lines[name] = {
        product: event.product,
        quantity: event.quantity,
        isSet: false,
      };
      cx.reply(event, { type: "add_item_ok", added: [name], removed: [] });
      break;
    }
    case "set_quantity": {
      const removed = remove(s.lines, event.product);
      const name = newName(s, cx.me);
      s.lines[name] = {
        product: event.product,
        quantity: event.quantity,
        isSet: true,
      };
      cx.reply(event, {
        type: "set_quantity_ok",
        added: [name],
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

// Removes the lines of a product, or all, and returns their names.
function remove(lines, product) {
  const removed = Object.keys(lines).filter(
    (name) => !product || lines[name].product === product,
  );
  for (const name of removed) delete lines[name];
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
function covers(seen, name) {
  const [node, number] = name.split("-");
  return Number(number) <= (seen[node] ?? 0);
}

// Drops what the others have removed, and takes what is new here.
function merge(s, mine, theirs, seen) {
  for (const name in mine)
    if (!(name in theirs) && covers(seen, name)) delete mine[name];
  for (const name in theirs)
    if (!covers(s.seen, name)) mine[name] = theirs[name];
  for (const n in seen) s.seen[n] = Math.max(s.seen[n] ?? 0, seen[n]);
}

// Returns a name that no other change has.
function newName(s, me) {
  s.seen[me] = (s.seen[me] ?? 0) + 1;
  return `${me}-${s.seen[me]}`;
}
