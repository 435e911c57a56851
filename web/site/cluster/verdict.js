// @ts-check
// The sums that the counters of a figure may answer, from the requests that they have served.

/**
 * @typedef {import("../types.d.ts").Body} Body
 *
 * @typedef {object} Request
 * @property {number} at
 * @property {string} node
 * @property {Body} request
 * @property {{ at: number, body: Body }} [answer]
 * @property {number} index its index among the actions
 * @property {number} position its index among the requests
 */

/**
 * True if a request had been answered at a time, and not by an error.
 * @param {Request} request
 * @param {number} time
 */
export const isServed = ({ answer }, time) => answer !== undefined && answer.at <= time && answer.body.type !== "error";

/**
 * Returns the smallest and the largest sum that a read between two times may give.
 * @param {Request[]} requests
 * @param {number} began
 * @param {number} ended
 */
export function possibleSums(requests, began, ended) {
  const adds = requests.filter(({ request }) => "delta" in request);
  return [-1, 1].map((sign) => {
    const counted = adds.filter((add) => isServed(add, began) || (add.at < ended && add.request.delta * sign > 0));
    return counted.reduce((total, { request }) => total + request.delta, 0);
  });
}

/**
 * True if a counter has answered a read with a sum that no order of the adds explains.
 * @param {Request | null} read
 * @param {Request[]} requests
 * @param {number} time
 */
export function isImpossible(read, requests, time) {
  if (read?.request.type !== "read" || !read.answer || read.answer.at > time) return false;

  const { value } = read.answer.body;
  const [least, most] = possibleSums(requests, read.at, read.answer.at);
  return typeof value === "number" && (value < least || value > most);
}
