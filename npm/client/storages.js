// Finds the storages of a list of sites, for an application that has named none.
//
// A storage has the name of one site, and records the others with which it was used. So it is found as long as a list
// shares one site with an earlier list. Lists without a common site may belong to different clusters.

/** @import { Platform } from "./client.js" */
/** @import { Records } from "./device.js" */

/** The group of the further sites. A record's ID is the name that a storage of that site has. */
export const SITES = "sites";

const PREFIX = "quipu-";

/**
 * A storage that a client uses.
 *
 * @typedef {{ name: string, sites: Records }} Place
 */

/**
 * Returns the storages of these sites, with the records that the first one must have. The client works in the first one,
 * which may be new.
 *
 * @param {Platform} platform
 * @param {string[]} sites
 * @returns {Promise<Place[]>}
 */
export async function findStorages(platform, sites) {
  if (sites.length === 0) return [{ name: `${PREFIX}local`, sites: new Map() }];
  const names = [...sites].sort().map((site) => PREFIX + site.replace(/\W+/g, "-"));

  // The device reports a storage that fails.
  const existing = (await platform.list().catch(() => [])).filter((name) => name.startsWith(`${PREFIX}http`)).sort();
  const all = await Promise.all(existing.map(async (name) => ({ name, sites: await recordedSites(platform, name) })));

  // The client stays in the storage that has recorded its sites before.
  const recording = all.filter(({ sites }) => names.some((name) => sites.has(name)));
  const named = names.flatMap((name) => all.filter((place) => place.name === name));
  const [first = { name: names[0], sites: new Map() }, ...others] = new Set([...recording, ...named]);

  for (const name of names) if (name !== first.name) first.sites.set(name, true);
  return [first, ...others];
}

/**
 * @param {Platform} platform
 * @param {string} name
 * @returns {Promise<Records>}
 */
async function recordedSites(platform, name) {
  const storage = platform.open(platform.locate(name));
  try {
    return (await storage.read(SITES)).records;
  } catch {
    return new Map();
  } finally {
    await storage.close();
  }
}
