// The storage of Node survives a power failure.
import assert from "node:assert/strict";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { DirectoryStorage } from "../../client/directory.js";
import { newStorage } from "./support.js";

/** Returns a directory and everything below it. */
const pathsIn = (root) => [root, ...readdirSync(root, { recursive: true }).map((name) => join(root, name))];

test("writes end once their files and directories are flushed, and share that flush", async (t) => {
  const root = newStorage();
  const flushed = [];
  await using handle = await open(root);
  t.mock.method(Object.getPrototypeOf(handle), "sync", async function () {
    flushed.push((await this.stat()).ino);
  });

  const storage = new DirectoryStorage(join(root, "storage"));
  await Promise.all(["one", "two"].map((id) => storage.write("group", new Map([[id, 1]]))));
  assert.deepEqual(flushed.sort(), pathsIn(root).map((path) => statSync(path).ino).sort());
});

test("a file whose content has not reached the disk is no damage", async () => {
  const root = newStorage();
  const storage = new DirectoryStorage(root);
  await storage.write("group", new Map([["kept", 1], ["torn", 2]]));
  writeFileSync(pathsIn(root).find((path) => path.endsWith("torn")), "");

  assert.deepEqual(await storage.read("group"), { records: new Map([["kept", 1]]), error: undefined });
});
