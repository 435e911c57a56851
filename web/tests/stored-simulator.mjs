// @ts-check
// The simulator of the committed page, with this process in place of a browser's worker. Needs no packages.

import { gunzipSync } from "node:zlib";

import { part } from "../stored.mjs";

/**
 * Starts the worker of a page. Returns a function that runs one of the `calls` of `engine/simulator.js`.
 * @param {string} page
 * @returns {Promise<import("../engine/grade.js").Call>}
 */
export async function startSimulator(page) {
  /** @type {(message: { result?: unknown, error?: string }) => void} */
  let answer = () => {};
  /** @type {any} */
  const self = { postMessage: (/** @type {object} */ message) => answer(message) };
  new Function("self", part(page, "worker"))(self);
  await self.onmessage({ data: { module: gunzipSync(Buffer.from(part(page, "module"), "base64")) } });

  return (call, ...args) => new Promise((resolve, reject) => {
    answer = ({ result, error }) => (error === undefined ? resolve(result) : reject(new Error(error)));
    self.onmessage({ data: { call, args } });
  });
}
