// @ts-check
// The reader's code for one task in one language: its editor, which saves each change and follows other tabs, and its earlier versions.

import { h } from "./dom.js";
import { Editor } from "./editor.js";
import { counted } from "./options.js";
import { OwnCode, chooseLanguage } from "./progress.js";
import { sheet } from "./sheets.js";

/** @typedef {import("./types.d.ts").Language} Language */

export class Draft {
  /** True while the editor shows the code of a link. That is saved only once the reader edits it. */
  isLinked = false;

  /**
   * The code that this editor has saved last. Typing replaces it without a copy, because Ctrl+Z leads back.
   * @type {string | undefined}
   */
  #saved;

  /**
   * @param {import("./types.d.ts").Task} task
   * @param {Language} language
   * @param {{ linked?: string, onchange: () => void, onrun: () => void }} settings `onchange` is called whenever the editor shows other code
   */
  constructor(task, language, { linked, onchange, onrun }) {
    this.language = language;
    this.own = OwnCode.of(task, language);
    this.starter = task.start[language];
    this.onchange = onchange;
    this.isLinked = linked !== undefined && linked !== this.#ownSource;
    this.editor = new Editor({ source: linked ?? this.#ownSource, language, onedit: () => this.#save(this.#saved), onrun });
  }

  get program() {
    return { language: this.language, source: this.editor.source };
  }

  get #ownSource() {
    return this.own.source ?? this.starter;
  }

  /** @param {string} [edited] */
  #save(edited) {
    this.isLinked = false;
    this.#saved = this.editor.source;
    this.own.save(this.#saved, edited);
    // A link may have opened another language. After a reload, the reader must find this code again.
    chooseLanguage(this.language);
    this.onchange();
  }

  /**
   * Replaces the code. What was there becomes an earlier version.
   * @param {string} source
   */
  replace(source) {
    this.editor.show(source);
    this.#save();
  }

  /** Shows the saved code, which another tab may have changed. A link's code stays. */
  follow() {
    const source = this.#ownSource;
    if (this.isLinked || source === this.editor.source) return;
    // The other tab has kept a copy, unless both have typed at the same moment.
    if (this.#saved !== undefined && !this.own.versions.some((version) => version.source === this.#saved)) this.own.keep(this.#saved);
    this.#saved = undefined;
    this.editor.show(source);
    this.onchange();
  }

  /** Leaves the code of a link for the reader's own. */
  leaveLink() {
    this.isLinked = false;
    this.follow();
  }

  /** Returns the earlier versions that differ from the editor's code, the newest first. */
  get versions() {
    return this.own.versions.filter(({ source }) => source !== this.editor.source);
  }
}

/**
 * Returns a button that restores the previous code, and a sheet with all earlier versions. `update` hides both while there are none.
 * @param {() => Draft} current
 */
export function versionControls(current) {
  const restore = h("button", { type: "button", class: "quiet", onclick: () => current().replace(current().versions[0].source) }, "Restore previous code");
  const all = sheet("Versions", () => h("ol", { class: "versions" }, current().versions.map((version) => versionItem(current(), version, all))));
  const update = () => {
    restore.hidden = all.hidden = current().isLinked || current().versions.length === 0;
  };
  return { elements: [restore, all], update };
}

/**
 * @param {Draft} draft
 * @param {import("./progress.js").Version} version
 * @param {HTMLDetailsElement} list
 */
function versionItem(draft, version, list) {
  const [lines, shown] = [version.source.trimEnd().split("\n"), new Set(draft.editor.source.split("\n"))];
  const time = new Date(version.at).toLocaleString("en", { dateStyle: "medium", timeStyle: "short" });
  const restore = () => {
    list.open = false;
    draft.replace(version.source);
    draft.editor.view.focus();
  };
  const forget = () => {
    if (!confirm(`Delete the version of ${time}? This cannot be undone.`)) return;
    draft.own.forget(version);
    item.remove();
  };
  const item = h("li", {}, h("p", {}, `${time}, ${counted(lines.length, "line")}`),
    h("code", {}, (lines.find((line) => !shown.has(line)) ?? lines[0]).trim().slice(0, 80)),
    h("div", { class: "choices" },
      h("button", { type: "button", onclick: restore }, "Restore"), h("button", { type: "button", class: "quiet", onclick: forget }, "Delete")));
  return item;
}
