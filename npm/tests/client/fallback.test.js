// The tests of the client in Node again, where no WebSocket can be opened.

// Each site has a listener for `exit`.
process.setMaxListeners(50);

globalThis.WebSocket = class Refused {
  constructor() {
    setTimeout(() => this.onerror());
  }

  close() {}
};

await import("./keys.test.js");
await import("./collections.test.js");
await import("./states.test.js");
await import("./device.test.js");
await import("./status.test.js");
await import("./connection.test.js");
