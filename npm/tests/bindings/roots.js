// The page of `react.test.js`.
import { createRoot } from "react-dom/client";
import { Cart, Document } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

export { Text } from "quipu-crdt";
export { Activity, createElement as h } from "react";
export { flushSync } from "react-dom";
export { hydrateRoot } from "react-dom/client";
export * from "./components.js";
export * as hooks from "quipu-crdt/react";
export { connect };
export const types = { Cart, Document };

let root;

/** Renders into a root that stays for the life of the page. */
export const render = (element) => (root ??= createRoot(document.body.appendChild(document.createElement("main")))).render(element);

/** Returns a client without a server. `held` counts the holders of each key, and `opening` delays all opens. */
export function countingClient() {
  const real = connect([], { storage: null });
  const client = { held: {}, opening: undefined, online: false, site: undefined, saved: true, subscribe: real.subscribe };
  const counted = new WeakSet();

  const count = (key, change) => (client.held[key] = (client.held[key] ?? 0) + change) || delete client.held[key];
  const hold = (key, handle) => {
    count(key, 1);
    if (counted.has(handle)) return handle;
    const release = handle.release.bind(handle);
    counted.add(handle);
    return Object.assign(handle, { release: () => (count(key, -1), release()) });
  };

  for (const method of ["open", "counter", "set", "hash"]) {
    client[method] = async (key, schema) => {
      const handle = hold(key, await real[method](key, schema));
      await client.opening;
      return handle;
    };
  }
  client.presence = (key) => hold(key, real.presence(key));
  return client;
}
