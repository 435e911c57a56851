// @ts-check
// The map of the course: each part is a cord, each task a knot.

import { liveCluster } from "../cluster/index.js";
import { h } from "../dom.js";
import { counted } from "../options.js";
import { exported, imported, isSolved } from "../progress.js";
import { PARTS, find, findLesson, first, hasSolutions, ofPart, taskAddress } from "../tasks.js";
import { challengeList } from "./challenge.js";

export function home() {
  const next = PARTS.flatMap(({ id }) => ofPart(id)).find(({ name }) => !isSolved(name));
  const challenges = challengeList();
  return h("div", { class: "home" },
    h("header", { class: "lead" },
      h("h1", {}, "Count on several machines without losing anything"),
      h("p", {}, "A hands-on course on CRDTs. Build a G-Counter, a PN-Counter, an OR-Set, an MV-Register and an RGA, show that they lose nothing, and learn to explain why in an interview. ",
        "Your code runs on this page, in a simulated cluster that cuts links, tries every order of messages, and points to the message that broke it."),
      h("p", { class: "needs" }, h("strong", {}, "Before you start: "), "you need functions, loops, maps and ", h("code", {}, "await"),
        " in JavaScript or Python, and nothing about distributed systems. Each topic explains its idea before it asks for code."),
      next && h("a", { class: "button main", href: taskAddress(next.name) }, next.name === "lost-update" ? "Start with the first task" : `Continue: ${next.title}`),
      h("button", { type: "button", class: "button", onclick: () => challenges.querySelector("a")?.focus() }, "Solve the Gossip Glomers challenges")),
    firstFigure(),
    h("section", { class: "map", "aria-label": "The course" }, PARTS.map(part)),
    challenges,
    keepProgress());
}

/** Two counters on the same requests: one loses an add. */
export function firstFigure() {
  const { scene, actors } = first();
  return h("figure", { class: "first" }, liveCluster(actors, scene, "g-counter", "first").element,
    h("figcaption", {}, "Two servers add 1 at the same moment. Each sends its state and keeps the larger number. With one shared number, an add is lost. ",
      hasSolutions && "A G-Counter loses nothing: each cord is one node's count, and the circle shows their sum. ",
      "Click a link to cut it, or a node to stop it. Drag the timeline to act in the past."));
}

/** @param {typeof PARTS[number]} part */
function part({ id, title, about, topics }) {
  const tasks = ofPart(id);
  const solved = tasks.filter(({ name }) => isSolved(name)).length;
  return h("section", { class: "pendant" },
    h("h2", {}, title), h("p", {}, about),
    h("p", { class: "solved-count" }, tasks.length > 0 ? `${solved} of ${tasks.length} solved` : "Reading, with measurements"),
    h("ol", {}, topics.map(({ name }) => knot(name))));
}

/** A task as a knot on its cord; a lesson without a task as a loop.
 * @param {string} name
 */
function knot(name) {
  const task = find(name);
  if (!task) return h("li", { class: "to-read" }, h("a", { href: `#/lesson/${name}` }, findLesson(name)?.title, h("span", { class: "unseen" }, " (to read)")));
  const solved = isSolved(name);
  return h("li", { class: solved ? "solved" : null }, h("a", { href: taskAddress(name) }, task.title, solved && h("span", { class: "unseen" }, " (solved)")));
}

/** Buttons that take the progress to another browser. */
function keepProgress() {
  const words = h("p", { class: "hint", role: "status" }, "Your code and your progress are stored in this browser.");
  const save = () => h("a", { href: URL.createObjectURL(new Blob([exported()], { type: "application/json" })), download: "quipu-course.json" }).click();
  const file = h("input", { type: "file", accept: ".json,application/json", class: "unseen", tabindex: "-1", "aria-label": "Progress file", onchange: async () => {
    const [chosen] = file.files ?? [];
    file.value = "";
    if (!chosen) return;
    try {
      const { solved, different, replace } = imported(await chosen.text());
      words.replaceChildren(`Imported ${counted(solved, "solved task")}.`);
      if (different.length === 0) return;
      const button = h("button", { type: "button", onclick: () => {
        replace();
        words.replaceChildren("The editor now has the code from the file.");
      } }, "Use the code from the file");
      words.append(` The file has different code for ${counted(different.length, "program")}; yours was kept. `, button);
    } catch (error) {
      words.replaceChildren(error instanceof Error ? error.message : String(error));
    }
  } });
  return h("section", { class: "keep", "aria-label": "Progress" }, words,
    h("div", { class: "choices" }, h("button", { type: "button", onclick: save }, "Export progress"), h("button", { type: "button", onclick: () => file.click() }, "Import progress"), file));
}
