// `examples/shop` in two browsers at two sites. This test needs the built package.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cart } from "quipu-crdt";
import { application } from "../../../examples/shop/server.js";
import { openWarehouse } from "../../../examples/shop/warehouse.js";
import { codeLines } from "./lines.js";
import { click, shop, status } from "./examples.js";
import { loseNextReply, profile, start, tab } from "./pages.js";
import { device, eventually, newStorage, redis } from "./support.js";

const { browser, pages, sites } = await start(application);
const [paris, tokyo] = sites;

const { shown, stored } = shop;

/** Returns the pages of two devices at the two sites, with an empty shop. The laptop has logged in. */
async function devices(t) {
  await redis(paris, "DEL", "cart:ada", "likes:sencha");
  await eventually(() => redis(tokyo, "EXISTS", "cart:ada", "likes:sencha"), "0");
  const phone = await tab(await profile(t, browser), pages[0]);
  const laptop = await tab(await profile(t, browser), pages[1]);
  await shop.logIn(laptop);

  const everywhere = (...expected) =>
    eventually(() => Promise.all([shown(phone), shown(laptop), stored(paris), stored(tokyo)]), Array(4).fill(expected));
  await eventually(() => Promise.all([phone, laptop].map(status)), ["Saved at paris", "Saved at tokyo"]);
  return { phone, laptop, everywhere };
}

test("the data code has at most 30 lines", () =>
  assert.ok(codeLines(new URL("data.js", application.directory)) <= 30));

test("a cart and likes survive lost replies, an offline reload and a killed home", async (t) => {
  const { phone, laptop, everywhere } = await devices(t);
  await shop.logIn(phone);

  for (const [path, button] of [
    ["/v1/sources/", "Like Sencha"],
    ["/v1/states/", "Add Assam"],
  ]) {
    const loss = await loseNextReply(phone, path);
    await click(phone, button);
    await eventually(async () => [loss.status, (await status(phone)).slice(0, 5)], [200, "Saved"]);
  }
  await everywhere("1", { assam: 1 });

  await phone.context().setOffline(true);
  for (const button of ["Remove Assam", "Add Mint", "Like Sencha"]) await click(phone, button);
  await phone.reload();
  await eventually(() => shown(phone), ["2", { mint: 1 }]);
  assert.equal(await status(phone), "Offline, with unsaved changes");

  // Without the home, the cart is still saved. Likes wait.
  await paris.kill();
  for (const button of ["More Assam", "More Assam", "Like Sencha"]) await click(laptop, button);
  await phone.context().setOffline(false);
  await eventually(
    () => Promise.all([phone, laptop].map(shown)),
    Array(2).fill(["2", { assam: 2, mint: 1 }]),
  );
  await paris.start();
  await everywhere("3", { assam: 2, mint: 1 });
});

test("minus lowers a quantity, and does not put back what another device has removed", async (t) => {
  const { phone, laptop, everywhere } = await devices(t);
  await shop.logIn(phone);
  for (const button of ["Add Assam", "Add Assam", "Add Mint", "Add Mint", "Like Sencha"]) await click(laptop, button);
  await everywhere("1", { assam: 2, mint: 2 });

  await phone.context().setOffline(true);
  for (const button of ["Less Assam", "Less Mint"]) await click(phone, button);
  await click(laptop, "Remove Assam");
  await phone.context().setOffline(false);
  await everywhere("1", { mint: 1 });
});

test("a guest's cart joins the user's once, also offline, in two tabs and with reloads", async (t) => {
  const { phone, laptop, everywhere } = await devices(t);
  await click(laptop, "Add Assam");
  const second = await tab(phone.context(), pages[0]);
  await phone.context().setOffline(true);
  for (const button of ["Add Assam", "Add Mint", "Add Oolong", "Like Sencha"]) await click(phone, button);
  await eventually(() => shown(second), ["1", { assam: 1, oolong: 1, mint: 1 }]);

  await shop.logIn(phone);
  await shop.belongsTo(second, "Ada’s cart");
  await click(phone, "Remove Oolong");
  await eventually(async () => (await shown(second))[1], { assam: 1, mint: 1 });
  for (const page of [phone, second]) await page.reload();
  await eventually(async () => (await shown(phone))[1], { assam: 1, mint: 1 });

  await phone.context().setOffline(false);
  await everywhere("1", { assam: 2, mint: 1 });
  await eventually(() => status(phone), "Saved at paris");

  // The guest's cart does not come back with a reload after an order either.
  await redis(paris, "DEL", "cart:ada");
  await everywhere("1", {});
  await click(laptop, "Add Rooibos");
  await everywhere("1", { rooibos: 1 });
  await phone.reload();
  await everywhere("1", { rooibos: 1 });
});

test("a logout asks before it loses changes, and leaves nothing of the user in any tab", async (t) => {
  const { phone, everywhere } = await devices(t);
  await shop.logIn(phone);
  await click(phone, "Add Assam");
  await everywhere("0", { assam: 1 });
  await eventually(() => status(phone), "Saved at paris");
  await click(phone, "Log out");
  await shop.belongsTo(phone, "Your cart");
  await eventually(() => shown(phone), ["0", {}]);

  const second = await tab(phone.context(), pages[0]);
  await phone.context().setOffline(true);
  await click(phone, "Add Mint");
  await shop.logIn(phone);
  await eventually(() => shown(phone), ["0", { mint: 1 }]);
  await shop.belongsTo(second, "Ada’s cart");

  for (const answer of ["dismiss", "accept"]) {
    await eventually(() => status(phone), "Offline, with unsaved changes");
    await Promise.all([phone.waitForEvent("dialog").then((dialog) => dialog[answer]()), click(phone, "Log out")]);
  }
  for (const page of [phone, second]) {
    await shop.belongsTo(page, "Your cart");
    await eventually(() => shown(page), ["0", {}]);
  }
  assert.equal(await phone.evaluate(() => localStorage.length), 0);

  await phone.context().setOffline(false);
  await shop.logIn(phone);
  await everywhere("0", { assam: 1 });
});

