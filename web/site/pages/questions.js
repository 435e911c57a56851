// @ts-check
// Interview questions. Each opens by a click, with all its answers, and measures its figure then.

import page from "../../../crates/quipu-lessons/topics/questions.json" with { type: "json" };
import { h } from "../dom.js";
import { table } from "../table.js";
import { known, taskAddress } from "../tasks.js";
import { withTerms } from "../terms.js";
import { MEASUREMENTS } from "./answers.js";
import { taskFigure } from "./figure.js";
import { lessonLinks } from "./lesson.js";

/** A cluster that is made when it is first opened.
 * @param {string} name
 */
function watch(name) {
  const task = known(name);
  const details = h("details", {}, h("summary", {}, "Watch it in a cluster"));
  details.addEventListener("toggle", () => details.append(taskFigure(task, name)), { once: true });
  return details;
}

/** @param {typeof page.questions[number]} question */
function answer({ id, short, choices, more = [], tasks, lessons, recipe }) {
  const result = h("p", { class: "figure", "aria-live": "polite", "aria-busy": "true" }, "Measuring …");
  const words = (/** @type {string} */ text) => result.replaceChildren(text);
  MEASUREMENTS[id](words).catch((error) => words(`This could not be measured: ${error.message}`)).finally(() => result.removeAttribute("aria-busy"));
  return h("div", { class: "answer" }, withTerms(h("p", { class: "short" }, short)),
    table(page.columns, choices, "All answers"),
    result,
    more.map(([question, text]) => [h("h3", {}, question), h("p", {}, text)]),
    tasks.length > 0 && watch(tasks[0]),
    tasks.length > 0 && h("p", {}, "Write it yourself: ", tasks.map((name, index) => [index > 0 && ", ", h("a", { href: taskAddress(name) }, known(name).title)]), "."),
    // The course is one file that works offline, so the manual has no URL that it could link to.
    recipe !== undefined && h("p", {}, "Build it on Quipu's server: the manual has a tested program, in ", h("code", {}, `docs/server/counting.md#${recipe}`), "."),
    lessonLinks(lessons));
}

/** @param {string} [opened] the question that a link names */
export function questions(opened) {
  return h("div", { class: "questions" }, h("h1", {}, page.title),
    h("p", { class: "about" }, "Answer out loud before you open a question. Each answer weighs the common solutions, and ends with a measurement made in your browser."),
    page.questions.map((item) => {
      const details = h("details", { class: "question" }, h("summary", {}, h("h2", {}, item.question)));
      details.addEventListener("toggle", () => details.append(answer(item)), { once: true });
      details.open = item.id === opened;
      return details;
    }));
}
