// The entry `quipu-crdt/client` for browsers. `types.d.ts` documents it.
import { entry } from "./client.js";
import { IndexedDbStorage } from "./indexed-db.js";

export { QuipuError } from "./errors.js";
export const { connect, open } = entry({
  locate: (name) => name,
  open: (name) => new IndexedDbStorage(name),
});
