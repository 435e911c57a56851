// @ts-check
// The storage that released clients have written opens whole, and its waiting edits arrive exactly once.
//
// `node tests/client/released.test.js record COMMIT` records the current client in `released/COMMIT`. It needs
// the built package, Chromium, and the program that `QUIPU` names. A recording is never changed.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import * as quipu from "quipu-crdt";
import { Site, listen } from "../../../examples/launcher/site.js";
import { launch } from "../browser.js";
import * as app from "./released-app.js";
import { newStorage, redis, tokenFor } from "./support.js";

/** @import { Recording, Target, View } from "./released-app.js" */

/**
 * A device with an empty storage.
 *
 * @typedef {object} Device
 * @property {string[]} origins the origins from which it connects
 * @property {(name: "write" | "read", argument: any) => Promise<any>} run calls a function of the application
 * @property {() => Promise<any>} dump returns the storage as JSON data, without using the client
 * @property {(dump: any) => Promise<void>} restore
 * @property {() => Promise<void>} close
 */

const RELEASED = fileURLToPath(new URL("released", import.meta.url));

/** @type {Record<string, () => Promise<Device>>} */
const DEVICES = { directory: nodeDevice, "indexed-db": browserDevice };

const [mode, commit, ...rest] = process.argv.slice(2);
if (mode === undefined) {
  const releases = readdirSync(RELEASED).filter((name) => !name.startsWith("."));
  assert.notEqual(releases.length, 0);
  for (const release of releases) {
    for (const kind of Object.keys(DEVICES)) {
      test(`the ${kind} storage of ${release} opens whole, and its edits arrive once`, () =>
        check(kind, JSON.parse(readFileSync(join(RELEASED, release, `${kind}.json`), "utf8"))));
    }
  }
  test("the current client can be recorded", async () => check("directory", await newFixture("directory")));
} else if (mode === "record" && /^[\da-f]{7,40}$/.test(commit ?? "") && rest.length === 0) {
  await record(join(RELEASED, commit));
} else {
  console.error("usage: node released.test.js [record COMMIT]");
  process.exitCode = 2;
}

/**
 * Writes one file for each kind of storage, after all have passed the test.
 *
 * @param {string} directory
 */
async function record(directory) {
  const classes = Object.keys(quipu).filter((name) => /^(?!Shared)[A-Z]/.test(name));
  assert.deepEqual(app.classes, classes, "released-app.js must use every class");
  const files = new Map();
  for (const kind of Object.keys(DEVICES)) {
    const fixture = await newFixture(kind);
    await check(kind, fixture);
    files.set(join(directory, `${kind}.json`), `${JSON.stringify(fixture)}\n`);
  }
  mkdirSync(directory, { recursive: true });
  for (const [file, text] of files) writeFileSync(file, text, { flag: "wx" });
}

/**
 * Returns a storage that the current client has filled, and what it must show later.
 *
 * @param {string} kind
 */
async function newFixture(kind) {
  const fixture = await withDevice(kind, "recorded", async (device, target) => {
    const { errors, ...recording } = await device.run("write", target);
    assert.deepEqual(errors, []);
    return { recording, storage: await device.dump() };
  });
  for (const [key, { value }] of Object.entries(fixture.recording.site)) {
    if (key.startsWith("saved:")) continue;
    assert.notDeepEqual(fixture.recording.device[key].value, value, `${key} needs a waiting edit`);
  }
  return fixture;
}

/**
 * @param {string} kind
 * @param {{ recording: Recording, storage: unknown }} fixture
 */
function check(kind, { recording, storage }) {
  return withDevice(kind, "paris", async (device, target, site) => {
    await device.restore(storage);
    const seen = await device.run("read", { ...target, recording });
    assert.deepEqual(seen.errors, []);
    assert.deepEqual(seen.siteBefore, recording.site);
    assert.deepEqual(seen.offline, recording.device);
    assert.deepEqual(seen.local, recording.local);

    /** @type {View} */
    const synchronized = {};
    for (const key in recording.site) synchronized[key] = { ...recording.device[key], saved: true };
    assert.deepEqual(seen.online, synchronized);
    assert.deepEqual(seen.siteAfter, synchronized);
    // Each digit is one command: another device's, an unsent one, one whose reply was lost, a confirmed one.
    assert.equal(await redis(site, "GET", "edited:counter"), "4321");
    assert.equal(await redis(site, "HGET", "edited:hash", "visits"), "11");
  });
}

