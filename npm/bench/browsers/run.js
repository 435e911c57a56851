// Compares the client with Yjs, Automerge and Loro in Chromium: `npm run bench:browsers`. Arguments select
// libraries.
//
// Each library runs the same two applications, in `apps`, with storage and its usual server. Vite builds the
// pages. Two browser profiles connect to one server on this machine, and each result is checked in the
// second.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { cpus, tmpdir } from "node:os";
import { extname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { build } from "vite";
import { TOKEN_SECRET, listen } from "../../../examples/launcher/site.js";
import { sign } from "../../client/token.js";
import { launch } from "../../tests/browser.js";
import { codeLines } from "./lines.js";
import { countingProxy, startServer } from "./servers.js";

const LIBRARIES = process.argv.length > 2 ? process.argv.slice(2) : ["quipu", "yjs", "automerge", "loro"];

/** A warm-up and 100 keystrokes, at the pace of a fast typist. */
const TEXT = "pack a map and tea, ".repeat(6);
const WARM_UP = 20;
const KEYSTROKE_INTERVAL_MS = 150;

/** @type {Record<string, string>} */
const MEDIA_TYPES = { ".html": "text/html", ".js": "text/javascript", ".wasm": "application/wasm" };

// Each server adds a handler that stops it on exit.
process.setMaxListeners(20);

const root = mkdtempSync(join(tmpdir(), "quipu-bench-"));
process.on("exit", () => rmSync(root, { recursive: true, force: true }));

/**
 * Builds the page of an application, and returns its directory.
 *
 * @param {string} library
 * @param {string} name
 */
async function buildPage(library, name) {
  const directory = join(root, `${library}-${name}`);
  const source = fileURLToPath(new URL(`apps/${library}/${name}.js`, import.meta.url));
  mkdirSync(directory);
  writeFileSync(
    join(directory, "index.html"),
    `<!doctype html><link rel="icon" href="data:,"><script type="module">
    import { ${name} as start } from ${JSON.stringify(source)};
    const server = new URLSearchParams(location.search).get("server");
    start(server, () => window.show?.()).then((app) => (window.app = app));
  </script>`,
  );
  // The package resolves its own name.
  const own = fileURLToPath(new URL("../../web.js", import.meta.url));
  /** @this {any} @param {string} id */
  function resolveId(id) {
    return id.startsWith("quipu-crdt") ? this.resolve(id, own) : null;
  }
  const plugins = [{ name: "package", enforce: /** @type {const} */ ("pre"), resolveId }];
  await build({
    root: directory,
    configFile: false,
    logLevel: "error",
    plugins,
    build: { target: "esnext" },
  });
  return join(directory, "dist");
}

/**
 * Serves a directory, and records the size with gzip of each file that is requested.
 *
 * @param {string} directory
 */
async function servePage(directory) {
  /** @type {Map<string, number>} */
  const sizes = new Map();
  const server = createServer(({ url = "/" }, response) => {
    const { pathname } = new URL(url, "http://localhost");
    if (pathname === "/token") return response.end(sign(TOKEN_SECRET, { write: ["cart", "likes", "note"] }));
    const content = readFileSync(join(directory, pathname));
    sizes.set(pathname, gzipSync(content, { level: 9 }).length);
    response.writeHead(200, { "content-type": MEDIA_TYPES[extname(pathname)] }).end(content);
  });
  return { origin: `http://127.0.0.1:${await listen(server.unref())}`, sizes };
}

/**
 * Opens an application on two devices, and calls `use` with them. Returns its result and the size of the
 * page.
 *
 * @template T
 * @param {string} library
 * @param {string} name
 * @param {(devices: { page: any, proxy: { bytes: number } }[]) => Promise<T>} use
 */
async function withDevices(library, name, use) {
  const { origin, sizes } = await servePage(await buildPage(library, name));
  const server = await startServer(library, origin, mkdtempSync(join(root, "data-")));
  const devices = [];
  for (let hash = ""; devices.length < 2; await sleep(2000)) {
    const [page, proxy] = [await browser.newPage(), await countingProxy(server.port)];
    page.on("pageerror", console.error);
    await page.goto(`${origin}/index.html?server=${server.scheme}://127.0.0.1:${proxy.port}${hash}`);
    await page.waitForFunction("window.app");
    // The address of an Automerge document is chosen by its creator.
    hash = await page.evaluate("location.hash");
    devices.push({ page, proxy });
  }
  const result = await use(devices);
  for (const { page } of devices) await page.close();
  await server.stop();
  return { result, size: [...sizes.values()].reduce((sum, size) => sum + size) };
}

/** @param {{ page: any }[]} devices */
async function checkShop([writer, reader]) {
  await writer.page.evaluate("app.add('tea', 1); app.add('milk', 2); app.remove('tea'); app.like(); 0");
  await reader.page.waitForFunction(`JSON.stringify(app.value()) === '{"cart":{"milk":2},"likes":1}'`);
}

/**
 * Types in one browser. Returns the bytes of a keystroke on both connections, and the sorted delays in
 * milliseconds.
 *
 * @param {{ page: any, proxy: { bytes: number } }[]} devices
 */
async function measureTyping([writer, reader]) {
  const now = "performance.timeOrigin + performance.now()";
  await reader.page.evaluate(`window.times = []; window.show = () => {
    for (const { length } = app.value().body; times.length < length; ) times.push(${now});
  }; 0`);
  const typedAt = [];
  for (const [at, letter] of [...TEXT].entries()) {
    if (at === WARM_UP) writer.proxy.bytes = reader.proxy.bytes = 0;
    typedAt.push(
      await writer.page.evaluate(`{ const time = ${now}; app.insert("body", ${at}, "${letter}"); time }`),
    );
    await sleep(KEYSTROKE_INTERVAL_MS);
  }
  await reader.page.waitForFunction(`times.length === ${TEXT.length}`);
  assert.equal(await reader.page.evaluate("app.value().body"), TEXT);
  const shownAt = await reader.page.evaluate("times");
  const delays = typedAt
    .map((time, at) => shownAt[at] - time)
    .slice(WARM_UP)
    .sort((one, other) => one - other);
  return { bytes: [writer, reader].map(({ proxy }) => Math.round(proxy.bytes / delays.length)), delays };
}

/**
 * Returns the column of a library.
 *
 * @param {string} library
 * @returns {Promise<Record<string, string | number>>}
 */
async function measure(library) {
  const lines = (/** @type {string} */ name) =>
    codeLines(new URL(`apps/${library}/${name}.js`, import.meta.url));
  const kilobytes = (/** @type {number} */ bytes) => `${Math.round(bytes / 1000).toLocaleString("en")} kB`;
  const shop = await withDevices(library, "shop", checkShop);
  const note = await withDevices(library, "note", measureTyping);
  const { bytes, delays } = note.result;
  const percentile = (/** @type {number} */ share) =>
    `${delays[Math.floor(share * delays.length)].toFixed(1)} ms`;
  return {
    "lines: cart with likes": lines("shop"),
    "lines: note with title and body": lines("note"),
    "lines: server": ["quipu", "yjs"].includes(library) ? 0 : lines("server"),
    "page with gzip: cart with likes": kilobytes(shop.size),
    "page with gzip: note": kilobytes(note.size),
    "bytes of a keystroke: writer": bytes[0].toLocaleString("en"),
    "bytes of a keystroke: reader": bytes[1].toLocaleString("en"),
    "time to the other browser: median": percentile(0.5),
    "time to the other browser: 95th percentile": percentile(0.95),
  };
}

const browser = await launch();
/** @type {Record<string, string | number>[]} */
const columns = [];
for (const library of LIBRARIES) columns.push(await measure(library));
console.log(`| | ${LIBRARIES.join(" | ")} |\n|---|${"---:|".repeat(LIBRARIES.length)}`);
for (const row of Object.keys(columns[0]))
  console.log(`| ${row} | ${columns.map((column) => column[row]).join(" | ")} |`);
console.log(
  `\nChromium ${browser.version()}, Node ${process.version}, ${cpus().length} × ${cpus()[0].model}`,
);
await browser.close();
