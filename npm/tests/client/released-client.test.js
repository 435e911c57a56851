// The client of the last release works with today's server, beside today's client. Its code comes from Git.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { Text } from "quipu-crdt";
import { Site } from "../../../examples/launcher/site.js";
import { device, eventually, newStorage, tokenFor } from "./support.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const LAST_RELEASE = "7e23685d";

/** Returns the entry of the released client. It gets today's data types, whose encodings have tests of their own. */
function releasedClient() {
  const directory = newStorage();
  const archive = execFileSync("git", ["archive", LAST_RELEASE, "npm/client"], { cwd: ROOT });
  execFileSync("tar", ["-x"], { cwd: directory, input: archive });
  symlinkSync(join(ROOT, "npm/lib"), join(directory, "npm/lib"));
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  return import(pathToFileURL(join(directory, "npm/client/node.js")));
}

test("the client of the last release and a new one share a text, a counter and presence", async (t) => {
  const [paris] = await Site.startCluster(["paris"]);
  const errors = [];
  const token = () => tokenFor({ user: "ada", write: ["*"], seconds: 2 });
  const old = (await releasedClient()).connect(paris.url, { token, storage: null, onError: (error) => errors.push(error) });
  t.after(() => Promise.all([old.close(), paris.kill()]));

  const open = (client) => Promise.all([client.open("note", Text), client.counter("likes"), client.presence("note")]);
  const pages = [await open(old), await open(device(t, paris))];
  for (const [index, [note, likes, room]] of pages.entries()) {
    note.insert(note.value.length, "ab"[index]);
    likes.add();
    room.set(index);
    await eventually(() => pages[1 - index][0].value.length, index + 1);
  }

  const shown = () => pages.map(([note, likes, room]) => [note.value, likes.value, room.value.map(({ value }) => value)]);
  await eventually(shown, [["ab", 2, [1]], ["ab", 2, [0]]]);
  await old.sync();
  assert.deepEqual(errors, []);
});