/**
 * Passes an empty device and an empty site to `use`.
 *
 * @template T
 * @param {string} kind
 * @param {string} siteName
 * @param {(device: Device, target: Target, site: Site) => Promise<T>} use
 */
async function withDevice(kind, siteName, use) {
  const device = await DEVICES[kind]();
  try {
    const [site] = await Site.startCluster([siteName], device.origins);
    return await use(device, { url: site.url, token: tokenFor() }, site).finally(() => site.kill());
  } finally {
    await device.close();
  }
}

/**
 * Returns a device in this process. Its dump has the content of each file in base64, by path.
 *
 * @returns {Promise<Device>}
 */
async function nodeDevice() {
  // The default storage is in the working directory.
  const previous = process.cwd();
  process.chdir(newStorage());
  return {
    origins: [],
    run: (name, argument) => app[name](argument),
    async dump() {
      const paths = readdirSync(".", { recursive: true, encoding: "utf8" }).sort();
      const files = paths.filter((path) => statSync(path).isFile());
      return Object.fromEntries(files.map((path) => [path, readFileSync(path, "base64")]));
    },
    async restore(files) {
      for (const [path, content] of Object.entries(files)) {
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, content, "base64");
      }
    },
    close: async () => process.chdir(previous),
  };
}

/**
 * Returns a device that is a page in Chromium.
 *
 * @returns {Promise<Device>}
 */
async function browserDevice() {
  const { outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL("released-app.js", import.meta.url))],
    bundle: true,
    write: false,
    format: "esm",
  });
  const browser = await launch();
  const server = createServer(({ url }, response) => {
    if (url === "/app.js") response.setHeader("content-type", "text/javascript").end(outputFiles[0].text);
    else response.setHeader("content-type", "text/html").end("<!doctype html>");
  });
  const origin = `http://127.0.0.1:${await listen(server)}`;
  const page = await browser.newPage();
  await page.goto(origin);
  return {
    origins: [origin],
    run: (name, argument) =>
      page.evaluate(async ([url, name, argument]) => (await import(url))[name](argument), [
        `${origin}/app.js`,
        name,
        argument,
      ]),
    dump: async () => JSON.parse(await page.evaluate(dumpDatabases)),
    restore: (databases) => page.evaluate(restoreDatabases, JSON.stringify(databases)),
    async close() {
      await browser.close();
      server.close();
    },
  };
}

/** Runs in the page. Returns all of its databases as JSON, with byte arrays as `{ $bytes: [...] }`. */
async function dumpDatabases() {
  /** @type {<T>(request: IDBRequest<T>) => Promise<T>} */
  const result = (request) =>
    new Promise((resolve, reject) => {
      request.onsuccess = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
  const databases = [];
  for (const { name = "", version } of await indexedDB.databases()) {
    const database = await result(indexedDB.open(name));
    const stores = [];
    for (const storeName of Array.from(database.objectStoreNames)) {
      const store = database.transaction(storeName).objectStore(storeName);
      if (store.keyPath !== null || store.autoIncrement || store.indexNames.length > 0) {
        throw new Error(`the dump cannot describe the store ${storeName}; extend dumpDatabases`);
      }
      const [keys, values] = await Promise.all([result(store.getAllKeys()), result(store.getAll())]);
      stores.push({ name: storeName, records: keys.map((key, index) => [key, values[index]]) });
    }
    database.close();
    databases.push({ name, version, stores });
  }
  return JSON.stringify(databases, (_, value) => {
    if (value instanceof Uint8Array) return { $bytes: [...value] };
    if (value instanceof Object && ![Object, Array].includes(value.constructor)) {
      throw new Error(`the dump cannot describe a ${value.constructor.name}; extend dumpDatabases`);
    }
    return value;
  });
}

/**
 * Runs in the page. Creates the databases that `dumpDatabases` has described.
 *
 * @param {string} json
 */
async function restoreDatabases(json) {
  const databases = JSON.parse(json, (_, value) => (value?.$bytes ? Uint8Array.from(value.$bytes) : value));
  for (const { name, version, stores } of databases) {
    const request = indexedDB.open(name, version);
    request.onupgradeneeded = () => {
      for (const { name, records } of stores) {
        const store = request.result.createObjectStore(name);
        for (const [key, value] of records) store.put(value, key);
      }
    };
    await new Promise((resolve, reject) => {
      request.onsuccess = resolve;
      request.onerror = () => reject(request.error);
    });
    request.result.close();
  }
}
