// @ts-check
// The controls with which the reader is the network: the goal, the waiting messages, and the verdict at the end.

import { h } from "../dom.js";
import { badge } from "./requests.js";
import { contentWords, dyeOf } from "./words.js";

/**
 * @typedef {import("../types.d.ts").Waiting} Waiting
 * @typedef {import("./player.js").Player} Player
 */

/** The number of waiting messages that are listed. */
const LISTED = 50;

/**
 * Returns the button that makes the reader the network, and gives that role back.
 * @param {Player} player
 */
export function handSwitch(player) {
  const button = h("button", { type: "button", class: "be-network", "aria-pressed": "false", onclick: () => player.playByHand(player.moves ? null : []) }, "Be the network");
  player.on(() => button.setAttribute("aria-pressed", String(player.isByHand)));
  return button;
}

/**
 * Returns the line that states the goal. It is hidden while the simulator is the network.
 * @param {Player} player
 */
export function handGoal(player) {
  const line = h("p", { class: "goal", hidden: true }, h("b", {}, "Your goal: "), player.scene.game.goal);
  player.on(() => { line.hidden = !player.isByHand; });
  return line;
}

/**
 * Returns the list of waiting messages with its buttons. It is hidden while the simulator is the network.
 * @param {Player} player
 */
export function handControls(player) {
  const list = h("div", { class: "waiting", role: "group", "aria-label": "Waiting messages", tabindex: "-1" });
  const verdict = h("p", { class: "outcome", role: "status" });
  const button = (/** @type {string} */ words, /** @type {() => void} */ onclick) => h("button", { type: "button", onclick }, words);
  const element = h("div", { class: "hand", hidden: true }, list, verdict,
    h("div", { class: "controls" },
      button("Deliver all and check", () => player.move({ kind: "settle" })),
      button("Undo", () => player.playByHand(player.moves?.slice(0, -1))),
      button("Clear", () => player.playByHand([]))));

  player.on((/** @type {string} */ what) => {
    if (what !== "trace") return;
    element.hidden = !player.isByHand;
    if (!player.isByHand) return;

    const [trace] = player.traces;
    keepingFocus(list, () => list.replaceChildren(...drawWaiting(player, trace)));
    const found = trace.verdict;
    verdict.replaceChildren(...(found ? [h("b", { class: found.isBroken ? "bad" : "good" }, found.isBroken ? "You broke it." : "Not broken."), ` ${found.text}`] : []));
  });
  return element;
}

/**
 * @param {Player} player
 * @param {{ waiting: Waiting[], timers: string[], verdict: unknown }} trace
 */
function drawWaiting(player, { waiting, timers, verdict }) {
  const hint = (/** @type {string} */ text) => h("p", { class: "hint" }, text);
  if (verdict && waiting.length === 0) return [];
  if (waiting.length === 0) return [hint(`No message is waiting. Send a request to a node${timers.length > 0 ? ", or fire its timer to let it send" : ""}.`)];

  const list = h("ul", {}, waiting.slice(0, LISTED).map((message) => drawMessage(player, message)));
  return waiting.length > LISTED ? [list, hint(`${waiting.length - LISTED} more wait behind these.`)] : [list];
}

/**
 * @param {Player} player
 * @param {Waiting} message
 */
function drawMessage(player, message) {
  const { id, number, from, to, kind, canBeStale, request } = message;
  const letter = player.traces[0].letters.get(request);
  /** @type {(move: "deliver" | "repeat" | "drop" | "stale", words: string, title?: string) => HTMLElement} */
  const button = (move, words, title) => {
    return h("button", { type: "button", title, "aria-label": `${words}: message ${number}, from ${from} to ${to}`, onclick: () => player.move({ kind: move, id }) }, words);
  };
  return h("li", { style: dyeOf(`${from} ${to}`) },
    h("span", { class: "badge" }, number),
    h("span", { class: "content" }, h("b", {}, `${from} → ${to}`), " ", letter && [badge(letter), " "], contentWords(message)),
    h("span", { class: "requests" },
      button("deliver", "Deliver"),
      kind === "peer" && button("repeat", "Repeat", "Delivers a copy, and keeps the message for later"),
      canBeStale && button("stale", "Stale", `Delivers it, and the store carries it out on the state that ${from} saw last`),
      button("drop", "Drop")));
}

/**
 * Redraws a list. If one of its buttons had the focus, the same button gets it back, or else the first one.
 * @param {HTMLElement} list
 * @param {() => void} draw
 */
function keepingFocus(list, draw) {
  const label = list.contains(document.activeElement) && document.activeElement?.getAttribute("aria-label");
  draw();
  if (!label) return;

  const buttons = [...list.querySelectorAll("button")];
  (buttons.find((button) => button.getAttribute("aria-label") === label) ?? buttons[0] ?? list).focus({ preventScroll: true });
}
