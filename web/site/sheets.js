// @ts-check
// Sheets with a link to the code and its run, and with the node as a program.

import { address } from "./address.js";
import { copyText, h } from "./dom.js";
import { getEngine } from "./engine.js";
import { LANGUAGES, command } from "./options.js";

/**
 * A button that opens a sheet. A click elsewhere, or Escape, closes it.
 * @param {string} title
 * @param {() => import("./dom.js").Child} content is called at each opening
 */
export function sheet(title, content) {
  const place = h("div", { class: "sheet" });
  const details = h("details", { class: "take" }, h("summary", {}, title), place);
  const close = (/** @type {Event} */ event) => {
    if (event instanceof KeyboardEvent ? event.key === "Escape" : !details.contains(/** @type {Node} */ (event.target))) details.open = false;
  };
  details.addEventListener("toggle", () => {
    const change = details.open ? addEventListener : removeEventListener;
    change("pointerdown", close);
    change("keydown", close);
    if (details.open) place.replaceChildren(h("div", {}, content()));
  });
  return details;
}

/** A command or an address with a button that copies it.
 * @param {string} text
 * @param {string} label
 */
function copied(text, label) {
  const field = h("input", { readonly: true, value: text, "aria-label": label, onfocus: () => field.select() });
  const button = h("button", { type: "button", onclick: () => copyText(button, text) }, "Copy");
  return h("div", { class: "copied" }, field, button);
}

/**
 * A sheet with a link to what is shown.
 * @param {string} path
 * @param {() => import("./types.d.ts").Shared} shared
 * @param {string} about says what the link holds
 * @param {string} [figure] the path of the same without anything around it
 */
export function shareSheet(path, shared, about, figure) {
  return sheet("Share", () => {
    const place = h("div", {});
    address(path, shared()).then((hash) => {
      const isServed = location.protocol.startsWith("http");
      place.append(
        isServed ? copied(location.href.replace(/#.*/, "") + hash, "Link") : "",
        h("p", {}, isServed ? "Anyone with Quipu can also open it from a terminal:" : "This page is a file on your computer. Anyone with Quipu can open the link from a terminal:"),
        copied(`quipu learn --open "${hash}"`, "Command"),
        figure ? h("p", {}, h("a", { href: hash.replace(path, figure) }, "Show it on its own, for embedding")) : "");
    });
    return [h("p", {}, about), place];
  });
}

/** A command whose flags stay whole when its lines are wrapped.
 * @param {string} text
 */
const wholeFlags = (text) => text.split(/( (?=-)|\n)/).map((part) => (part.trim() ? h("span", {}, part) : part));

/**
 * A sheet that writes the learner's node, or the solution in any language, as a file for `quipu test` or `quipu check`.
 * @param {import("./types.d.ts").Task} task
 * @param {() => { language: string, source: string }} own
 */
export function downloadSheet(task, own) {
  return sheet("Download", () => {
    const shown = h("div", { class: "download", "aria-live": "polite" });
    const save = async (/** @type {string} */ language, /** @type {string} */ source, /** @type {string} */ what) => {
      const engine = await getEngine();
      const { file, command: test } = command(task, language);
      h("a", { href: URL.createObjectURL(new Blob([engine.download({ language, source })], { type: "text/plain" })), download: file }).click();
      shown.replaceChildren(h("p", {}, `${what} is in `, h("code", {}, file), ". Test it from the same directory:"),
        h("pre", {}, wholeFlags(test)));
    };
    const { language, source } = own();
    const solutions = Object.entries(task.solution).filter(([, text]) => text);
    return [
      h("p", {}, "Your node, as a program that runs anywhere:"),
      h("div", { class: "choices" }, h("button", { type: "button", onclick: () => save(language, source, "Your node") }, `My code in ${LANGUAGES[language]}`)),
      solutions.length > 0 && [
        h("p", {}, "The reference solution to this task:"),
        h("div", { class: "choices" }, solutions.map(([name, text]) => {
          return h("button", { type: "button", onclick: () => save(name, text, `The solution in ${LANGUAGES[name]}`) }, `Solution in ${LANGUAGES[name]}`);
        })),
      ],
      shown,
    ];
  });
}
