// `quipu-crdt/react` with React's development build under StrictMode: on the server, and in Chromium.
/* global Activity, Keys, Plain, app, client, countingClient, flushSync, h, hydrateRoot, render, results, text */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { after, afterEach, beforeEach, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Cart, Document, MinuteCounter, Parts, Text } from "quipu-crdt";
import { useValue } from "quipu-crdt/react";
import { createElement, useState } from "react";
import { renderToString } from "react-dom/server";
import { Site } from "../../../examples/launcher/site.js";
import { device, eventually, newStorage, redis, tokenFor } from "../client/support.js";
import * as components from "./components.js";
import { openPage } from "./page.js";

const { page, errors, origin } = await openPage("roots.js");
const [site] = await Site.startCluster(["paris"], [origin]);
after(() => site.kill());
const provider = { sites: site.url, token: tokenFor({ user: "ada", write: ["*"] }) };

beforeEach(() => page.goto(origin));
afterEach(() => assert.deepEqual(errors.splice(0), []));

const shows = (expected) => eventually(() => page.locator("main").innerText(), expected);
const held = () => page.evaluate(() => client.held);
const keysOf = (id) => Object.fromEntries(["cart", "note", "likes", "tags", "votes", "room"].map((kind) => [`${kind}:${id}`, 1]));

for (const [system, load] of [["module", "await import"], ["commonjs", "require"]]) {
  test(`a server of the type ${system} renders without a connection or a directory, and exits`, () => {
    const directory = newStorage();
    const code = `
      const [{ createElement: h }, { renderToString }, { Cart }, hooks] =
        [${load}("react"), ${load}("react-dom/server"), ${load}("quipu-crdt"), ${load}("quipu-crdt/react")];
      const token = () => process.exit(1);
      const cart = new Cart();
      const Page = () => JSON.stringify([hooks.useStatus().online, hooks.useOpen("cart", Cart).value, hooks.useValue(cart)]);
      process.chdir(${JSON.stringify(directory)});
      console.log(renderToString(h(hooks.QuipuProvider, { sites: "${site.url}", token }, h(Page))));`;
    const options = { cwd: fileURLToPath(new URL("../..", import.meta.url)), encoding: "utf8" };
    assert.equal(execFileSync(process.execPath, [`--input-type=${system}`, "--eval", code], options), "[false,null,[]]\n");
    assert.deepEqual(readdirSync(directory), []);
  });
}

test("a hook for keys names the missing provider", () => {
  assert.throws(() => renderToString(createElement(components.Keys, { id: "1" })), /needs a <QuipuProvider>/);
});

test("the server's HTML is hydrated, and then shows the live values", async () => {
  await redis(site, "SET", "likes:hydrated", "5");
  const text = new Text();
  const children = [createElement(components.Keys, { id: "hydrated" }), createElement(components.Plain, { text, serverValue: "server" })];
  const html = renderToString(components.app(provider, ...children));
  assert.match(html, /offline -\|-\|-\|-\|-\|-.*server false/);

  await page.evaluate(([html, provider]) => {
    const main = Object.assign(document.body.appendChild(document.createElement("main")), { innerHTML: html });
    main.querySelector("p").isFromServer = true;
    const text = new Text();
    text.insert(0, "browser");
    hydrateRoot(main, app(provider, h(Keys, { id: "hydrated" }), h(Plain, { text, serverValue: "server" })));
  }, [html, provider]);
  await shows("online 0||5||-|\n\nbrowser true");
  assert.ok(await page.evaluate(() => document.querySelector("p").isFromServer));
});

