// The server can lose a cart: an operator deletes it, or it expires or is evicted. The lines that the server
// had must not return, and the additions and orders that it never got must not be lost.
import { Cart } from "quipu-crdt";
import { cart, user } from "./data.js";

let isDiscarded = false;

/** Remembers what the server has confirmed, and removes just that when the key is removed. */
export function handleRemoval() {
  // The microtask runs when both the value and the flags have changed.
  cart.subscribe(() => queueMicrotask(update));
  update();
}

function update() {
  // Another tab may have logged out.
  if (isDiscarded || localStorage.getItem("user") !== user) return;

  if (!cart.removed) {
    if (cart.saved) localStorage.setItem(cart.key, JSON.stringify([...cart.encode()]));
    return;
  }

  if (!cart.saved) {
    removeConfirmed();
    if (cart.value.length > 0 || cart.orders.length > 0) return cart.restore();
  }

  isDiscarded = true;
  void cart.discard().then(() => location.reload());
}

/** A removal takes only the additions that its replica has seen, so it is made in the confirmed cart. Other tabs may repeat it. */
function removeConfirmed() {
  const stored = localStorage.getItem(cart.key);
  if (!stored) return;

  const confirmed = new Cart();
  confirmed.join(JSON.parse(stored));
  confirmed.clear();
  for (const { id } of confirmed.orders) confirmed.cancel(id);
  cart.join(confirmed.encode());
}
