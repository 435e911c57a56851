// The entry `quipu-crdt/client` for Node. `types.d.ts` documents it.
import { readdir } from "node:fs/promises";
import { resolve } from "node:path";
import { entry } from "./client.js";
import { DirectoryStorage } from "./directory.js";

export { QuipuError } from "./errors.js";
export const { connect, open } = entry({
  locate: (name, user) => resolve(name, user ? `user-${user}` : ""),
  list: () => readdir("."),
  open: (path) => new DirectoryStorage(path),
});
