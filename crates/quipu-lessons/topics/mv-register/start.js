// The write with the highest number wins.
async function node(event, cx) {
  const s = cx.state;
  switch (event.type) {
    case "start":
      s.last = null;
      cx.after(200, "tell");
      break;
    case "timer":
      for (const peer of cx.peers)
        cx.send(peer, { type: "merge", last: s.last });
      cx.after(200, "tell");
      break;
    case "merge":
      if (event.last && newer(event.last, s.last)) s.last = event.last;
      break;
    case "write": {
      const removed = s.last ? [tagOf(s.last)] : [];
      s.last = {
        number: (s.last?.number ?? 0) + 1,
        author: cx.me,
        value: event.value,
      };
      cx.reply(event, {
        type: "write_ok",
        added: [tagOf(s.last)],
        removed: removed,
      });
      break;
    }
    case "read":
      cx.reply(event, {
        type: "read_ok",
        values: s.last ? [s.last.value] : [],
        context: 0,
      });
      break;
  }
}

function newer(write, other) {
  if (!other || write.number !== other.number)
    return write.number > (other?.number ?? 0);
  return write.author > other.author;
}

function tagOf(write) {
  return `${write.author}-${write.number}`;
}
