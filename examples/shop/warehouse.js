// The back end of the shop: the only program that ships and closes orders.
import { connect } from "../../npm/client/node.js";
import { sign } from "../../npm/client/token.js";
import { Cart } from "../../npm/dist/index.js";
import { TOKEN_SECRET } from "../launcher/site.js";

/** @import { CartLine, CartOrder } from "../../npm/dist/index.js" */

const KEY = "cart:ada";

/**
 * Ships Ada's orders as they arrive, until the result is closed.
 *
 * @param {string[]} sites
 * @param {(order: string, lines: CartLine[]) => void} ship queues a parcel, with no lines for a duplicate. A real shop
 *   stores it, and repeats `fulfil` after a crash: see "Orders" in docs/reference/library.md.
 * @param {string | null} [storage] the directory for the record of shipments; without one, it lasts until the process ends
 */
export async function openWarehouse(sites, ship, storage = null) {
  const user = "warehouse";
  const token = () => sign(TOKEN_SECRET, { user, write: [KEY] });
  const server = connect(sites, { user, token, storage: null });

  // The server can lose the cart with its receipts. So the warehouse decides in a copy of its own, which is never deleted.
  const records = connect([], { storage });
  const shipped = await records.open(`shipped:${KEY}`, Cart);

  async function follow() {
    const cart = await server.open(KEY, Cart);

    function update() {
      if (cart.removed) {
        unsubscribe();
        void cart.discard().then(follow);
        return;
      }

      while (cart.orders.length > 0) {
        shipped.join(cart.encode());
        const [{ id }] = cart.orders;
        const order = shipped.orders.find((/** @type {CartOrder} */ open) => open.id === id);

        if (order) {
          // `due` leaves out what another device has ordered too, even if that order was closed long ago.
          ship(id, order.due);
          cart.join(shipped.fulfil(order));
        } else {
          // A device has restored an order that was shipped before.
          cart.cancel(id);
        }
      }
    }

    const unsubscribe = cart.subscribe(update);
    update();
  }

  await follow();
  return { close: () => Promise.all([server.close(), records.close()]) };
}
