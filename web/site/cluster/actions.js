// The buttons below a node: the requests that a reader can send to it.

import { h } from "../dom.js";
import { latest } from "./trace.js";

const WORDS = ["green", "gold", "grey", "pink", "white"];
const LETTERS = "abcdefghijklmnopqrstuvwxyz";
const CITIES = ["Rome", "Kyoto", "Accra"];
const ORDERS = ["bread", "rice", "salt", "jam"];

/** The sets of buttons. Each button has a name, and a function that returns its request for a player and a node. */
export const REQUESTS = {
  "g-counter": [["+1", () => ({ type: "add", delta: 1 })], ["Read", () => ({ type: "read" })]],
  "pn-counter": [["+1", () => ({ type: "add", delta: 1 })], ["−1", () => ({ type: "add", delta: -1 })]],
  "or-set": [["+ tea", () => ({ type: "add", element: "tea" })], ["− tea", () => ({ type: "remove", element: "tea" })]],
  "mv-register": [["Write", (player) => ({ type: "write", value: WORDS[player.setup.actions.length % WORDS.length] })]],
  text: [["Type", (player, node) => ({ type: "insert", position: Array.from(shown(player, node)).length, text: LETTERS[player.setup.actions.length % LETTERS.length] })],
    ["Delete", () => ({ type: "delete", position: 0, length: 1 })]],
  cart: [["+ milk", () => ({ type: "add_item", product: "milk", quantity: 1 })], ["− milk", () => ({ type: "remove_item", product: "milk" })]],
  cents: [...[10, 29].map((delta) => [`+${delta}`, () => ({ type: "add", delta })]), ["Read", () => ({ type: "read" })]],
  // The figures of topics without a task.
  session: [["+1", () => ({ type: "add", delta: 1 })], ["Read", (player) => ({ type: "read", token: token(player) })]],
  viewers: ["Ana", "Eva"].map((element) => [`+ ${element}`, () => ({ type: "add", element })]),
  views: [["Late view", lateView], ["Report again", (player, node) => latest(player.traces[0].requests[node], player.time)?.request ?? lateView(player)]],
  register: [["Move", (player) => ({ type: "write", value: CITIES[player.setup.actions.length % CITIES.length] })], ["Read", () => ({ type: "read" })]],
  transactions: [
    ...[["Ana", "Ben"], ["Ben", "Ana"]].map(([one, other]) => [`${one} off`, () => ({ type: "txn", txn: [["r", other, null], ["w", one, "off"]] })]),
    ["Read both", () => ({ type: "txn", txn: [["r", "Ana", null], ["r", "Ben", null]] })],
  ],
  log: [["Append", (player) => ({ type: "send", key: "orders", msg: ORDERS[player.setup.actions.length % ORDERS.length] })]],
};

/** The report of a new view that happened at the very beginning. */
function lateView({ setup }) {
  return { type: "add", element: `view ${setup.actions.length + 1}`, happened: 0 };
}

/** The causal token of a client that has made all adds so far. */
function token({ setup, time }) {
  const counts = {};
  for (const { at, node, request } of setup.actions) {
    if (at <= time && request?.delta) counts[node] = (counts[node] ?? 0) + request.delta;
  }
  return counts;
}

/** Returns the buttons for a node. */
export function buttons(player, node, workload) {
  const requests = (REQUESTS[workload] ?? []).map(([name, request]) => {
    return h("button", { type: "button", "aria-label": `${name} at ${node}`, onclick: () => player.act({ node, request: request(player, node) }) }, name);
  });
  const move = (kind, name, title) => {
    return h("button", { type: "button", class: kind, hidden: true, "aria-label": `${name} at ${node}`, title, onclick: () => player.move({ kind, node }) }, name);
  };
  return h("div", { class: "requests" }, requests,
    move("timer", "Timer", "Fires the node's next timer"), move("restart", "Restart", "Restarts the node with an empty memory"));
}

function shown(player, node) {
  return latest(player.traces[0].readings[node], player.time)?.body.text ?? "";
}
