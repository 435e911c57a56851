// All data code of the shop: storage, other tabs, reconnection and synchronization included.
import { Cart } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

export const server = connect(document.body.dataset.sites?.split(",") ?? [], {
  token: async () => (await fetch("/token")).text(),
});

// Ada's devices share the cart. It is a CRDT, so a removal keeps what another device has added meanwhile.
export const cart = await server.open("cart:ada", Cart);

// The back end may delete the key, for example after an order. This device then starts with an empty cart.
const forgetIfRemoved = () => cart.removed && cart.discard().then(() => location.reload());
cart.subscribe(forgetIfRemoved);
forgetIfRemoved();

// All visitors share the likes. They are ordinary counters of the server.
export const likesOf = (/** @type {string} */ product) => server.counter(`likes:${product}`);
