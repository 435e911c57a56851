// @ts-check
// The committed form of the page keeps the Git history small.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import { packed, part, readStored, store } from "../stored.mjs";

test("a change of text adds kilobytes to a pack, whichever compiler has built the simulator", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "quipu-stored-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const directory = pathToFileURL(`${folder}/`);
  const git = (/** @type {string} */ command, input = "") => execFileSync("git", command.split(" "), { cwd: folder, input, maxBuffer: 1e8 });
  git("init --quiet");

  let trees = "";
  const packedWith = (/** @type {string} */ page) => {
    store(page, directory, "the same sources");
    git("add --force .");
    trees += git("write-tree");
    return git("pack-objects --quiet --revs --stdout", trees).length;
  };

  const page = readStored();
  const edited = page.replace("Before you start", "Before you begin with this topic");
  const rebuilt = edited.replace(part(page, "module"), packed(Buffer.from("other bytes")));
  const [before, after] = [packedWith(page), packedWith(rebuilt)];
  t.diagnostic(`${before} bytes, and ${after - before} more`);
  assert.ok(edited !== page && after - before < 10_000);
  assert.ok(readStored(directory) === edited);

  store(rebuilt, directory, "other sources");
  assert.ok(readStored(directory) === rebuilt);
});
