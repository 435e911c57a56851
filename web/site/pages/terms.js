// @ts-check
// All terms of the course.

import { h } from "../dom.js";
import { topicLink } from "../tasks.js";
import { TERMS } from "../terms.js";

export function terms() {
  return h("div", { class: "terms" }, h("h1", {}, "Terms"),
    h("p", { class: "about" }, "Each term links to the page that introduces it."),
    h("dl", {}, TERMS.map(({ term, meaning, first }) => {
      const { title, href } = topicLink(first);
      return h("div", {}, h("dt", {}, term), h("dd", {}, meaning, " ", h("a", { href }, title)));
    })));
}