test("changes and flags arrive in both directions, and presence ends with its component", async (t) => {
  const show = (name) =>
    page.evaluate(([provider, name]) => {
      const spy = (results) => Object.assign(globalThis, { results });
      render(app(provider, h(Keys, { id: "live", spy }), name && h(Keys, { id: "live", name })));
    }, [provider, name]);
  const other = device(t, site);
  const room = other.presence("room:live");
  room.set("Bob");
  const peers = () => room.value.map((peer) => peer.value);

  for (const name of ["Ada", "Ada L."]) {
    await show(name);
    await eventually(peers, [name]);
  }
  await show(undefined);
  await eventually(peers, []);
  await shows("online 0||0||-|Bob");

  const saved = await page.evaluate(async () => {
    const { cart, note, likes, tags, votes } = results;
    cart.handle.add("milk");
    note.handle.title.insert(0, "Trip");
    likes.handle.add(2);
    tags.handle.add("tea");
    votes.handle.add("yes");
    await Promise.resolve();
    return results.cart.saved;
  });
  assert.equal(saved, false);
  await eventually(() => page.evaluate(() => [results.status.saved, results.cart.saved, results.likes.loaded]), [true, true, true]);
  await redis(site, "INCR", "likes:live");
  await shows("online 1|Trip|3|tea|1|Bob");

  await redis(site, "DEL", "cart:live");
  await eventually(() => page.evaluate(() => results.cart.removed));
  await page.evaluate(() => results.cart.handle.discard().then(results.cart.reopen));
  await shows("online 0|Trip|3|tea|1|Bob");
});

test("each key is held once, and no render sees the handle of another key", async () => {
  await page.evaluate(() => {
    const spy = ({ cart }, id) => {
      if (cart.handle && cart.handle.key !== `cart:${id}`) throw new Error(`${id} has got ${cart.handle.key}`);
      globalThis.cart = cart;
    };
    globalThis.client = countingClient();
    globalThis.show = (id) => flushSync(() => render(app({ client }, h(Keys, { id, spy }))));
  });
  const show = (...ids) => page.evaluate((ids) => ids.forEach(globalThis.show), ids);

  for (const ids of [["a"], ["b"], ["a", "b"], ["c", "a", "c"]]) {
    await show(...ids);
    await shows("offline 0||0||-|");
    await eventually(held, keysOf(ids.at(-1)));
  }
  await page.evaluate(() => globalThis.cart.handle.add("milk"));
  await shows("offline 1||0||-|");

  await show(null);
  await shows("offline -|-|-|-|-|-");
  await eventually(held, {});
});

test("a key is released if its component unmounts while it opens", async () => {
  await page.evaluate(() => {
    globalThis.client = countingClient();
    client.opening = new Promise((resolve) => (globalThis.finish = resolve));
    render(app({ client }, h(Keys, { id: "a" })));
  });
  await eventually(async () => Object.keys(await held()).length, 6);
  await page.evaluate(() => {
    flushSync(() => render(null));
    globalThis.finish();
  });
  await eventually(held, {});
});

test("a hidden Activity releases its client, and gets a new one when it shows again", async () => {
  for (const mode of ["visible", "hidden", "visible"]) {
    await page.evaluate(([provider, mode]) => {
      flushSync(() => render(h(Activity, { mode }, app(provider, h(Keys, { id: "activity", name: "Ada" })))));
    }, [provider, mode]);
    await shows(mode === "hidden" ? "" : "online 0||0||-|");
  }
});

test("a failed open reaches the error boundary", async () => {
  await page.evaluate(async () => {
    const client = countingClient();
    await client.counter("cart:a");
    render(app({ client }, h(Keys, { id: "a" })));
  });
  await shows("failed: cart:a is already open with another type");
  // React logs what a boundary has caught.
  assert.ok(errors.splice(0).every((error) => error.includes("another type")));
});

test("a refusal reaches `error` and `onError`, and a new token keeps the client", async () => {
  const show = (token, storage = "one") =>
    page.evaluate((provider) => {
      const onError = (error) => (globalThis.codes ??= new Set()).add(error.code);
      render(app({ ...provider, onError }, h(Keys, { id: "rights", spy: (results) => Object.assign(globalThis, { results }) })));
    }, { ...provider, token, storage });
  const state = () => page.evaluate(() => [results.likes.error?.code, results.likes.loaded, results.likes.handle === globalThis.first]);

  await show(tokenFor({ user: "ada", write: ["cart:*", "note:*", "tags:*", "votes:*", "room:*"] }));
  await eventually(() => page.evaluate(() => [...(globalThis.codes ?? [])]), ["NOPERM"]);
  await page.evaluate(() => void (globalThis.first = results.likes.handle));
  await eventually(state, ["NOPERM", false, true]);

  await show(provider.token);
  await eventually(state, [undefined, true, true]);
  await show(provider.token, "two");
  await eventually(state, [undefined, true, false]);
});

