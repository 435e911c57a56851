// @ts-check
// Two approaches on the same requests, and a table of their properties, the lower rows measured.

import page from "../../../crates/quipu-lessons/topics/comparison.json" with { type: "json" };
import { liveCluster } from "../cluster/index.js";
import { h } from "../dom.js";
import { getEngine } from "../engine.js";
import { ALL, measured, whenSeen } from "../measure.js";
import { runResult } from "../results.js";
import { table } from "../table.js";
import { known, program } from "../tasks.js";

/** Approaches: a title, and the task whose start or solution shows it.
 * @type {Record<string, [string, string, "start" | "solution"]>}
 */
const APPROACHES = {
  shared: ["One shared number, merged by maximum", "one-per-node", "start"],
  counter: ["G-Counter", "one-per-node", "solution"],
  events: ["Each add sent once", "heavy-load", "start"],
  register: ["Shared register, last write wins", "shared-integer", "start"],
  store: ["One store: read, add, write", "compare-and-swap", "start"],
  swap: ["Shared register, compare-and-swap", "compare-and-swap", "solution"],
  pn: ["PN-Counter", "pn-counter", "solution"],
};

/** The built-in nodes that replace solutions in the table, if the course is served without them.
 * @type {Record<string, string>}
 */
const BUILT_IN = { counter: "gossip", pn: "gossip", swap: "cas" };

const OPTIONS = { workload: "g-counter", nodeCount: 3, rate: 100, timeLimit: 3, quietTime: 2 };
/** Two adds at the same moment, which a shared number loses, and a later one. */
const SCENE = {
  nodeCount: 2, latency: 60, until: 1600,
  actions: [[100, "n0"], [100, "n1"], [700, "n0"]].map(([at, node]) => ({ at, node, request: { type: "add", delta: 1 } })),
};

const isThere = (/** @type {string} */ name) => known(APPROACHES[name][1])[APPROACHES[name][2]].javascript !== undefined;
const nodeOf = (/** @type {string} */ name) => program(known(APPROACHES[name][1]), APPROACHES[name][2]);

export function comparison() {
  const choices = Object.keys(APPROACHES).filter(isThere);
  const chosen = isThere("counter") ? ["register", "counter"] : ["register", "shared"];
  const place = h("div", {});
  const show = () => {
    const pair = chosen.map((name) => ({ title: APPROACHES[name][0], program: nodeOf(name) }));
    place.replaceChildren(liveCluster(pair, SCENE, "g-counter").element, oneSeed(pair));
  };
  const choose = (/** @type {number} */ side, /** @type {string} */ title) => {
    const select = h("select", { onchange: () => { chosen[side] = select.value; show(); } },
      choices.map((name) => h("option", { value: name, selected: name === chosen[side] }, APPROACHES[name][0])));
    return h("label", {}, title, select);
  };
  show();
  return h("div", { class: "comparison" }, h("h1", {}, page.title),
    h("p", { class: "about" }, page.about),
    properties(),
    h("h2", {}, "Side by side"), h("p", {}, "Two approaches receive the same requests at the same times."),
    h("div", { class: "settings" }, choose(0, "Left"), choose(1, "Right")), place);
}

/** The table of all properties. */
function properties() {
  const subjects = page.approaches.map(({ title }) => {
    const name = Object.keys(APPROACHES).find((name) => APPROACHES[name][0] === title) ?? title;
    return { title, program: isThere(name) ? nodeOf(name) : { builtin: BUILT_IN[name] }, options: OPTIONS };
  });
  const { cells, start } = measured(subjects, ALL);
  const element = table(["", ...subjects.map(({ title }) => title)],
    [...page.properties, ["Measured just now in your browser"], ...ALL.map(({ title }, row) => [title, ...subjects.map((_, column) => cells[column][row])])], "Comparison of counters");
  whenSeen(element, start);
  return h("div", {}, element);
}

/** A button that tests both programs with the same seed, and shows the results side by side.
 * @param {{ title: string, program: import("../types.d.ts").Program }[]} pair
 */
function oneSeed(pair) {
  let seed = 0;
  const results = h("div", { class: "side-by-side", "aria-live": "polite" });
  const run = async () => {
    const engine = await getEngine();
    const found = [];
    for (const { program: node } of pair) found.push(await engine.test(node, { ...OPTIONS, seed }));
    results.replaceChildren(...found.map((result, side) => h("section", {}, h("h3", {}, pair[side].title), runResult(result))));
    seed += 1;
    button.textContent = "Test both with the next seed";
  };
  const button = h("button", { type: "button", class: "main", onclick: run }, "Test both with the same seed");
  return h("div", { class: "one-seed" }, button, results);
}
