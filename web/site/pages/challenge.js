// @ts-check
// The challenges of Gossip Glomers. They are read here, and solved in the learner's own editor.

import { h, prose } from "../dom.js";
import { newProject } from "../options.js";
import { challenges } from "../tasks.js";

/** The list of challenges, for the first page. */
export function challengeList() {
  return h("section", { class: "challenges" },
    h("h2", {}, "The Gossip Glomers challenges"),
    h("p", {}, "Fly.io's challenges put these ideas to work, from an echo server to transactions. You solve them in your own editor, in Go, Rust, Python or JavaScript. ",
      "The first part of the course prepares you for challenge 4, the counter."),
    h("ul", {}, challenges.map(({ name, title }) => h("li", {}, h("a", { href: `#/challenge/${name}` }, `${name}. ${title}`)))));
}

/** @param {string} name */
export function challengePage(name) {
  const index = challenges.findIndex((challenge) => challenge.name === name);
  if (index < 0) return null;

  const [{ title, text, messages }, after] = challenges.slice(index);
  const commands = `${newProject(name, "go")}\nquipu check challenge-${name}-go --watch`;
  return h("article", { class: "challenge" },
    h("p", { class: "kicker" }, `Gossip Glomers · challenge ${name}`), h("h1", {}, title), prose(text),
    h("h2", {}, "Solve it"),
    h("div", { class: "prose" },
      h("p", {}, "These commands write a project, and check it after each save. The other languages are ",
        h("code", {}, "rust"), ", ", h("code", {}, "python"), " and ", h("code", {}, "js"), ". The project's README has the command for the original Maelstrom."),
      h("pre", { tabindex: "0" }, h("code", {}, commands))),
    h("h2", {}, "Messages"), prose(messages),
    after && h("nav", { class: "next", "aria-label": "Next challenge" }, h("a", { href: `#/challenge/${after.name}` }, `Next: ${after.title}`)));
}
