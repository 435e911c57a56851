// @ts-check
// Two editors that share a text, and the tree of characters behind each.

import { h } from "../dom.js";
import { LETTERS_MAX, childrenOf, layOut } from "./layout.js";
import { Replica, editBetween } from "./replicas.js";
import { drawTree, nameOf } from "./tree.js";

/** @typedef {import("./layout.js").Letters} Letters */

const FIRST_TEXT = "cat";
const INVITATION = "Type in either editor. Then cut the link, edit the same place in both, and predict the text before you connect them.";

/**
 * Creates the figure.
 * @param {string} source the task's solution in JavaScript
 */
export const textExplorer = (source) => new Explorer(source).element;

class Explorer {
  /** @type {Replica[]} */
  replicas = [];
  isCut = false;
  /** The index of the editor that had the focus last. */
  active = 0;
  width = 0;
  /** @type {ReturnType<typeof treeView>[]} */
  views = [];

  fields = [0, 1].map((index) => this.field(index));
  link = h("button", { type: "button", onclick: () => this.toggle() });
  wire = h("div", { class: "wire" }, this.link);
  words = h("p", { class: "said", role: "status" });
  trees = h("div", {});
  element = h("figure", { class: "explorer two-editors", "aria-label": "Two editors" },
    h("div", { class: "head" }, h("h3", {}, "Two editors"), h("button", { type: "button", class: "quiet", onclick: () => this.reset() }, "Start over")),
    h("div", { class: "fields" }, this.fields.map((field, index) => h("label", { style: `--dye: var(--dye-${index})` }, `Text at n${index}`, field))),
    this.wire, this.words, this.trees,
    h("figcaption", {}, "A line joins each character to the one after which it was typed. Of several branches, the one with the highest ID is on top. ",
      "The next character that you type will follow the one with the thick outline."));

  /** @param {string} source */
  constructor(source) {
    this.source = source;
    this.reset();
    // Drawing changes the height of the observed element, so it waits for the next frame.
    new ResizeObserver(() => requestAnimationFrame(() => this.trees.clientWidth !== this.width && this.draw())).observe(this.trees);
  }

  /** @param {number} index */
  field(index) {
    const field = h("textarea", { rows: 2, spellcheck: "false", autocapitalize: "off", autocomplete: "off" });
    /** @type {number | undefined} */
    let start;
    // Undo and dragging change the text away from the selection.
    field.addEventListener("beforeinput", ({ inputType }) => { start = /^history|Dr(ag|op)$/.test(inputType) ? undefined : field.selectionStart; });
    field.addEventListener("input", () => {
      this.edit(index, editBetween(this.replicas[index].text, field.value, { start, caret: field.selectionEnd }));
      start = undefined;
    });
    for (const name of ["focus", "selectionchange", "keyup", "pointerup"]) {
      field.addEventListener(name, () => {
        if (document.activeElement === field) this.active = index;
        this.markCaret();
      });
    }
    return field;
  }

  reset() {
    this.replicas = ["n0", "n1"].map((name) => new Replica(this.source, name));
    this.replicas[0].apply({ position: 0, length: 0, text: FIRST_TEXT });
    this.replicas[0].tell(this.replicas[1]);
    this.isCut = false;
    this.fields.forEach((_, index) => this.setField(index, FIRST_TEXT.length));
    this.show(INVITATION);
  }

  toggle() {
    this.isCut = !this.isCut;
    if (this.isCut) return this.show("The link is cut. Each node now sees only its own edits.");
    const hasDiverged = !this.agree();
    this.exchange();
    this.show(hasDiverged ? "The nodes have merged their trees, and read the same text from the result." : "The link works again.");
  }

  /**
   * @param {number} index
   * @param {import("./replicas.js").Edit} edit
   */
  edit(index, edit) {
    const replica = this.replicas[index];
    const { letters } = replica.state;
    const count = new Set(this.replicas.flatMap(({ state }) => Object.keys(state.letters))).size;
    if (count + [...edit.text].length > LETTERS_MAX) {
      this.setField(index, edit.position + edit.length);
      return this.show(`This figure holds ${LETTERS_MAX} characters, and tombstones count too. Start over to type more.`);
    }

    const deleted = visible(letters).slice(edit.position, edit.position + edit.length);
    replica.apply(edit);
    const added = visible(letters).slice(edit.position, edit.position + [...edit.text].length);
    if (!this.isCut) this.exchange();
    this.active = index;
    this.show(editWords(letters, deleted, added));
  }

