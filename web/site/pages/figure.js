// @ts-check
// One live figure alone, to embed it in a lecture or an article.

import { liveCluster } from "../cluster/index.js";
import { copyText, h } from "../dom.js";
import { actor, find, findLesson, topicLink } from "../tasks.js";
import { firstFigure } from "./home.js";
import { sandboxFigure } from "./sandbox.js";

/**
 * @param {string} name a topic, `first` or `sandbox`
 * @param {import("../types.d.ts").Shared} shared the settings of a sandbox
 */
export function figurePage(name, shared) {
  const staged = find(name) ?? findLesson(name)?.figure;
  const { title, href } = topicLink(name);
  const figure = name === "first" ? firstFigure() : name === "sandbox" ? sandboxFigure(shared) : staged && taskFigure(staged);
  if (!figure) return null;
  const home = name === "first" ? "#/" : name === "sandbox" ? "#/sandbox" : href;
  const isEmbedded = window.top !== window;
  return h("div", { class: "figure-page" },
    h("h1", { class: "unseen" }, title ?? "Quipu"), figure,
    h("p", { class: "source" }, h("a", { href: home, target: isEmbedded ? "_blank" : null }, title ? `Quipu: ${title}` : "Quipu")),
    !isEmbedded && embedding());
}

/**
 * Both versions of a task's node on the same requests.
 * @param {import("../types.d.ts").Task | import("../types.d.ts").Figure} task
 * @param {string} [page] the name of the figure's own page, to link to it
 */
export function taskFigure(task, page) {
  const { program: _, ...setup } = task.cluster;
  const programs = [actor(task, "start", "Broken")];
  if (task.solution.javascript) programs.push(actor(task, "solution", "Fixed"));
  return liveCluster(programs, setup, "options" in task ? (task.buttons ?? task.options.workload) : task.buttons, page, "slug" in task ? task.slug : page).element;
}

/** The HTML that shows this page in another one. Other pages cannot show a file. */
function embedding() {
  const title = h("h2", {}, "Embed this figure");
  if (location.protocol === "file:") {
    return h("section", { class: "embedding" }, title, h("p", {}, "First put the course on a web server: ", h("code", {}, "quipu learn --html DIR"),
      " writes it as one file. This page then shows the HTML to copy."));
  }
  const text = `<iframe src="${location.href.replaceAll("&", "&amp;")}" title="A simulated cluster" width="100%" height="720" style="border: 0"></iframe>`;
  const button = h("button", { type: "button", onclick: () => copyText(button, text) }, "Copy");
  return h("section", { class: "embedding" }, title,
    h("div", { class: "copied" }, h("input", { readonly: true, value: text, "aria-label": "HTML to embed the figure" }), button));
}
