// @ts-check
// The export and import of the reader's progress, and the warning that the browser does not save it.

import { h } from "./dom.js";
import { counted } from "./options.js";
import { exported, imported } from "./progress.js";
import { follow, isSaved } from "./storage.js";

function exportButton() {
  const save = () => h("a", { href: URL.createObjectURL(new Blob([exported()], { type: "application/json" })), download: "quipu-course.json" }).click();
  return h("button", { type: "button", onclick: save }, "Export progress");
}

/** Buttons that take the progress to another browser. */
export function backupSection() {
  const words = h("p", { class: "hint", role: "status" }, "Your code and your progress are stored in this browser.");
  const load = async () => {
    const [chosen] = file.files ?? [];
    file.value = "";
    if (!chosen) return;
    try {
      words.replaceChildren(importReport(imported(await chosen.text())));
    } catch (error) {
      words.replaceChildren(error instanceof Error ? error.message : String(error));
    }
  };
  const file = h("input", { type: "file", accept: ".json,application/json", class: "unseen", tabindex: "-1", "aria-label": "Progress file", onchange: load });
  return h("section", { class: "keep", "aria-label": "Progress" }, words,
    h("div", { class: "choices" }, exportButton(), h("button", { type: "button", onclick: () => file.click() }, "Import progress"), file));
}

/** @param {ReturnType<typeof imported>} result */
function importReport({ solved, different, replace }) {
  const useFile = () => {
    replace();
    report.replaceChildren("The editor now has the code from the file. Yours is among the earlier versions of each task.");
  };
  const report = h("span", {}, `Imported ${counted(solved, "solved task")}.`, different > 0 && [
    ` The file has different code for ${counted(different, "program")}; yours was kept. `,
    h("button", { type: "button", onclick: useFile }, "Use the code from the file"),
  ]);
  return report;
}

/** Returns a warning that shows while the browser refuses to save. */
export function unsavedWarning() {
  const warning = h("div", { class: "unsaved", role: "alert", hidden: isSaved() },
    h("p", {}, h("b", {}, "Your work is not being saved."), " This browser's storage is full or turned off. Export your progress before you close this tab."),
    exportButton());
  follow(warning, () => { warning.hidden = isSaved(); });
  return warning;
}
