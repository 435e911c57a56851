// @ts-check
// The teaching of a topic, beside its live figure. Each step of a worked example shows its moment in the figure.

import { liveCluster } from "./cluster/index.js";
import { h, prose } from "./dom.js";
import { historyExplorer } from "./history/index.js";
import { latticeExplorer } from "./lattice.js";
import { textExplorer } from "./rga/index.js";
import { actor, next, program } from "./tasks.js";
import { withTerms } from "./terms.js";

/**
 * @typedef {import("./types.d.ts").Program} Program
 * @typedef {ReturnType<typeof topicFigure>} Figure
 */

/**
 * The figures that follow the section "The idea" of a topic, with the words of the button that leads there. The editors run the
 * solution, so a course without solutions lacks them.
 * @type {Record<string, { invitation: string, create: (staged: import("./types.d.ts").Staged) => HTMLElement | null }>}
 */
const EXPLORERS = {
  "stale-reads": { invitation: "Choose the store's answers yourself", create: historyExplorer },
  laws: { invitation: "Merge in any order yourself", create: latticeExplorer },
  text: { invitation: "Type into two editors yourself", create: ({ solution }) => (solution.javascript ? textExplorer(solution.javascript) : null) },
};

/**
 * Creates a live cluster with a button for each version of its node: `start`, `own` and `solution`.
 * @param {import("./types.d.ts").Staged} staged
 * @param {string} workload
 * @param {string} name the topic
 * @param {() => Program} [own] returns the reader's code
 */
export function topicFigure(staged, workload, name, own) {
  /** @type {Map<string, { label: string, node: () => Program }>} */
  const versions = new Map([["start", { label: "Broken", node: () => program(staged, "start") }]]);
  if (own) versions.set("own", { label: "My code", node: own });
  if (staged.solution.javascript) versions.set("solution", { label: own ? "Solution" : "Fixed", node: () => program(staged, "solution") });

  const buttons = [...versions].map(([value, { label }]) => h("button", { type: "button", value, onclick: () => show(value) }, label));
  const press = (/** @type {string} */ version) => buttons.forEach((button) => button.setAttribute("aria-pressed", String(button.value === version)));
  const { program: preferred = "start", ...setup } = staged.cluster;
  const first = versions.has(preferred) ? preferred : "start";
  press(first);

  const choices = h("div", { class: "choices", role: "group", "aria-label": "Program in the cluster" }, buttons);
  const { element, player } = liveCluster([actor(staged, first, choices)], setup, staged.buttons ?? workload, name);
  const explorer = EXPLORERS[name]?.create(staged);

  /**
   * Plays a version or, given a time, stands at that moment of the scene. `facts` can name the event to show.
   * @param {string} version
   * @param {{ at?: number, facts?: string[], node?: Program }} [options]
   */
  function show(version, { at, facts, node = versions.get(version)?.node() } = {}) {
    press(version);
    return at === undefined ? player.change([{ program: node }]) : player.visit([{ program: node }], at, facts);
  }
  return { element, name, explorer, show, has: (/** @type {string} */ version) => versions.has(version) };
}

/**
 * Creates prose whose steps control a figure. They are disabled if the course is served without that version.
 * @param {string} html
 * @param {Figure | undefined} figure
 * @param {"start" | "solution"} version
 */
export function example(html, figure, version) {
  const element = withTerms(prose(html));
  for (const button of /** @type {NodeListOf<HTMLButtonElement>} */ (element.querySelectorAll("[data-at]"))) {
    button.disabled = !figure?.has(version);
    button.addEventListener("click", () => {
      document.querySelector(".example [aria-current]")?.removeAttribute("aria-current");
      button.setAttribute("aria-current", "step");
      const facts = [...button.parentElement?.querySelectorAll(".facts > span") ?? []].map((fact) => fact.textContent ?? "");
      figure?.show(version, { at: Number(button.dataset.at), facts });
      if (figure) bringNear(figure.element, button);
    });
  }
  return element;
}

/**
 * On a screen with one column, moves the figure below a step. It returns when there is room for two columns.
 * @param {HTMLElement} figure
 * @param {HTMLElement} button
 */
function bringNear(figure, button) {
  const wide = matchMedia("(min-width: 1000px)");
  if (wide.matches) return;

  const home = figure.closest(".topic")?.querySelector(".beside");
  wide.addEventListener("change", () => home?.append(figure), { once: true });
  button.parentElement?.append(figure);
  button.scrollIntoView();
}

/**
 * Lays out a figure beside its text. With one column, it stands between the problem and the rest.
 * @param {import("./types.d.ts").Child} problem
 * @param {Figure | undefined} figure
 * @param {import("./types.d.ts").Child} rest
 */
export function besideFigure(problem, figure, rest) {
  return h("div", { class: "topic" }, h("div", {}, problem), h("div", { class: "beside" }, figure?.element), h("div", {}, rest));
}

/**
 * Creates a topic's text and figure. The problem's steps show the broken node, and later steps the fixed one.
 * @param {import("./types.d.ts").Teaching} text
 * @param {Figure | undefined} figure
 */
export function teaching({ needs, problem, explanation }, figure) {
  const opening = [h("div", { class: "needs" }, prose(needs)), h("h2", {}, "The problem"), example(problem, figure, "start")];
  if (figure) opening[2].querySelector(".example")?.before(h("p", { class: "hint" }, "Press a time to see that moment in the figure."));
  if (figure?.explorer) figure.element.append(invitation(figure.explorer, EXPLORERS[figure.name].invitation));
  const sections = explanation.map(({ heading, body }) => [h("h2", {}, heading), example(body, figure, "solution"), heading === "The idea" && figure?.explorer]);
  return besideFigure(opening, figure, sections);
}

/**
 * Creates a button that leads to a topic's second figure.
 * @param {HTMLElement} explorer
 * @param {string} words
 */
function invitation(explorer, words) {
  const onclick = () => {
    explorer.scrollIntoView();
    /** @type {HTMLElement | null} */ (explorer.querySelector("textarea, .sender button"))?.focus({ preventScroll: true });
  };
  return h("button", { type: "button", class: "invitation", onclick }, words);
}

/** Links to the topic after this one. */
export function nextTopic(/** @type {string} */ name) {
  const { title, href } = next(name);
  return h("nav", { class: "next", "aria-label": "Next topic" }, h("a", { href }, `Next: ${title}`));
}
