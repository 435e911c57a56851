// A device finds its default storage after the list of sites has changed. These tests need the built package.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { after, beforeEach, test } from "node:test";
import { Text } from "quipu-crdt";
import { Site } from "../../../examples/launcher/site.js";
import { device, eventually, network, newStorage, redis, tokenFor } from "./support.js";

const [paris] = await Site.startCluster(["paris"]);
after(() => paris.kill());

// The default storage is in the working directory.
beforeEach(() => process.chdir(newStorage()));

const as = (user) => ({ storage: undefined, token: tokenFor({ user, write: ["*"] }) });

/** Returns three addresses of the site in alphabetical order. They are unreachable at first. */
async function addresses(t) {
  const links = await Promise.all([1, 2, 3].map(() => network(t, paris)));
  for (const link of links) link.cut();
  return links.sort((one, other) => (one.url < other.url ? -1 : 1));
}

/** Lets one page load add 1 to a counter and a letter to a text. Returns the count that it shows. */
async function visit(t, sites, key, user = "ada") {
  const client = device(t, sites, as(user));
  const likes = await client.counter(key);
  likes.add();
  (await client.open(`${key} note`, Text)).insert(0, "x");
  await client.close();
  return likes.value;
}

async function assertArrives(t, sites, key, count, user = "ada") {
  for (const site of sites) site.isDown = false;
  const client = device(t, sites, as(user));
  await client.sync();
  const stored = [await redis(paris, "GET", key), await redis(paris, "QUIPU.STATE", "GET", `${key} note`)];
  assert.deepEqual(stored, [`${count}`, `"${"x".repeat(count)}"`]);
  return client;
}

test("changes stay while sites are added and dropped, until none of the first list is left", async (t) => {
  const [a, b, c] = await addresses(t);
  const shown = [];
  for (const sites of [[b], [b, a], [a], [c, a], [c]]) shown.push(await visit(t, sites, "moved"));
  assert.deepEqual(shown, [1, 2, 3, 4, 5]);
  await assertArrives(t, [c], "moved", 5);
});

test("lists without a common site have separate storages, and a list with both sends and erases both", async (t) => {
  const [a, b] = await addresses(t);
  assert.deepEqual([await visit(t, [a], "joined"), await visit(t, [b], "joined")], [1, 1]);
  await visit(t, [b], "only in the second");
  await visit(t, [b], "of another user", "bob");

  const offline = device(t, [a, b], as("ada"));
  await eventually(() => offline.unsavedKeys.includes("only in the second"));
  await offline.close();

  await (await assertArrives(t, [a, b], "joined", 2)).erase();
  assert.equal(await redis(paris, "EXISTS", "of another user"), "0");
  const files = readdirSync(".", { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  assert.doesNotMatch(files.map(({ parentPath, name }) => readFileSync(`${parentPath}/${name}`, "latin1")).join(), /joined/);
  await assertArrives(t, [a, b], "of another user", 1, "bob");
});

test("a logout of the first user does not hide the storage from the second", async (t) => {
  const [a, b] = await addresses(t);
  await visit(t, [a, b], "erased");
  await visit(t, [a, b], "kept", "bob");
  await device(t, [a, b], as("ada")).erase({ force: true });
  await assertArrives(t, [b], "kept", 1, "bob");
});
