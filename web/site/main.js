// @ts-check
// The pages of the course, by the part of the address after `#`.

import "./style.css";
import { parse, unpack } from "./address.js";
import { unsavedWarning } from "./backup.js";
import { h, svg } from "./dom.js";
import { getEngine, stopEngine } from "./engine.js";
import { challengePage } from "./pages/challenge.js";
import { comparison } from "./pages/comparison.js";
import { figurePage } from "./pages/figure.js";
import { home } from "./pages/home.js";
import { lessonPage } from "./pages/lesson.js";
import { mistakes } from "./pages/mistakes.js";
import { questions } from "./pages/questions.js";
import { sandbox } from "./pages/sandbox.js";
import { taskPage } from "./pages/task.js";
import { terms } from "./pages/terms.js";
import { isSolved } from "./progress.js";
import { forbidNetwork } from "./shield.js";
import { follow } from "./storage.js";
import { PARTS, find, ofPart } from "./tasks.js";
import { closeTerm, forgetTerms } from "./terms.js";

/** @typedef {import("./types.d.ts").Shared} Shared */

forbidNetwork();

/** @type {Record<string, [string, (shared: Shared, name?: string) => HTMLElement]>} */
const PAGES = {
  "": ["Course", home], sandbox: ["Sandbox", sandbox], mistakes: ["Mistakes", mistakes],
  questions: ["Questions", (_, name) => questions(name)], comparison: ["Comparison", comparison], terms: ["Terms", terms],
};
/** Pages whose address ends with a name.
 * @type {Record<string, (name: string, shared: Shared) => HTMLElement | null>}
 */
const NAMED = { task: taskPage, lesson: lessonPage, figure: figurePage, challenge: challengePage };

const sign = h("span", { class: "sign" });
const main = h("main", { id: "main", tabindex: "-1" });
const links = Object.entries(PAGES).map(([path, [title]]) => h("a", { href: `#/${path}` }, title));
document.body.prepend(
  h("a", { class: "skip", href: "#main", onclick: (/** @type {Event} */ event) => { event.preventDefault(); main.focus(); } }, "Skip to content"),
  h("header", { class: "site" }, h("a", { class: "brand", href: "#/" }, sign, "Quipu"), h("nav", { "aria-label": "Pages" }, links)),
  main,
  unsavedWarning(),
  h("footer", {}, "Every figure on these pages comes from a run in your browser. In the terminal, ", h("code", {}, "quipu learn"), " covers the same topics."));

/** Draws the progress as a quipu: a cord for each part, and a knot for each solved task. */
function drawProgress() {
  const parts = PARTS.map(({ id }) => ofPart(id)).filter((tasks) => tasks.length > 0);
  const x = (/** @type {number} */ cord) => 4 + (cord * 26) / (parts.length - 1);
  const knots = parts.flatMap((tasks, cord) => tasks.map(({ name }, at) => {
    return svg("ellipse", { class: isSolved(name) ? "solved" : null, cx: x(cord), cy: 8 + at * 3.5, rx: isSolved(name) ? 2.5 : 1.3, ry: isSolved(name) ? 1.5 : 0.8 });
  }));
  sign.replaceChildren(svg("svg", { viewBox: "0 0 34 32", "aria-hidden": "true" }, svg("path", { d: `M0 3H34${parts.map((_, cord) => `M${x(cord)} 3V31`).join("")}` }), knots));
}

/** The content of a page. A name alone leads to the task or, without one, to the lesson or challenge.
 * @param {string[]} path
 * @param {Shared} shared
 */
function content([page, name], shared) {
  if (name && page in NAMED) return NAMED[page](name, shared);
  return PAGES[page]?.[1](shared, name) ?? taskPage(page, shared) ?? lessonPage(page) ?? challengePage(page);
}

let turn = 0;

async function show() {
  const own = ++turn;
  stopEngine();
  closeTerm();
  forgetTerms();
  const { path, run } = parse(location.hash);
  /** @type {Shared} */
  let shared = {};
  let problem = null;
  if (run) {
    try {
      shared = await unpack(run);
    } catch (error) {
      problem = h("p", { class: "problem", role: "alert" }, error instanceof Error ? error.message : String(error));
    }
    if (own !== turn) return;
  }
  // The address shows a task's slug, even if the link had its key.
  const slug = path[0] === "task" && find(path[1])?.slug;
  if (slug && slug !== path[1]) history.replaceState(null, "", `#/task/${slug}${run ? `?run=${run}` : ""}`);
  document.body.classList.toggle("alone", path[0] === "figure");
  main.replaceChildren(content(path, shared) ?? h("div", {}, h("h1", {}, "Page not found"), h("a", { href: "#/" }, "Back to the course")));
  if (problem) main.prepend(problem);
  for (const link of links) {
    const isHere = link.hash === `#/${path[0]}` || (!(path[0] in PAGES) && link.hash === "#/");
    if (isHere) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  document.title = `${main.querySelector("h1")?.textContent} – Quipu`;
  scrollTo(0, 0);
}

follow(sign, drawProgress);
drawProgress();
addEventListener("hashchange", async () => {
  await show();
  main.focus({ preventScroll: true });
});
show();
// The first figure needs it at once, and the first run soon.
getEngine().catch(() => {
  // The figures and the editor report the error.
});
