// The parts that both pages share: the status line, and the service worker.
import { installServiceWorker } from "./offline.js";

/** @import { Client, QuipuError } from "../../npm/client/types.js" */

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
 * Shows the status of the page's clients, and lets the page load offline.
 *
 * @param {Client[]} clients
 */
export function frame(...clients) {
  const show = () => {
    const [className, textContent] = statusOf(clients);
    Object.assign(find("#status"), { className, textContent });
  };
  for (const client of clients) client.subscribe(show);
  show();
  void installServiceWorker();
}

/**
 * Returns the class and the text of the status. A refusal comes first, because waiting does not cure it.
 *
 * @param {Client[]} clients
 */
function statusOf(clients) {
  const error = clients.find(({ error }) => error)?.error;
  if (error) return ["refused", `Refused: ${reasonOf(error)}`];

  const isSaved = clients.every(({ saved }) => saved);
  if (!clients.every(({ online }) => online)) return ["offline", isSaved ? "Offline" : "Offline, with unsaved changes"];

  const [sites, names] = ["sites", "names"].map((name) => document.body.dataset[name]?.split(",") ?? []);
  return ["online", isSaved ? `Saved at ${names[sites.indexOf(clients[0].site ?? "")]}` : "Saving…"];
}

/** @param {QuipuError} error */
function reasonOf({ code, key, status, message }) {
  if (code === "REMOVED") return `${key} was deleted on the server`;
  if (code === "WRONGTYPE") return `${key} holds other data on the server`;
  return code === "TOOLARGE" || status === 413 ? `${key} is too large for the server` : message;
}
