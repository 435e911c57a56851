// Login and logout. A real application also starts and ends its session here.
import { connectAs, guestCart, server, user } from "./data.js";

const DAY_MS = 24 * 60 * 60 * 1000;

/** @param {string} name */
export function logIn(name) {
  localStorage.setItem("user", name);
  location.reload();
}

/**
 * Deletes the user's data from this device.
 *
 * @param {() => boolean} mayLoseChanges asks the user, if the server still lacks changes
 */
export async function logOut(mayLoseChanges) {
  try {
    await server.erase();
  } catch (error) {
    if (/** @type {{ code?: string }} */ (error).code !== "UNSAVED") throw error;
    if (!mayLoseChanges()) return;
    await server.erase({ force: true });
  }

  // What the guest has added belongs to this user by now.
  await guestCart.discard();
  localStorage.clear();
  location.reload();
}

// Likes from before the login may still wait in the guest's storage. After a failure, the next page load sends them.
if (user) {
  const guest = connectAs("guest");
  void guest.sync(DAY_MS).catch(console.warn).finally(() => guest.close());
}
