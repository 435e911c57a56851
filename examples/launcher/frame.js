// The parts that both pages share: the status line, and the service worker.
import { installServiceWorker } from "./offline.js";

/** @import { Client } from "../../npm/client/types.js" */

/**
 * Returns the element with this selector.
 *
 * @template {Element} [T=HTMLElement]
 * @param {string} selector
 * @param {ParentNode} [parent]
 * @returns {T}
 */
export function find(selector, parent = document) {
  const element = parent.querySelector(selector);
  if (!element) throw new Error(`the page has no ${selector}`);
  return /** @type {T} */ (element);
}

/**
 * Shows the status of the connection, and lets the page load offline.
 *
 * @param {Client} server
 */
export function frame(server) {
  const [sites, names] = ["sites", "names"].map((name) => document.body.dataset[name]?.split(",") ?? []);
  const status = find("#status");
  const show = () => {
    const site = names[sites.indexOf(server.site ?? "")];
    const online = server.saved ? `Saved at ${site}` : "Saving…";
    status.textContent = server.online ? online : server.saved ? "Offline" : "Offline, with unsaved changes";
    status.className = server.online ? "online" : "offline";
  };
  server.subscribe(show);
  show();
  void installServiceWorker();
}
