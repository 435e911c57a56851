// @ts-check
// Common mistakes: each with the cluster in which it shows, its repair, and a task to write it.

import { liveCluster } from "../cluster/index.js";
import { h, prose } from "../dom.js";
import { isSolved } from "../progress.js";
import { PARTS, actor, ofPart, program, taskAddress } from "../tasks.js";
import { withTerms } from "../terms.js";

export function mistakes() {
  const part = PARTS.find(({ id }) => id === "mistakes");
  return h("div", { class: "mistakes" }, h("h1", {}, part?.title), h("p", { class: "about" }, part?.about), ofPart("mistakes").map(mistake));
}

/** @param {import("../types.d.ts").Task} task */
function mistake(task) {
  const { element, player } = liveCluster([actor(task, "start", "Broken")], task.cluster, task.options.workload, task.name);
  const repair = h("details", {}, h("summary", {}, "The fix"), task.why ? prose(task.why) : prose(task.task));
  repair.addEventListener("toggle", () => {
    const which = repair.open && task.solution.javascript ? "solution" : "start";
    element.querySelector(".head h2")?.replaceChildren(which === "solution" ? "Fixed" : "Broken");
    player.change([{ program: program(task, which) }]);
  });
  return h("section", { class: "problem-and-cluster" },
    h("div", {}, h("h2", {}, task.title), withTerms(prose(task.problem)), repair,
      h("a", { class: "button", href: taskAddress(task.name) }, isSolved(task.name) ? "Fixed. Open it again" : "Fix it yourself")), element);
}