for (const command of [["DEL", "cart:ada"], ["PEXPIRE", "cart:ada", "1"]]) {
  test(`after ${command[0]}, only the additions that the server never got return`, async (t) => {
    const { phone, laptop, everywhere } = await devices(t);
    await shop.logIn(phone);
    const second = await tab(phone.context(), pages[0]);
    await click(phone, "Add Assam");
    await click(laptop, "Add Oolong");
    await everywhere("0", { assam: 1, oolong: 1 });
    await eventually(() => status(phone), "Saved at paris");

    await phone.context().setOffline(true);
    await click(phone, "More Assam");
    await click(second, "Add Mint");
    await eventually(() => shown(phone), ["0", { assam: 2, oolong: 1, mint: 1 }]);
    await phone.reload();

    await redis(paris, ...command);
    await eventually(() => shown(laptop), ["0", {}]);
    await eventually(() => Promise.all(sites.map((site) => redis(site, "EXISTS", "cart:ada"))), ["0", "0"]);
    await phone.context().setOffline(false);
    await everywhere("0", { assam: 1, mint: 1 });
    await eventually(() => shown(second), ["0", { assam: 1, mint: 1 }]);
  });
}

for (const isDeleted of [false, true]) {
  const event = isDeleted ? ", the cart was deleted and the warehouse has restarted" : "";
  test(`the warehouse ships a tea once, although an offline device has ordered it too${event}`, async (t) => {
    const { phone, laptop, everywhere } = await devices(t);
    await shop.logIn(phone);

    /** @type {string[][]} */
    const parcels = [];
    const storage = newStorage();
    const open = () => openWarehouse([paris.url], (_, lines) => parcels.push(lines.map(({ product }) => product)), storage);
    let warehouse = await open();
    t.after(() => warehouse.close());

    await click(phone, "Add Assam");
    await everywhere("0", { assam: 1 });
    await eventually(() => status(phone), "Saved at paris");
    await phone.context().setOffline(true);
    for (const button of ["Add Mint", "Order"]) await click(phone, button);
    assert.equal(await phone.locator("#ordered:visible").textContent(), "Thank you. You have ordered 1 Assam, 1 Mint.");
    await click(laptop, "Order");
    await eventually(async () => [parcels, await laptop.locator("#waiting").isHidden()], [[["assam"]], true]);

    if (isDeleted) {
      await warehouse.close();
      await redis(paris, "DEL", "cart:ada");
      warehouse = await open();
    }
    await phone.context().setOffline(false);
    await eventually(() => parcels, [["assam"], ["mint"]]);
    await eventually(() => phone.locator("#waiting").isHidden(), true);

    // A further tea is a new purchase.
    for (const button of ["Add Assam", "Order"]) await click(phone, button);
    await eventually(() => parcels, [["assam"], ["mint"], ["assam"]]);
  });
}

test("the warehouse closes a shipped order that a device restores, and ships nothing", async (t) => {
  await redis(paris, "DEL", "cart:ada");
  const client = device(t, paris);
  const cart = await client.open("cart:ada", Cart);
  cart.add("assam");
  cart.checkout();
  const ordered = cart.encode();

  const parcels = [];
  const warehouse = await openWarehouse([paris.url], (order) => parcels.push(order));
  t.after(() => warehouse.close());
  await eventually(() => cart.orders, []);

  await redis(paris, "DEL", "cart:ada");
  const restored = await device(t, paris).open("cart:ada", Cart);
  restored.join(ordered);
  await eventually(() => [restored.orders, parcels.length], [[], 1]);
});

test("the status shows a refusal while it lasts", async (t) => {
  const { laptop } = await devices(t);
  await redis(paris, "SET", "cart:ada", "hello");
  await eventually(() => status(laptop), "Refused: cart:ada holds other data on the server");
  await redis(paris, "DEL", "cart:ada");
  await eventually(() => status(laptop), "Saved at tokyo");
});

test("the likes stay through a first login without a network", async (t) => {
  const { phone } = await devices(t);
  await redis(paris, "SET", "likes:sencha", "7");
  await eventually(() => shown(phone), ["7", {}]);
  await phone.context().setOffline(true);
  await shop.logIn(phone);
  await eventually(() => shown(phone), ["7", {}]);
});

test("a double click removes one line and logs out once, and a phone shows the total of six teas", async (t) => {
  const { laptop } = await devices(t);
  for (const button of await laptop.locator("#products .add").all()) await button.click();

  await laptop.getByRole("button", { name: "Remove Assam" }).dblclick();
  await laptop.getByRole("button", { name: "Add Assam" }).dblclick();
  assert.deepEqual(Object.values((await shown(laptop))[1]), [1, 2, 1, 1, 1, 1]);

  await laptop.setViewportSize({ width: 390, height: 664 });
  const isOnTop = (element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return document.elementFromPoint(x + width / 2, y + height - 2) === element;
  };
  for (const id of ["#total", "#order"]) assert.ok(await laptop.locator(id).evaluate(isOnTop), id);

  await eventually(() => status(laptop), "Saved at tokyo");
  await laptop.getByRole("button", { name: "Log out" }).dblclick();
  await shop.belongsTo(laptop, "Your cart");
});
