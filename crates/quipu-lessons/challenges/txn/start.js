// The registers are in the memory of one node. A missing one reads as 0.

/** @type {(event: any, cx: any) => Promise<void>} */
async function node(event, cx) {
  switch (event.type) {
    case "start":
      cx.state.registers = {};
      break;
    case "txn": {
      const txn = [];
      for (const [kind, key, value] of event.txn) {
        if (kind === "w") cx.state.registers[key] = value;
        txn.push([kind, key, cx.state.registers[key] ?? 0]);
      }
      cx.reply(event, { type: "txn_ok", txn });
      break;
    }
  }
}
