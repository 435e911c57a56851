// The entry `quipu-crdt/client` for browsers. `types.d.ts` documents it.
import { entry } from "./client.js";
import { listDatabases } from "./database.js";
import { IndexedDbStorage } from "./indexed-db.js";
import { Tabs } from "./tabs.js";

export { QuipuError } from "./errors.js";
export const { connect, open } = entry({
  locate: (name, user) => (user ? `${name}-${user}` : name),
  list: listDatabases,
  open: (name) => new IndexedDbStorage(name),
  // Workers and edge runtimes have connections of their own.
  share: (name, openLink) => (globalThis.document && globalThis.BroadcastChannel ? new Tabs(name, openLink) : undefined),
});
