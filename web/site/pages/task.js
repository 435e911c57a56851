// @ts-check
// A task: the problem with a live cluster, the editor with its tests, hints, and the solution.

import { liveCluster } from "../cluster/index.js";
import { h, prose } from "../dom.js";
import { codeBlock } from "../editor.js";
import { lawsArgued } from "../laws.js";
import { measurements } from "../measure.js";
import { newProject } from "../options.js";
import { isSolved, language } from "../progress.js";
import { reference } from "../reference.js";
import { PARTS, actor, find, next, ofPart, program, taskAddress } from "../tasks.js";
import { withTerms } from "../terms.js";
import { Workbench } from "../workbench.js";
import { lessonLinks } from "./lesson.js";

/** @typedef {import("../types.d.ts").Task} Task */

/**
 * @param {string} name
 * @param {import("../types.d.ts").Shared} shared
 */
export function taskPage(name, shared) {
  const task = find(name);
  if (!task) return null;
  const part = PARTS.find(({ id }) => id === task.part);
  const siblings = ofPart(task.part);
  const after = next(task);
  const bench = new Workbench(task, shared);
  return h("article", { class: "task" },
    h("header", {},
      h("p", { class: "kicker" }, `${part?.title} · task ${siblings.indexOf(task) + 1} of ${siblings.length}`, isSolved(task.name) && " · solved"),
      h("h1", {}, task.title),
      h("button", { type: "button", class: "skip", onclick: () => bench.editor.view.focus() }, "Skip to the editor")),
    h("div", { class: "problem-and-cluster" },
      h("div", {}, withTerms(prose(task.problem)), h("h2", {}, "Your task"), withTerms(prose(task.task)), h("p", { class: "hint" }, `The test: ${task.conditions}`)),
      scene(task, bench)),
    bench.element,
    h("p", { class: "hint own-editor" }, "To solve this task in Go or Rust, or in your own editor, run ",
      h("code", {}, newProject(task.slug, "go")), ". The languages are ", h("code", {}, "go"), ", ", h("code", {}, "rust"), ", ", h("code", {}, "python"), " and ", h("code", {}, "js"), "."),
    hints(task, bench),
    task.name === "three-laws" && lawsArgued(),
    task.lessons && lessonLinks(task.lessons),
    task.compare && measurements(task.compare, task.options),
    after && h("nav", { class: "next", "aria-label": "Next task" }, h("a", { href: taskAddress(after) }, `Next: ${find(after)?.title}`)));
}

/** The cluster of a task. It shows the broken node first, and the reader's code after each run of it.
 * @param {Task} task
 * @param {Workbench} bench
 */
function scene(task, bench) {
  /** @type {[string, string, () => import("../types.d.ts").Program][]} */
  const all = [
    ["start", "Broken", () => program(task, "start")],
    ["own", "My code", () => bench.program],
    ["solution", "Solution", () => program(task, "solution")],
  ];
  const choices = all.filter(([id]) => id !== "solution" || task.solution.javascript);
  const { program: preferred = "start", ...setup } = task.cluster;
  const first = task.solution.javascript ? preferred : "start";
  const buttons = choices.map(([id, title, chosen]) => h("button", { type: "button", "aria-pressed": String(id === first), onclick: () => show(id, chosen()) }, title));
  const show = (/** @type {string} */ chosen, /** @type {import("../types.d.ts").Program} */ node) => {
    buttons.forEach((button, index) => button.setAttribute("aria-pressed", String(choices[index][0] === chosen)));
    return player.change([{ program: node }]);
  };
  const title = h("div", { class: "choices", role: "group", "aria-label": "Program in the cluster" }, buttons);
  const { element, player } = liveCluster([actor(task, first, title)], setup, task.options.workload, task.slug);
  bench.onran = (node) => show("own", node);
  return element;
}

/** Hints open one by one, in the reader's language. The solution stands beside the reader's own code.
 * @param {Task} task
 * @param {Workbench} bench
 */
function hints(task, bench) {
  const solution = h("div", { class: "side-by-side" });
  const whole = h("details", { class: "solution", ontoggle: () => showSolution() }, h("summary", {}, "Solution"), prose(task.why ?? ""), solution);
  const showSolution = () => {
    if (!whole.open) return;
    const chosen = language();
    /** @type {[string, string][]} */
    const programs = [["Your code", bench.program.source], ["Solution", task.solution[chosen]]];
    solution.replaceChildren(...programs.map(([title, source]) => h("figure", {}, h("figcaption", {}, title), codeBlock(source, chosen, title))));
  };
  const [calls, places] = [h("div", {}), task.hints.map(() => h("div", {}))];
  bench.onlanguage = () => {
    places.forEach((place, index) => place.replaceChildren(prose(task.hints[index][language()])));
    calls.replaceChildren(reference(language()));
    showSolution();
  };
  bench.onlanguage();
  return h("section", { class: "hints", "aria-label": "Hints and solution" },
    h("h2", {}, task.why ? "Hints and solution" : "Hints"),
    places.map((place, index) => h("details", {}, h("summary", {}, `Hint ${index + 1}`), place)),
    h("details", {}, h("summary", {}, "What a node can do"), calls),
    task.why && whole);
}
