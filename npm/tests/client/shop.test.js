// `examples/shop` in two browsers at two sites. This test needs the built package.
import assert from "node:assert/strict";
import { test } from "node:test";
import { application } from "../../../examples/shop/server.js";
import { codeLines } from "../../bench/browsers/lines.js";
import { loseNextReply, profile, start, tab } from "./pages.js";
import { eventually, redis } from "./support.js";

const { browser, pages, sites } = await start(application);
const [paris, tokyo] = sites;

const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const status = (page) => page.locator("#status").textContent();

/** Returns the likes of Sencha, and the cart. */
const shown = (page) =>
  page.evaluate(() => [
    document.querySelector("#products output")?.value,
    Object.fromEntries(
      [...document.querySelectorAll("#cart li:not([hidden])")].map((line) => [
        line.dataset.product,
        Number(line.querySelector("output").value),
      ]),
    ),
  ]);

async function stored(site) {
  const { lines } = JSON.parse((await redis(site, "QUIPU.STATE", "GET", "cart:ada")) || '{"lines":[]}');
  return [
    await redis(site, "GET", "likes:sencha"),
    Object.fromEntries(lines.map(({ product, quantity }) => [product, quantity])),
  ];
}

test("the data code has at most 30 lines", () =>
  assert.ok(codeLines(new URL("data.js", application.directory)) <= 30));

test("a cart and likes survive lost replies, an offline reload and a killed home", async (t) => {
  const phone = await tab(await profile(t, browser), pages[0]);
  const laptop = await tab(await profile(t, browser), pages[1]);
  const everywhere = (...expected) =>
    eventually(
      () => Promise.all([shown(phone), shown(laptop), stored(paris), stored(tokyo)]),
      Array(4).fill(expected),
    );
  await eventually(() => Promise.all([phone, laptop].map(status)), ["Saved at paris", "Saved at tokyo"]);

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

  await redis(paris, "DEL", "cart:ada");
  await eventually(
    () => Promise.all([phone, laptop].map((page) => shown(page).catch(() => "reloading"))),
    Array(2).fill(["3", {}]),
  );
});
