import { Cart } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

/** @type {import("../../apps.d.ts").Shop} */
export async function shop(url, show) {
  const server = connect(url, { token: async () => (await fetch("/token")).text() });
  const [cart, likes] = [await server.open("cart", Cart), await server.counter("likes")];
  for (const key of [cart, likes]) key.subscribe(show);
  const quantities = () => cart.value.map((/** @type {any} */ line) => [line.product, line.quantity]);
  return {
    add: (product, count) => cart.add(product, count),
    remove: (product) => cart.delete(product),
    like: () => likes.add(1),
    value: () => ({ cart: Object.fromEntries(quantities()), likes: likes.value }),
  };
}
