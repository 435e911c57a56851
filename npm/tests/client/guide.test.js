// The examples of docs/library/browser.md run in their order, in Chromium and against two sites.
/* global App, examples, render, server */
import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Cart } from "quipu-crdt";
import { Site, TOKEN_SECRET } from "../../../examples/launcher/site.js";
import { openPage } from "../bindings/page.js";
import { examplesIn, runExample } from "../examples.js";
import { device, eventually, redis, tokenFor } from "./support.js";

const guide = process.env.QUIPU_GUIDE ?? "docs/library/browser.md";
const [connect, parts, document, signing, logout, react, ...untested] = examplesIn(guide);

/** Turns an example into a module that exports it as a function. Later examples find its `server` as a global. */
function asFunction(code) {
  const imports = /^import .*\n/gm;
  return `${code.match(imports)?.join("") ?? ""}
    export default async function () { ${code.replace(imports, "")}; globalThis.server = server; }`;
}

const modules = {
  guide: `
    import { createElement } from "react";
    import { createRoot } from "react-dom/client";
    import connect from "./guide-connect";
    import parts from "./guide-parts";
    import document from "./guide-document";
    import logout from "./guide-logout";
    export { App } from "./guide-react";
    export const examples = { connect, parts, document, logout };
    export const render = (element, component, props) => createRoot(element).render(createElement(component, props));`,
  "guide-connect": asFunction(connect),
  "guide-parts": asFunction(parts),
  "guide-document": asFunction(document),
  "guide-logout": asFunction(logout),
  "guide-react": react,
};

/** Provides these modules to the bundler. The addresses of the sites become the globals `paris` and `tokyo`. */
function setup(bundler) {
  const resolveDir = fileURLToPath(new URL(".", import.meta.url));
  bundler.initialOptions.jsx = "automatic";
  bundler.onResolve({ filter: /^\.\/guide/ }, ({ path }) => ({ path: path.slice(2), namespace: "guide" }));
  bundler.onLoad({ filter: /./, namespace: "guide" }, ({ path }) => {
    return { contents: modules[path].replace(/"https:\/\/(paris|tokyo)\.example"/g, "$1"), loader: "jsx", resolveDir };
  });
}

const { page, errors, origin } = await openPage("guide", [{ name: "guide", setup }]);
const [paris, tokyo] = await Site.startCluster(["paris", "tokyo"], [origin]);
after(() => Promise.all([paris.kill(), tokyo.kill()]));
afterEach(() => assert.deepEqual(errors.splice(0), []));

await page.route(`${origin}/token`, (route) => route.fulfill({ body: tokenFor({ user: "ada", write: ["*"] }) }));
await page.goto(origin);
await page.evaluate((urls) => Object.assign(globalThis, urls), { paris: paris.url, tokyo: tokyo.url });
await page.locator("body").evaluate((body) => (body.innerHTML = "<textarea></textarea><main></main>"));

const run = (name) => page.evaluate((name) => examples[name](), name);
const stored = async (key) => JSON.parse((await redis(paris, "QUIPU.STATE", "GET", key)) || "null");
const quantities = (cart) => cart?.lines.map(({ product, quantity }) => [product, quantity]);

test("the guide has no example without a test", () => assert.deepEqual(untested, []));

test("the first example saves a like, a cart and a typed note", async () => {
  await run("connect");
  await page.locator("textarea").fill("Hello");
  await eventually(() => redis(paris, "GET", "likes:42"), "1");
  await eventually(async () => quantities(await stored("cart:ada")), [["milk", 2]]);
  await eventually(async () => (await stored("note:7"))?.body, "Hello");
});

test("the example of a document saves the form, and deletes the record", async () => {
  const expected = { settings: { title: "Holidays", dark: false }, todos: {} };
  // The second run is the next start of the page.
  for (let start = 0; start < 2; start++) {
    await run("document");
    await page.evaluate(() => server.sync());
    assert.deepEqual(await stored("board:ada"), expected);
  }
});

test("the example of parts saves all three", async () => {
  await run("parts");
  await page.evaluate(() => server.sync());
  const { shopping, votes, invitation } = await stored("party:7");
  assert.deepEqual([quantities(shopping), votes, invitation], [[["lemonade", 6]], { saturday: 1 }, "Come at eight!"]);
});

test("the example of a token grants only the user's own cart", async (t) => {
  const token = runExample(`const user = "b*";\n${signing}console.log(token);`, { QUIPU_TOKEN_SECRET: TOKEN_SECRET }).trim();
  const client = device(t, paris, { token });
  (await client.open("cart:b*", Cart)).add("tea");
  await client.sync();

  const other = await client.open("cart:bob", Cart);
  await eventually(() => other.error?.code, "NOPERM");
});

test("the example of a logout erases the user's storage", async () => {
  assert.match(await page.evaluate(storedKeys), /cart:ada/);
  await run("logout");
  assert.doesNotMatch(await page.evaluate(storedKeys), /cart:ada/);
});

test("the example of React shows and saves its clicks", async () => {
  await page.locator("main").evaluate((main) => render(main, App, { user: "ada" }));
  await page.getByRole("button", { name: "♥" }).click();
  await page.getByRole("button", { name: "in the cart" }).click();
  await eventually(() => page.locator("main").textContent(), "♥ 11 in the cartSaved");
  await eventually(() => redis(paris, "GET", "likes:sencha"), "1");
});

/** Runs in the page, and returns the keys in all databases as one string. */
async function storedKeys() {
  const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const keys = [];
  for (const { name } of await indexedDB.databases()) {
    const database = await result(indexedDB.open(name));
    for (const store of database.objectStoreNames) keys.push(await result(database.transaction(store).objectStore(store).getAllKeys()));
    database.close();
  }
  return keys.join();
}
