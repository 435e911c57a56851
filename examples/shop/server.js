// The settings of the shop for the launcher.
import { openWarehouse } from "./warehouse.js";

/** @type {import("../launcher/pages.js").Application} */
export const application = {
  directory: new URL(".", import.meta.url),
  // The server's limits apply to each user, so a real shop gives each guest a name of their own.
  grant: (user) => (user === "ada" ? { user, write: ["cart:ada", "likes:*"] } : { user: "guest", write: ["likes:*"] }),
};

export const commands = ["GET likes:sencha", "QUIPU.STATE GET cart:ada"];

/** @param {string[]} sites */
export const startBackEnd = (sites) =>
  openWarehouse(sites, (order, lines) => {
    const goods = lines.map(({ product, quantity }) => `${quantity} ${product}`).join(", ");
    console.log(`Order ${order}: ${goods ? `shipped ${goods}` : "a duplicate, so nothing was shipped"}`);
  });
