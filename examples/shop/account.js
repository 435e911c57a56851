// Login and logout. A real application also starts and ends its session here.
import { guestCart, server } from "./data.js";

/** @param {string} name */
export function logIn(name) {
  localStorage.setItem("user", name);
  location.reload();
}

/**
 * Deletes the user's data from this device, and reloads the page. Returns false if the user stays.
 *
 * @param {() => boolean} mayLoseChanges asks the user, if the server still lacks changes
 */
export async function logOut(mayLoseChanges) {
  try {
    await server.erase();
  } catch (error) {
    if (/** @type {{ code?: string }} */ (error).code !== "UNSAVED") throw error;
    if (!mayLoseChanges()) return false;
    await server.erase({ force: true });
  }

  // What the guest has added belongs to this user by now.
  await guestCart.discard();
  localStorage.clear();
  location.reload();
  return true;
}
