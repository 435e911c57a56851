// States of the library in Node, against real sites. These tests need the built package.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, rmSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { after, describe, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Cart, Document, GSet, MinuteCounter, PnCounterMap, Text } from "quipu-crdt";
import { Site, TOKEN_SECRET } from "../../../examples/launcher/site.js";
import { device, eventually, network, newStorage, redis, tokenFor } from "./support.js";

const [paris, tokyo] = await Site.startCluster(["paris", "tokyo"]);
after(() => Promise.all([paris.kill(), tokyo.kill()]));

/** The encoding of an empty `GSet`, in base64. */
const EMPTY_SET = "AQQA";

const lines = (value) => Object.fromEntries(value.map(({ product, quantity }) => [product, quantity]));
const stored = async (site, key) => JSON.parse((await redis(site, "QUIPU.STATE", "GET", key)) || "null");

describe("states", { concurrency: true }, () => {
  test("offline changes survive a restart, and merge with those of another site", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    const first = device(t, link, { storage });
    const [before, theirs] = [await first.open("cart", Cart), await device(t, tokyo).open("cart", Cart)];
    before.add("milk", 2);
    await eventually(() => lines(theirs.value), { milk: 2 });
    link.cut();
    before.delete("milk");
    before.add("tea");
    await first.close();
    theirs.add("milk");

    const second = device(t, link, { storage });
    const cart = await second.open("cart", Cart);
    assert.deepEqual([lines(cart.value), cart.saved, cart.loaded], [{ tea: 1 }, false, false]);
    link.isDown = false;
    await second.sync();
    await eventually(
      () => [lines(cart.value), lines(theirs.value)],
      [
        { milk: 1, tea: 1 },
        { milk: 1, tea: 1 },
      ],
    );
    assert.deepEqual(lines((await stored(tokyo, "cart")).lines), { milk: 1, tea: 1 });
    await second.close();
    link.cut();
    assert.equal((await device(t, link, { storage }).open("cart", Cart)).saved, true);
  });

  for (const [name, schema] of [["document", Document], ["part", { settings: Document }]]) {
    test(`a new device keeps the stored default of a ${name}`, async (t) => {
      // One of the two defaults would win a plain join.
      for (const times of [[1, 2], [2, 1]]) {
        for (const time of times) {
          const client = device(t, paris);
          const state = await client.open(`created:${name}:${times}`, schema);
          (state.settings ?? state).ensure(["created"], time);
          await client.sync();
          assert.equal((state.settings ?? state).value.created, times[0]);
        }
      }
    });

    test(`a new device applies the default of a field to a record that has replaced another in a ${name}`, async (t) => {
      const key = `replaced:${name}`;
      const first = device(t, paris);
      const theirs = await first.open(key, schema);
      for (const id of [1, 2]) (theirs.settings ?? theirs).set(["user"], { id });
      await first.sync();

      const second = device(t, paris);
      const ours = await second.open(key, schema);
      (ours.settings ?? ours).ensure(["user"], {});
      (ours.settings ?? ours).ensure(["user", "theme"], "dark");
      assert.ok(!ours.loaded);
      await second.sync();
      assert.deepEqual((ours.settings ?? ours).value, { user: { id: 2, theme: "dark" } });
    });

    test(`the defaults of a ${name} that have yielded never leave a new device`, async (t) => {
      const key = `defaults:${name}`;
      const first = device(t, paris);
      const theirs = await first.open(key, schema);
      const user = { name: "Ada", folders: ["Work"] };
      (theirs.settings ?? theirs).set(["user"], user);
      await first.sync();
      const received = [];
      theirs.observe(({ delta }) => received.push(delta));

      const second = device(t, paris);
      const ours = await second.open(key, schema);
      const defaults = { name: "unnamed", folders: ["unnamed"] };
      const delta = (ours.settings ?? ours).ensure(["user"], defaults);
      (ours.settings ?? ours).ensureCounter(["visits"]);
      defaults.added = "later";
      assert.ok(!ours.loaded && Buffer.from(delta).includes("unnamed"));
      await second.sync();

      await eventually(() => (theirs.settings ?? theirs).value, { user, visits: 0 });
      assert.ok(!Buffer.concat(received).includes("unnamed"));
      const state = await stored(paris, key);
      assert.deepEqual(state.settings ?? state, { user, visits: 0 });
    });
  }

  test("the template of a text counts once, and yields to what the server has", async (t) => {
    const start = async (key, template) => {
      const client = device(t, paris);
      const note = await client.open(key, { body: Text });
      note.body.ensure(template);
      await client.sync();
      return note.body;
    };

    const texts = await Promise.all([start("agenda", "# Agenda"), start("agenda", "# Agenda")]);
    texts.push(await start("agenda", "# Minutes"));
    await eventually(async () => [...texts.map(({ value }) => value), (await stored(paris, "agenda")).body], Array(4).fill("# Agenda"));

    const older = await start("no agenda", "");
    older.insert(0, "typed");
    await eventually(() => stored(paris, "no agenda"), { body: "typed" });
    assert.equal((await start("no agenda", "# Agenda")).value, "typed");
  });

  test("counts by key merge between sites, and a removal spares an offline increment", async (t) => {
    const link = await network(t, paris);
    const schema = { views: PnCounterMap };
    const [ours, theirs] = [await device(t, link).open("views", schema), await device(t, tokyo).open("views", schema)];
    ours.views.add("home", 7);
    await eventually(() => theirs.views.get("home"), 7);

    link.cut();
    ours.views.add("home", 1);
    theirs.views.delete("home");
    link.isDown = false;

    const merged = { views: { home: 1 } };
    await eventually(async () => [ours.value, theirs.value, await stored(paris, "views")], [merged, merged, merged]);
  });

  test("the server refuses the events of a fast clock, and the others keep counting", async (t) => {
    const client = device(t, paris);
    const events = await client.open("events", MinuteCounter);
    events.add(3);
    await client.sync();

    const inAnHour = Date.now() + 3_600_000;
    const clock = t.mock.method(Date, "now", () => inAnHour);
    const delta = Buffer.from(new MinuteCounter().add(1)).toString("base64");
    clock.mock.restore();

    const headers = { authorization: `Bearer ${tokenFor()}` };
    const reply = await fetch(`${paris.url}/v1/states/events`, { method: "POST", headers, body: JSON.stringify({ delta }) });
    assert.equal(reply.status, 400);
    assert.match(await reply.text(), /correct the clock/);

    events.add(2);
    await eventually(async () => [events.value, await stored(tokyo, "events")], [5, 5]);
  });

  test("saved is true only after the server has confirmed the last change", async (t) => {
    const link = await network(t, paris);
    const client = device(t, link);
    const text = await client.open("saved", Text);
    await client.sync();
    assert.equal(await redis(paris, "EXISTS", "saved"), "0");
    const confirmed = [];
    text.subscribe((value) => text.saved && confirmed.push(value));
    link.lose = (_, body) => {
      if (!JSON.parse(body).create) link.holding = "replies";
    };
    text.insert(0, "a");
    await eventually(() => stored(paris, "saved"), "a");
    text.insert(1, "b");
    text.insert(2, "c");
    link.lose = () => "request";
    link.release();
    await eventually(() => client.online, false);
    assert.equal(text.saved, false);
    link.lose = () => undefined;
    await client.sync();
    assert.deepEqual([confirmed, await stored(paris, "saved")], [["abc"], "abc"]);
  });

  test("two typists converge on a network that loses requests and replies", async (t) => {
    let seed = 7;
    const random = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
    const links = [await network(t, paris), await network(t, tokyo)];
    for (const link of links) link.lose = () => ["request", "reply"][random(10)];
    const clients = [device(t, links), device(t, [...links].reverse())];
    const notes = await Promise.all(
      clients.map((client) => client.open("typed", { title: Text, body: Text })),
    );
    for (let step = 0; step < 150; step++) {
      const text = notes[random(2)][random(4) ? "body" : "title"];
      const at = random(text.value.length + 1);
      if (at > 0 && random(4) === 0) text.delete(at - 1, at);
      else text.insert(at, "abcdef"[random(6)]);
      await new Promise((resolve) => setTimeout(resolve, random(10)));
    }
    await Promise.all(clients.map((client) => client.sync()));
    await eventually(() => JSON.stringify(notes[0].value) === JSON.stringify(notes[1].value));
    await eventually(() => stored(tokyo, "typed"), { ...notes[0].value });
  });

  test("a released state is followed until its changes are saved", async (t) => {
    const client = device(t, paris);
    const text = await client.open("released", Text);
    text.insert(0, "a");
    text.release();
    await client.sync();
    assert.equal(await stored(paris, "released"), "a");
    const again = await client.open("released", Text);
    assert.notEqual(again, text);
    again.insert(1, "b");
    again.release();
    assert.equal(await client.open("released", Text), again);
    await client.sync();
    again.insert(2, "c");
    await client.sync();
    assert.deepEqual([await stored(paris, "released"), client.errors], ["abc", []]);
  });

  test("a site that stops responding is left", async (t) => {
    const link = await network(t, paris);
    const client = device(t, [link, tokyo]);
    const text = await client.open("frozen", Text);
    await client.sync();
    link.holding = "replies";
    text.insert(0, "a");
    await client.sync();
    assert.equal(client.site, tokyo.url);
  });

  test("a value stays the same object through a reconnection", async (t) => {
    const link = await network(t, paris);
    const client = device(t, link);
    const cart = await client.open("same", Cart);
    assert.equal(await client.open("same", Cart), cart);
    cart.add("milk");
    const { value } = cart;
    await client.sync();
    link.cut();
    const posts = link.posts.length;
    link.isDown = false;
    await eventually(() => link.posts.length > posts);
    await client.sync();
    assert.equal(cart.value, value);
    cart.add("tea");
    assert.equal(cart.value[0], value[0]);
  });

  test("a deleted key is not uploaded again until the application restores it", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    const client = device(t, link, { storage });
    const cart = await client.open("deleted", Cart);
    cart.add("milk");
    await client.sync();
    link.cut();
    await redis(paris, "DEL", "deleted");
    cart.add("tea");
    link.isDown = false;
    await assert.rejects(client.sync(), { code: "REMOVED" });
    await client.close();

    const later = device(t, link, { storage });
    const again = await later.open("deleted", Cart);
    assert.deepEqual([again.removed, await redis(paris, "EXISTS", "deleted")], [true, "0"]);
    again.restore();
    await later.sync();
    assert.deepEqual(lines((await stored(paris, "deleted")).lines), { milk: 1, tea: 1 });
  });

  test("a deleted key stays deleted although the reply to its first upload was lost", async (t) => {
    for (const isLoaded of [false, true]) {
      const [link, storage, key] = [await network(t, paris), newStorage(), `first-${isLoaded}`];
      link.isDown = !isLoaded;
      const client = device(t, link, { storage });
      const set = await client.open(key, GSet);
      if (isLoaded) await client.sync();

      link.lose = (_, body) => (JSON.parse(body).delta?.length > EMPTY_SET.length ? "reply" : undefined);
      set.add("milk");
      link.isDown = false;
      await eventually(() => stored(paris, key), ["milk"]);
      link.cut();
      await client.close();
      await redis(paris, "DEL", key);

      const later = device(t, paris, { storage });
      await later.open(key, GSet);
      await assert.rejects(later.sync(), { code: "REMOVED" });
      assert.equal(await redis(paris, "EXISTS", key), "0");
    }
  });

  test("a storage that is deleted under a client gets the whole state with the next change", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    link.cut();
    const client = device(t, link, { storage });
    const [set, likes] = [await client.open("cleared", GSet), await client.counter("cleared likes")];
    for (const element of ["milk", "tea"]) {
      if (element === "tea") rmSync(storage, { recursive: true });
      set.add(element);
      likes.add();
      await setImmediate();
    }
    await client.close();

    const later = device(t, paris, { storage });
    await later.open("cleared", GSet);
    await later.sync();
    assert.deepEqual(await stored(paris, "cleared"), ["milk", "tea"]);
    assert.equal(await redis(paris, "GET", "cleared likes"), "2");
    assert.deepEqual(client.errors.map(({ code }) => code), ["STORAGE"]);
  });

  test("a new state under a deleted key does not mix with the old one, which all tabs discard", async (t) => {
    const storage = newStorage();
    const [client, tab] = [device(t, paris, { storage }), device(t, paris, { storage })];
    const [cart, inTab] = [await client.open("replaced", Cart), await tab.open("replaced", Cart)];
    cart.add("old");
    await client.sync();
    await redis(paris, "DEL", "replaced");
    const other = device(t, paris);
    (await other.open("replaced", Cart)).add("new");
    await other.sync();
    await eventually(() => [cart.removed, inTab.removed], [true, true]);
    assert.deepEqual(lines(cart.value), { old: 1 });
    await cart.discard();
    await eventually(async () => lines((await tab.open("replaced", Cart)).value), { new: 1 });
  });

  test("a tab sends the change of a tab that has closed", async (t) => {
    const [link, storage] = [await network(t, paris), newStorage()];
    link.cut();
    const [closing, staying] = [device(t, link, { storage }), device(t, paris, { storage })];
    const text = await staying.open("tabs", Text);
    await staying.sync();
    const flags = [];
    text.observe(() => flags.push(text.saved));
    (await closing.open("tabs", Text)).insert(0, "hello");
    await closing.close();
    await eventually(() => [text.value, text.saved], ["hello", false]);
    await staying.sync();
    assert.deepEqual([await stored(paris, "tabs"), flags], ["hello", [false]]);
  });

  test("a reader follows a state, and its own change is refused", async (t) => {
    const writer = await device(t, paris).open("read", Text);
    writer.insert(0, "a");
    await eventually(() => writer.saved);
    const client = device(t, paris, { token: tokenFor({ read: ["read"] }) });
    const text = await client.open("read", Text);
    await client.sync();
    writer.insert(1, "b");
    await eventually(() => text.value, "ab");
    assert.deepEqual(client.errors, []);
    text.insert(0, "!");
    await assert.rejects(client.sync(), { code: "NOPERM", key: "read" });
    writer.insert(2, "c");
    await eventually(() => [text.value, text.saved], ["!abc", false]);
  });

  test("the defaults of a reader are no unsaved changes", async (t) => {
    const writer = await device(t, paris).open("viewed", Document);
    writer.set(["user"], { name: "Ada" });
    await eventually(() => writer.saved);

    const client = device(t, paris, { token: tokenFor({ read: ["viewed"] }) });
    const viewer = await client.open("viewed", Document);
    viewer.ensure(["user"], { name: "" });
    await client.sync();
    viewer.ensure(["theme"], "light");
    await client.sync();
    assert.deepEqual([viewer.value, client.errors], [{ theme: "light", user: { name: "Ada" } }, []]);

    viewer.deleteItem(["theme"]);
    await assert.rejects(client.sync(), { code: "NOPERM" });
  });

  test("a state that is too large is saved after it has shrunk", async (t) => {
    const client = device(t, paris);
    const cart = await client.open("large", Cart);
    const product = randomBytes(600_000).toString("hex");
    cart.add(product);
    await assert.rejects(client.sync(), { code: "TOOLARGE" });
    cart.delete(product);
    cart.add("milk");
    await eventually(() => [cart.saved, cart.error], [true, undefined]);
    assert.deepEqual(lines((await stored(paris, "large")).lines), { milk: 1 });
  });

  test("another type is an error, on the server and in the storage", async (t) => {
    const storage = newStorage();
    const client = device(t, paris, { storage });
    const cart = await client.open("typed cart", Cart);
    cart.add("milk");
    await client.sync();
    const other = device(t, paris);
    await other.open("typed cart", Text);
    await assert.rejects(other.sync(), { code: "WRONGTYPE" });
    cart.release();
    await assert.rejects(client.open("typed cart", Text), { code: "WRONGTYPE" });
    await assert.rejects(client.open("parts", { saved: Text }), /cannot be named "saved"/);
  });

  test("compaction keeps the deltas of other processes, and parts of a later release", async (t) => {
    const storage = newStorage();
    const later = device(t, [], { storage });
    const full = await later.open("long", { body: Text, tags: Text });
    full.tags.insert(0, "kept");
    await later.close();
    const client = device(t, [], { storage });
    const note = await client.open("long", { body: Text });
    // With another name for the directory, a client sends no messages to this one, like another process.
    const other = device(t, [], { storage: aliasOf(storage) });
    (await other.open("long", { body: Text })).body.insert(0, "!");
    await other.close();
    for (let count = 0; count < 600; count++) note.body.insert(0, "a");
    await client.sync();
    assert.equal(note.body.value.length, 600);
    assert.ok(readdirSync(storage, { recursive: true }).length < 120);
    const { value } = await device(t, [], { storage }).open("long", { body: Text, tags: Text });
    assert.deepEqual([value.body.length, value.tags], [601, "kept"]);
  });

  test("the client works with require", async (t) => {
    const require = createRequire(import.meta.url);
    const token = require("quipu-crdt/token").sign(TOKEN_SECRET, { write: ["required"] });
    const client = require("quipu-crdt/client").connect(paris.url, { token, storage: null });
    t.after(() => client.close());
    (await client.open("required", { title: require("quipu-crdt").Text })).title.insert(0, "CommonJS");
    await client.sync();
    assert.deepEqual(await stored(paris, "required"), { title: "CommonJS" });
  });
});

function aliasOf(directory) {
  symlinkSync(directory, `${directory}-alias`);
  return `${directory}-alias`;
}

// The paste blocks the event loop, so concurrent tests would time out on a busy machine.
test("a text is saved after a paste beyond the limit of a request is undone", async (t) => {
  const client = device(t, paris);
  const text = await client.open("pasted", Text);
  text.insert(0, randomBytes(4_000_000).toString("base64"));
  await assert.rejects(client.sync(), { status: 413 });
  text.undo();
  text.insert(0, "hi");
  await eventually(() => [text.saved, text.error], [true, undefined]);
  assert.equal(await stored(paris, "pasted"), "hi");
});
