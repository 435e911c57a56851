// @ts-check
// The map of the course: each part is a cord, each task a knot.

import { backupSection } from "../backup.js";
import { liveCluster } from "../cluster/index.js";
import { h } from "../dom.js";
import { isSolved } from "../progress.js";
import { follow } from "../storage.js";
import { PARTS, find, findLesson, first, hasSolutions, ofPart, taskAddress } from "../tasks.js";
import { challengeList } from "./challenge.js";

export function home() {
  const [start, map] = [h("a", { class: "button main" }), h("section", { class: "map", "aria-label": "The course" })];
  const tasks = PARTS.flatMap(({ id }) => ofPart(id));
  let shownCount = -1;
  const showProgress = () => {
    const open = tasks.filter(({ name }) => !isSolved(name));
    // Marks only grow, so their number tells whether there are new ones.
    if (open.length === shownCount) return;
    shownCount = open.length;
    map.replaceChildren(...PARTS.map(part));
    const [next] = open;
    start.hidden = !next;
    if (next) Object.assign(start, { href: taskAddress(next.name), textContent: next === tasks[0] ? "Start with the first task" : `Continue: ${next.title}` });
  };
  showProgress();
  follow(map, showProgress);

  const challenges = challengeList();
  return h("div", { class: "home" },
    h("header", { class: "lead" },
      h("h1", {}, "Count on several machines without losing anything"),
      h("p", {}, "A hands-on course on CRDTs. Build a G-Counter, a PN-Counter, an OR-Set, an MV-Register and an RGA, show that they lose nothing, and learn to explain why in an interview. ",
        "Your code runs on this page, in a simulated cluster that cuts links, tries every order of messages, and points to the message that broke it."),
      h("p", { class: "needs" }, h("strong", {}, "Before you start: "), "you need functions, loops, maps and ", h("code", {}, "await"),
        " in JavaScript or Python, and nothing about distributed systems. Each topic explains its idea before it asks for code."),
      start,
      h("button", { type: "button", class: "button", onclick: () => challenges.querySelector("a")?.focus() }, "Solve the Gossip Glomers challenges")),
    firstFigure(),
    map,
    challenges,
    backupSection());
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
