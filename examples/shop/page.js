// The user interface of the shop. It reads `value`, calls `add` and `decrement`, and redraws in
// `subscribe`.
import { find, frame } from "../launcher/frame.js";
import { logIn, logOut } from "./account.js";
import { cart, guest, likesOf, server, user } from "./data.js";
import { handleRemoval } from "./removal.js";

const PRODUCTS = [
  { id: "sencha", name: "Sencha", about: "Green, fresh and grassy", cents: 850, hue: 110 },
  { id: "assam", name: "Assam", about: "Black, strong and malty", cents: 620, hue: 22 },
  { id: "oolong", name: "Oolong", about: "Roasted and sweet", cents: 1140, hue: 42 },
  { id: "earl-grey", name: "Earl Grey", about: "Black, with bergamot", cents: 690, hue: 220 },
  { id: "rooibos", name: "Rooibos", about: "Sweet, without caffeine", cents: 540, hue: 356 },
  { id: "mint", name: "Mint", about: "Whole leaves, cooling", cents: 480, hue: 168 },
];

/** @typedef {typeof PRODUCTS[number]} Product */

/** @param {number} cents */
const price = (cents) => (cents / 100).toLocaleString("en", { style: "currency", currency: "EUR" });

/**
 * Appends a copy of a list's template to the list.
 *
 * @param {string} list
 * @param {Product} product
 */
function addItem(list, product) {
  const template = /** @type {HTMLTemplateElement} */ (find(`${list} template`));
  const item = /** @type {HTMLElement} */ (find("li", template.content).cloneNode(true));
  item.dataset.product = product.id;
  item.style.setProperty("--hue", `${product.hue}`);
  find("h3", item).textContent = product.name;
  for (const button of item.querySelectorAll("button")) button.ariaLabel = `${button.title} ${product.name}`;
  return find(list).appendChild(item);
}

/** @param {Product} product */
async function showProduct(product) {
  const item = addItem("#products", product);
  find(".about", item).textContent = product.about;
  find(".price", item).textContent = price(product.cents);
  find(".add", item).onclick = () => cart.add(product.id);
  const likes = await likesOf(product.id);
  const show = () => (find("output", item).textContent = `${likes.value}`);
  find(".like", item).onclick = () => likes.add(1);
  likes.subscribe(show);
  show();
}

// Each product has its line from the start, so that a button keeps the focus when the cart changes.
const lines = PRODUCTS.map((product) => {
  const line = addItem("#cart", product);
  find(".more", line).onclick = () => cart.add(product.id);
  find(".less", line).onclick = () => cart.decrement(product.id);
  find(".remove", line).onclick = () => cart.delete(product.id);
  return line;
});

function showCart() {
  let total = 0;
  PRODUCTS.forEach(({ id, cents }, index) => {
    const quantity = cart.quantity(id);
    lines[index].hidden = quantity === 0;
    find("output", lines[index]).textContent = `${quantity}`;
    total += quantity * cents;
  });
  find("#empty").hidden = total > 0;
  find("#total").textContent = price(total);
  find("#order").hidden = !user || total === 0;
  find("#waiting").hidden = cart.orders.length === 0;
  if (total > 0) find("#ordered").hidden = true;
}

function order() {
  const goods = PRODUCTS.filter(({ id }) => cart.quantity(id) > 0).map(({ id, name }) => `${cart.quantity(id)} ${name}`);
  cart.checkout();
  find("#ordered").textContent = `Thank you. You have ordered ${goods.join(", ")}.`;
  find("#ordered").hidden = false;
}

/** The first click of a double click can remove a line, which moves another button under the pointer. */
function ignoreStrayClicks() {
  /** @type {Element | null} */
  let first = null;
  /** @param {MouseEvent} event */
  const check = (event) => {
    const button = /** @type {Element} */ (event.target).closest("button");
    if (event.detail < 2) first = button;
    else if (button !== first) event.stopPropagation();
  };
  addEventListener("click", check, { capture: true });
}

function showAccount() {
  const askToLose = () => confirm("Some changes have not reached the shop yet. Log out, and lose them?");
  find("aside h2").textContent = user ? "Ada’s cart" : "Your cart";
  find("#guest").hidden = user !== null;

  const button = /** @type {HTMLButtonElement} */ (find("#account"));
  button.textContent = user ? "Log out" : "Log in as Ada";
  button.hidden = false;
  button.onclick = async () => {
    if (!user) return logIn("ada");
    button.disabled = true;
    button.disabled = await logOut(askToLose);
  };
}

if (user) handleRemoval();
frame(server, guest);
ignoreStrayClicks();
showAccount();
find("#order").onclick = order;
cart.subscribe(showCart);
showCart();
await Promise.all(PRODUCTS.map(showProduct));
