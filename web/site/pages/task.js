// @ts-check
// A task: its topic's text with a live cluster, the editor with its tests, hints, and the solution.

import { h, prose } from "../dom.js";
import { codeBlock } from "../editor.js";
import { lawsArgued } from "../laws.js";
import { measurements } from "../measure.js";
import { newProject } from "../options.js";
import { isSolved } from "../progress.js";
import { reference } from "../reference.js";
import { follow } from "../storage.js";
import { PARTS, find, ofPart } from "../tasks.js";
import { nextTopic, teaching, topicFigure } from "../topic.js";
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
  const bench = new Workbench(task, shared);
  const figure = topicFigure(task, task.options.workload, task.slug, () => bench.program);
  bench.onran = (node) => figure.show("own", { node });
  // A shared link is about its code, which stands below the text.
  if (shared.source) requestAnimationFrame(() => bench.element.scrollIntoView());
  const mark = h("span", { hidden: !isSolved(task.name) }, " · solved");
  follow(mark, () => { mark.hidden = !isSolved(task.name); });
  return h("article", { class: "task" },
    h("header", {},
      h("p", { class: "kicker" }, `${part?.title} · task ${siblings.indexOf(task) + 1} of ${siblings.length}`, mark),
      h("h1", {}, task.title),
      h("button", { type: "button", class: "quiet", onclick: () => toEditor(bench) }, "Skip to the editor")),
    teaching(task, figure),
    bench.element,
    h("p", { class: "hint own-editor" }, "To solve this task in Go or Rust, or in your own editor, run ",
      h("code", {}, newProject(task.slug, "go")), ". The languages are ", h("code", {}, "go"), ", ", h("code", {}, "rust"), ", ", h("code", {}, "python"), " and ", h("code", {}, "js"), "."),
    hints(task, bench),
    task.name === "three-laws" && lawsArgued(),
    task.lessons && lessonLinks(task.lessons),
    task.compare && measurements(task.compare, task.options),
    nextTopic(task.slug));
}

/** @param {Workbench} bench */
function toEditor(bench) {
  bench.element.scrollIntoView();
  bench.draft.editor.view.focus();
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
    const chosen = bench.draft.language;
    /** @type {[string, string][]} */
    const programs = [["Your code", bench.program.source], ["Solution", task.solution[chosen]]];
    solution.replaceChildren(...programs.map(([title, source]) => h("figure", {}, h("figcaption", {}, title), codeBlock(source, chosen, title))));
  };
  const [calls, places] = [h("div", {}), task.hints.map(() => h("div", {}))];
  bench.onlanguage = () => {
    places.forEach((place, index) => place.replaceChildren(prose(task.hints[index][bench.draft.language])));
    calls.replaceChildren(reference(bench.draft.language));
    showSolution();
  };
  bench.onlanguage();
  return h("section", { class: "hints", "aria-label": "Hints and solution" },
    h("h2", {}, task.why ? "Hints and solution" : "Hints"),
    places.map((place, index) => h("details", {}, h("summary", {}, `Hint ${index + 1}`), place)),
    h("details", {}, h("summary", {}, "All calls of a node"), calls),
    task.why && whole);
}
