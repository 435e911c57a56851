// @ts-check
// A topic's text, and its lesson, which is measured while it is read.

import { h, inert } from "../dom.js";
import { getEngine } from "../engine.js";
import { find, findLesson, taskAddress, tasksOf } from "../tasks.js";
import { nextTopic, teaching, topicFigure } from "../topic.js";

/** Tests per measurement. */
const SEEDS = 60;

/** @param {string} name */
export function lessonPage(name) {
  const lesson = findLesson(name);
  if (!lesson) return null;
  const place = h("div", { class: "lesson", "aria-busy": "true" }, h("p", { class: "empty" }, "Measuring. This takes a few seconds …"));
  const fill = async () => {
    const engine = await getEngine();
    const { html, confirmed } = await engine.lesson(lesson.name, SEEDS);
    place.replaceChildren(...inert(html, "").childNodes);
    if (!confirmed) place.prepend(h("p", { class: "hint" }, `Some failures are too rare to show up in ${SEEDS} tests. In the terminal, --seeds runs more.`));
    // Commands scroll on a small screen. With the focus, they do so by keyboard, too.
    for (const command of place.querySelectorAll("pre")) command.tabIndex = 0;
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
