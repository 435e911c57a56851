// The page of `storage.test.js`.
import { GSet } from "quipu-crdt";
import { connect } from "quipu-crdt/client";

export { IndexedDbStorage } from "../../client/indexed-db.js";
export * from "./model/faults.js";

/**
 * Opens a tab with a state and a counter. It stays offline, because its token never arrives.
 *
 * @param {string | undefined} storage
 * @param {string[]} sites
 */
export async function visit(storage, sites = [location.origin]) {
  const codes = [];
  const onError = ({ code }) => code === "TOKEN" || codes.push(code);
  const client = connect(sites, { storage, user: "ada", token: () => new Promise(() => {}), onError });
  return { client, codes, list: await client.open("list", GSet), likes: await client.counter("likes") };
}

/**
 * Returns the values that a new tab finds.
 *
 * @param {string} storage
 */
export async function stored(storage) {
  const { client, list, likes } = await visit(storage);
  await client.close();
  return [list.value, likes.value];
}
