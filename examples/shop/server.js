// The settings of the shop for the launcher.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openWarehouse } from "./warehouse.js";

/** @type {import("../launcher/pages.js").Application} */
export const application = {
  directory: new URL(".", import.meta.url),
  // The server's limits apply to each user, so a real shop gives each guest a name of their own.
  grant: (user) => (user === "ada" ? { user, write: ["cart:ada", "likes:*"] } : { user: "guest", write: ["likes:*"] }),
  // Each site then saves carts and shows likes on its own, also while it cannot reach the other.
  settings: ["--merge", "cart:", "likes:"],
};

export const commands = ["GET likes:sencha", "QUIPU.STATE GET cart:ada"];

/** @param {string[]} sites */
export function startBackEnd(sites) {
  const directory = mkdtempSync(join(tmpdir(), "quipu-warehouse-"));
  process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
  return openWarehouse(sites, logParcel, directory);
}

/** @type {Parameters<typeof openWarehouse>[1]} */
function logParcel(order, lines) {
  const goods = lines.map(({ product, quantity }) => `${quantity} ${product}`).join(", ");
  console.log(`Order ${order}: ${goods ? `shipped ${goods}` : "a duplicate, so nothing was shipped"}`);
}