  /** Merges both ways. The caret of an editor stays behind the same character. */
  exchange() {
    const anchors = this.fields.map((_, index) => this.beforeCaret(index));
    const [one, other] = this.replicas;
    one.tell(other);
    other.tell(one);
    this.replicas.forEach(({ text, state: { letters } }, index) => {
      if (this.fields[index].value === text) return;
      const all = inOrder(letters);
      const end = all.indexOf(anchors[index]);
      this.setField(index, all.slice(0, end + 1).filter((id) => !letters[id].deleted).length);
    });
  }

  /**
   * Shows a node's text in its editor.
   * @param {number} index
   * @param {number} position of the caret, in characters
   */
  setField(index, position) {
    const { text } = this.replicas[index];
    const caret = [...text].slice(0, position).join("").length;
    this.fields[index].value = text;
    this.fields[index].setSelectionRange(caret, caret);
  }

  /** @param {string} words */
  show(words) {
    this.words.textContent = words;
    this.link.textContent = this.isCut ? "Connect the link" : "Cut the link";
    this.wire.classList.toggle("cut", this.isCut);
    this.draw();
  }

  /** Draws one tree while the nodes agree, and otherwise one for each. */
  draw() {
    this.width = this.trees.clientWidth;
    const shown = this.agree() ? this.replicas.slice(0, 1) : this.replicas;
    this.views = shown.map(({ name, state }) => treeView(state.letters, this.width, shown.length > 1 ? `The tree at ${name}` : "The tree at both nodes"));
    this.trees.replaceChildren(...this.views.map(({ element }) => element));
    this.markCaret();
  }

  markCaret() {
    this.trees.querySelector(".at-caret")?.classList.remove("at-caret");
    const { boxes } = this.views[this.active] ?? this.views[0];
    boxes.get(this.beforeCaret(this.active))?.classList.add("at-caret");
  }

  /**
   * Returns the ID of the character before an editor's caret, which is empty for the start.
   * @param {number} index
   */
  beforeCaret(index) {
    const { value, selectionStart } = this.fields[index];
    return ["", ...visible(this.replicas[index].state.letters)][[...value.slice(0, selectionStart)].length];
  }

  agree() {
    const [one, other] = this.replicas.map(({ state: { letters } }) => inOrder(letters).map((id) => `${id} ${letters[id].deleted}`).join());
    return one === other;
  }
}

/**
 * Draws a tree with a slider that reads it, character by character.
 * @param {Letters} letters
 * @param {number} width
 * @param {string} title
 */
function treeView(letters, width, title) {
  const { element: tree, boxes } = drawTree(letters, width, title);
  const ids = [...boxes.keys()].slice(1);
  const text = h("span", { class: "read-text" });
  const slider = h("input", { type: "range", min: 0, max: ids.length, value: ids.length, "aria-label": `Read ${title.replace("The", "the")}`, oninput: () => read() });
  const read = () => {
    const count = Number(slider.value);
    ids.forEach((id, at) => boxes.get(id)?.classList.toggle("unread", at >= count));
    text.textContent = ids.slice(0, count).map((id) => (letters[id].deleted ? "" : letters[id].text)).join("");
    slider.setAttribute("aria-valuetext", `${count} of ${ids.length} characters: ${text.textContent}`);
  };
  read();

  const tombstones = ids.filter((id) => letters[id].deleted).length;
  const counts = `${counted(ids.length - tombstones, "character")}, ${counted(tombstones, "tombstone")}`;
  const element = h("div", { class: "replica" },
    h("p", { class: "caption" }, h("b", {}, title), " ", h("span", {}, counts)), tree,
    h("div", { class: "read-out" }, h("label", {}, "Read row by row", slider), text));
  return { element, boxes };
}

/**
 * Says what an edit has done to the tree.
 * @param {Letters} letters
 * @param {string[]} deleted
 * @param {string[]} added
 */
function editWords(letters, deleted, added) {
  const words = [];
  if (deleted.length === 1) words.push(`The deleted ${nameOf(deleted[0], letters)} stays as a tombstone.`);
  if (deleted.length > 1) words.push(`The ${deleted.length} deleted characters stay as tombstones.`);
  if (added.length === 0) return words.join(" ");

  const { after } = letters[added[0]];
  const subject = added.length === 1 ? `The new ${nameOf(added[0], letters)} follows` : `The ${added.length} new characters form one branch, which follows`;
  words.push(`${subject} ${nameOf(after, letters)}.`);
  const [, sibling] = childrenOf(letters)(after);
  if (sibling) words.push(`It has a higher number than ${nameOf(sibling, letters)}, so it is read first.`);
  return words.join(" ");
}

const counted = (/** @type {number} */ count, /** @type {string} */ noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;
const inOrder = (/** @type {Letters} */ letters) => layOut(letters, Infinity).slice(1).map(({ id }) => id);
const visible = (/** @type {Letters} */ letters) => inOrder(letters).filter((id) => !letters[id].deleted);