test("another user gets another client, and the first user's changes wait in their storage", async () => {
  const show = (user) =>
    page.evaluate((user) => {
      const spy = (results) => Object.assign(globalThis, { results });
      // A token that never arrives keeps the client offline.
      const token = () => new Promise(() => {});
      flushSync(() => render(app({ sites: location.origin, user, token }, h(Keys, { id: "users", spy }))));
    }, user);
  const unsavedKeys = () => page.evaluate(() => results.status.unsavedKeys);

  await show("ada");
  await shows("offline 0||0||-|");
  await page.evaluate(() => void results.cart.handle.add("milk"));
  await eventually(unsavedKeys, ["cart:users"]);

  await show("bob");
  await shows("offline 0||0||-|");
  assert.deepEqual(await unsavedKeys(), []);

  await show("ada");
  await shows("offline 1||0||-|");
  await eventually(unsavedKeys, ["cart:users"]);
});

test("a plain replica needs no provider, and can be replaced", async () => {
  for (const content of ["one", "two"]) {
    await page.evaluate(() => render(h(Plain, { text: (globalThis.text = new Text()) })));
    await shows("false");
    await page.evaluate((content) => void text.insert(0, content), content);
    await shows(`${content} true`);
  }
  await page.evaluate(() => render(h(Plain, {})));
  await shows("undefined undefined");
});

for (const hook of ["useOpen", "useSnapshot", "useValue"]) {
  test(`${hook} renders orders and conflicts, which are not in the value`, async (t) => {
    const backEnd = device(t, site);
    const [cart, settings] = [await backEnd.open(`cart:${hook}`, Cart), await backEnd.open(`settings:${hook}`, Document)];
    cart.add("tea");
    cart.checkout();
    settings.set(["color"], "blue");
    await backEnd.sync();

    await page.evaluate(async ([hook, { sites, token }]) => {
      const { connect, types, hooks } = globalThis;
      const client = connect(sites, { token, storage: null });
      const component = async (key, type, show) => {
        const handle = await client.open(key, type);
        await client.sync();
        return h(() => {
          const result = hook === "useOpen" ? hooks.useOpen(key, type).handle : hooks[hook](handle);
          return result && show(handle);
        });
      };
      const orders = await component(`cart:${hook}`, types.Cart, (cart) => `${cart.orders.length} orders`);
      const colors = await component(`settings:${hook}`, types.Document, (settings) => `${settings.conflicts(["color"]).includes("red")}`);
      render(app({ client }, orders, colors));
    }, [hook, provider]);
    await shows("1 orders\n\nfalse");

    cart.cancel(cart.orders[0].id);
    settings.join(new Document().set(["color"], "red"));
    await shows("0 orders\n\ntrue");
  });
}

test("useSet renders the size and a followed member", async () => {
  await redis(site, "SADD", "likers", "ada", "bob");
  await page.evaluate((provider) => {
    const Likes = () => {
      const { size, value } = globalThis.hooks.useSet("likers", { members: ["ada"] });
      return `${size} ${value}`;
    };
    render(app(provider, h(Likes)));
  }, provider);
  await shows("2 ada");
  await redis(site, "SADD", "likers", "ken");
  await shows("3 ada");
});

test("a component that modifies a value in place does not render for ever", async () => {
  await page.evaluate(() => {
    const { hooks, types } = globalThis;
    const list = new types.Document();
    list.set(["numbers"], [2, 1]);
    const Sorted = () => `${hooks.useValue(list).numbers.sort()} ${hooks.useSnapshot(list).value.numbers.sort()}`;
    render(h(Sorted));
  });
  await shows("1,2 1,2");
});

test("a later render shows that events have left a window", (context) => {
  const parts = new Parts({ hits: MinuteCounter });
  parts.hits.add(3);
  const later = Date.now() + 120_000;

  const Hits = () => {
    const hits = `${useValue(parts.hits)} ${useValue(parts).hits}`;
    const [before, setBefore] = useState("");
    if (!before) {
      context.mock.method(Date, "now", () => later);
      setBefore(hits);
    }
    return `${before}, ${hits}`;
  };
  assert.equal(renderToString(createElement(Hits)), "3 3, 0 0");
});
