// What the tests do and read in the pages of the two examples.
import { eventually, redis } from "./support.js";

export const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
export const status = (page) => page.locator("#status").textContent();

/** Evaluates a function in a page that may be reloading. */
const read = (page, inPage) => page.evaluate(inPage).catch(() => "reloading");

export const shop = {
  /** Returns the likes of Sencha, and the cart. */
  shown: (page) =>
    read(page, () => [
      document.querySelector("#products output")?.value,
      Object.fromEntries(
        [...document.querySelectorAll("#cart li:not([hidden])")].map((line) => [
          line.dataset.product,
          Number(line.querySelector("output").value),
        ]),
      ),
    ]),

  async stored(site) {
    const { lines } = JSON.parse((await redis(site, "-c", "QUIPU.STATE", "GET", "cart:ada")) || '{"lines":[]}');
    return [
      (await redis(site, "-c", "GET", "likes:sencha")) || "0",
      Object.fromEntries(lines.map(({ product, quantity }) => [product, quantity])),
    ];
  },

  /** Waits until the page has loaded with this heading of its cart. */
  belongsTo: (page, heading) => eventually(() => read(page, () => document.querySelector("aside h2")?.textContent), heading),

  async logIn(page) {
    await click(page, "Log in as Ada");
    await shop.belongsTo(page, "Ada’s cart");
  },
};

export const notes = {
  shown: async (page) => ({
    title: await page.locator("input").inputValue(),
    body: await page.locator("textarea").inputValue(),
  }),
  stored: async (site) => JSON.parse((await redis(site, "-c", "QUIPU.STATE", "GET", "note:trip")) || "null"),
  peers: (page) => page.locator("#peers li").allTextContents(),

  async type(page, field, place, text) {
    await page.locator(`${field}:enabled`).press(place);
    await page.keyboard.type(text);
  },
};
