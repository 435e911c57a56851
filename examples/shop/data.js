// The data code of the shop: storage, other tabs, reconnection, synchronization and login included.
import { Cart } from "quipu-crdt";
import { connect, open } from "quipu-crdt/client";

const sites = document.body.dataset.sites?.split(",") ?? [];
const connectAs = (/** @type {string} */ user) =>
  connect(sites, { user, token: async () => (await fetch(`/token?user=${user}`)).text() });

// A client belongs to one user, so all tabs reload after a login or a logout. The name is stored for an offline start.
export const user = localStorage.getItem("user");
export const guest = connectAs("guest");
export const server = user ? connectAs(user) : guest;
addEventListener("storage", () => localStorage.getItem("user") !== user && location.reload());

// A guest's cart stays on the device. A user's devices share theirs. It is a CRDT, so a removal keeps what another device
// has added meanwhile.
export const guestCart = await open("cart:guest", Cart);
export const cart = user ? await server.open(`cart:${user}`, Cart) : guestCart;

// A second join changes nothing. So the guest's cart is joined at each page load, and kept until the server has it.
if (user && guestCart.value.length > 0) {
  const merge = () => {
    cart.join(guestCart.encode());
    if (!cart.saved) return;
    for (const stop of stops) stop();
    void guestCart.discard();
  };
  const stops = [cart.subscribe(merge), guestCart.subscribe(merge)];
  merge();
}

// All visitors share the likes. They are ordinary counters of the server, and stay in the guest's storage across a login.
export const likesOf = (/** @type {string} */ product) => guest.counter(`likes:${product}`);
