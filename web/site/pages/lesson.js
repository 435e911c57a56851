// @ts-check
// A topic's text, and its lesson, which is measured while it is read.

import { h, inert } from "../dom.js";
import { getEngine } from "../engine.js";
import { find, findLesson, taskAddress, tasksOf } from "../tasks.js";
import { nextTopic, teaching, topicFigure } from "../topic.js";

/** Tests per measurement. The terminal takes more. */
const SEEDS = 30;

/** @param {string} name */
export function lessonPage(name) {
  const lesson = findLesson(name);
  if (!lesson) return null;
  const place = h("div", { class: "lesson", "aria-busy": "true" }, h("p", { class: "empty" }, "Measuring. This takes between a second and a minute …"));
  const fill = async () => {
    const engine = await getEngine();
    const { html, confirmed } = await engine.lesson(lesson.name, SEEDS);
    place.replaceChildren(...inert(html, "").childNodes);
    if (!confirmed) place.prepend(h("p", { class: "hint" }, `Some failures are too rare to show up in ${SEEDS} tests. The terminal version runs more.`));
    const isRepaired = (/** @type {Element} */ story) => story.closest("section")?.querySelector("h2")?.textContent === "The fix";
    for (const result of place.querySelectorAll(".so")) result.classList.toggle("good", isRepaired(result));
    // Figures, tables and commands scroll on a small screen. With the focus, they do so by keyboard, too.
    for (const wide of /** @type {NodeListOf<HTMLElement>} */ (place.querySelectorAll(".wide, pre"))) wide.tabIndex = 0;
    place.querySelectorAll(".wide:has(svg)").forEach(showDecisiveMessage);
    place.removeAttribute("aria-busy");
  };
  fill().catch((error) => {
    // The reader has left the page.
    if (error.name !== "AbortError") place.replaceChildren(h("p", { class: "problem" }, `This lesson cannot be shown: ${error.message}`));
  });
  const tasks = tasksOf(lesson.name);
  const task = find(lesson.name);
  const text = task ?? lesson.text;
  const staged = task ?? lesson.figure;
  const figure = staged && topicFigure(staged, lesson.figure?.buttons ?? task?.options.workload, lesson.name);
  return h("article", {},
    h("p", { class: "kicker" }, "In the terminal: ", h("code", {}, `quipu learn ${lesson.name}`)),
    h("h1", {}, lesson.title), h("p", { class: "about" }, sentence(lesson.summary)),
    h("button", { type: "button", class: "quiet", onclick: () => place.scrollIntoView() }, "Skip to the measurements"),
    text && teaching(text, figure),
    tasks.length > 0 && h("p", {}, "Write it yourself: ", list(tasks.map((task) => h("a", { href: taskAddress(task.name) }, task.title)))),
    h("p", { class: "about" }, "The example was one run. The following numbers come from many, measured in your browser."),
    place, nextTopic(lesson.name));
}

/** Scrolls a diagram that is wider than the screen to the message that goes wrong, or else to its middle.
 * @param {Element} frame
 */
function showDecisiveMessage(frame) {
  const middle = (/** @type {Element} */ element) => element.getBoundingClientRect().left + element.getBoundingClientRect().width / 2;
  frame.scrollLeft = middle(frame.querySelector(".message.decisive") ?? frame.querySelector("svg") ?? frame) - middle(frame);
}

/** @param {string} text */
const sentence = (text) => `${text[0].toUpperCase()}${text.slice(1)}.`;

/** @param {Node[]} items */
const list = (items) => [...items.flatMap((item, index) => (index > 0 ? [", ", item] : [item])), "."];

/** Links to lessons.
 * @param {string[]} names
 */
export function lessonLinks(names) {
  const links = names.map((name) => h("a", { href: `#/lesson/${name}` }, findLesson(name)?.title ?? find(name)?.title ?? name));
  return h("p", { class: "lessons" }, `${names.length === 1 ? "Lesson" : "Lessons"} with measurements: `, list(links));
}
