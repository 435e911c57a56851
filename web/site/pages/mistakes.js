// @ts-check
// Common mistakes: each with the cluster in which it shows, its repair, and a task to write it.

import { h, prose } from "../dom.js";
import { isSolved } from "../progress.js";
import { follow } from "../storage.js";
import { PARTS, ofPart, taskAddress } from "../tasks.js";
import { besideFigure, example, topicFigure } from "../topic.js";

export function mistakes() {
  const part = PARTS.find(({ id }) => id === "mistakes");
  return h("div", { class: "mistakes" }, h("h1", {}, part?.title), h("p", { class: "about" }, part?.about), ofPart("mistakes").map(mistake));
}

/** @param {import("../types.d.ts").Task} task */
function mistake(task) {
  const figure = topicFigure(task, task.options.workload, task.slug);
  const repair = h("details", {}, h("summary", {}, "The fix"), prose(task.why ?? task.task));
  repair.addEventListener("toggle", () => figure.show(repair.open && figure.has("solution") ? "solution" : "start"));
  const words = () => (isSolved(task.name) ? "Fixed. Open it again" : "Fix it yourself");
  const link = h("a", { class: "button", href: taskAddress(task.name) }, words());
  follow(link, () => link.replaceChildren(words()));
  return besideFigure([h("h2", {}, task.title), example(task.problem, figure, "start")], figure, [repair, link]);
}
