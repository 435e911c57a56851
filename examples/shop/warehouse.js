// The back end of the shop: the only program that ships and closes orders.
import { connect } from "../../npm/client/node.js";
import { sign } from "../../npm/client/token.js";
import { Cart } from "../../npm/dist/index.js";
import { TOKEN_SECRET } from "../launcher/site.js";

/** @import { CartLine } from "../../npm/dist/index.js" */

const KEY = "cart:ada";

/**
 * Ships Ada's orders as they arrive, until the returned client is closed.
 *
 * @param {string[]} sites
 * @param {(order: string, lines: CartLine[]) => void} ship queues a parcel, with no lines for a duplicate. A real shop
 *   stores it, and repeats `fulfil` after a crash: see "Orders" in docs/reference/library.md.
 */
export async function openWarehouse(sites, ship) {
  const user = "warehouse";
  const token = () => sign(TOKEN_SECRET, { user, write: [KEY] });
  const server = connect(sites, { user, token, storage: null });

  async function follow() {
    const cart = await server.open(KEY, Cart);

    function update() {
      if (cart.removed) {
        unsubscribe();
        void cart.discard().then(follow);
        return;
      }

      // `due` leaves out what another device has ordered too, even if that order was closed long ago.
      while (cart.orders.length > 0) {
        const [order] = cart.orders;
        ship(order.id, order.due);
        cart.fulfil(order);
      }
    }

    const unsubscribe = cart.subscribe(update);
    update();
  }

  await follow();
  return server;
}
