import { Repo } from "@automerge/automerge-repo";
import { WebSocketClientAdapter } from "@automerge/automerge-repo-network-websocket";
import { IndexedDBStorageAdapter } from "@automerge/automerge-repo-storage-indexeddb";

/**
 * Opens the document in the page's address, or creates one.
 *
 * @param {string} url
 * @param {object} initial
 * @param {() => void} show
 */
export async function open(url, initial, show) {
  const repo = new Repo({
    storage: new IndexedDBStorageAdapter(),
    network: [new WebSocketClientAdapter(url)],
  });
  const handle = location.hash ? await repo.find(location.hash.slice(1)) : repo.create(initial);
  location.hash = handle.url;
  return handle.on("change", show);
}
