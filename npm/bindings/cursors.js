// Publishes the selection of a CodeMirror editor, and draws those of other people.
//
// The ends of a selection travel as anchors of the text, so they are right also in a replica with other edits.
import { Decoration, EditorView, ViewPlugin, WidgetType } from "@codemirror/view";
import { fromBase64, toBase64 } from "../client/bytes.js";
import { splitsPair } from "../lib/surrogates.js";

/** @import { ViewUpdate } from "@codemirror/view" */
/** @import { Peer } from "quipu-crdt/client" */
/** @import { Layout } from "../lib/layout.js" */
/** @import { CursorOptions } from "./codemirror.js" */

/**
 * Returns the mapping between an editor and its text, or nothing while they differ.
 *
 * @typedef {(view: EditorView) => Layout | undefined} LayoutOf
 */

/** These limits keep a value within the 4 kB of presence. */
const MAX_RANGES = 10;
const MAX_NAME = 60;

export const COLOR = /^#[0-9a-f]{6}$/i;
const PALETTE = ["#1d4ed8", "#b91c1c", "#047857", "#7e22ce", "#b45309", "#0e7490", "#be185d", "#4d7c0f"];

/** The editor whose selection each presence has. @type {WeakMap<object, Cursors>} */
const publishers = new WeakMap();

/**
 * Returns the extension.
 *
 * @param {any} text
 * @param {CursorOptions} options
 * @param {LayoutOf} layoutOf
 */
export function cursors(text, options, layoutOf) {
  const create = (/** @type {EditorView} */ view) => new Cursors(view, text, options, layoutOf);
  return [ViewPlugin.define(create, { decorations: (/** @type {Cursors} */ plugin) => plugin.decorations }), theme];
}

class Cursors {
  /**
   * @param {EditorView} view
   * @param {any} text
   * @param {CursorOptions} options
   * @param {LayoutOf} layoutOf
   */
  constructor(view, text, options, layoutOf) {
    this.view = view;
    this.text = text;
    this.options = options;
    this.layoutOf = layoutOf;
    this.decorations = Decoration.none;
    this.isScheduled = false;
    this.isDestroyed = false;

    this.stops = [options.presence.subscribe(() => this.schedule()), text.observe(() => this.schedule())];
    this.schedule();
  }

  /** @param {ViewUpdate} update */
  update(update) {
    this.decorations = this.decorations.map(update.changes);
    if (update.docChanged || update.selectionSet || update.focusChanged) this.schedule();
  }

  destroy() {
    this.isDestroyed = true;
    for (const stop of this.stops) stop();

    const presence = this.options.presence;
    if (publishers.get(presence) !== this) return;
    publishers.delete(presence);
    presence.set(null);
  }

  /** Publishes and draws after the editor's update, when the text has its changes. */
  schedule() {
    if (this.isScheduled) return;
    this.isScheduled = true;

    queueMicrotask(() => {
      this.isScheduled = false;
      const layout = this.layoutOf(this.view);
      if (!layout || this.isDestroyed) return;
      this.publish(layout);
      this.draw(layout);
    });
  }

  /** @param {Layout} layout */
  publish(layout) {
    const options = this.options;
    if (this.view.hasFocus) publishers.set(options.presence, this);
    if (publishers.get(options.presence) !== this) return;

    /** @param {number} position */
    const anchorAt = (position) => {
      const whole = splitsPair(layout.shown, position) ? position - 1 : position;
      return toBase64(this.text.anchor(layout.toText(whole)));
    };
    /** @type {{ anchor: number, head: number }[]} */
    const selected = this.view.state.selection.ranges.slice(0, MAX_RANGES);
    const ranges = selected.map((range) => [anchorAt(range.anchor), anchorAt(range.head)]);
    options.presence.set({ name: options.name && shorten(options.name), color: options.color, field: options.field, ranges });
  }

  /** @param {Layout} layout */
  draw(layout) {
    /** @type {readonly Peer<any>[]} */
    const peers = this.options.presence.value;
    const ranges = peers.flatMap((peer) => this.decorate(peer, layout));
    if (ranges.length === 0 && this.decorations.size === 0) return;

    this.decorations = Decoration.set(ranges, true);
    this.view.dispatch({});
  }

  /**
   * Returns the decorations of a peer, whose value can be any JSON.
   *
   * @param {Peer<any>} peer
   * @param {Layout} layout
   */
  decorate(peer, layout) {
    const value = peer.value;
    if (!Array.isArray(value?.ranges) || value.field !== this.options.field) return [];

    const name = shorten(typeof value.name === "string" ? value.name : (peer.user ?? ""));
    const color = typeof value.color === "string" && COLOR.test(value.color) ? value.color : colorOf(peer.user ?? peer.id);
    const mark = Decoration.mark({ class: "cm-peerSelection", attributes: { style: `background-color: ${color}33` } });

    const decorations = [];
    for (const range of value.ranges.slice(0, MAX_RANGES)) {
      const anchor = this.resolve(range?.[0], layout);
      const head = this.resolve(range?.[1], layout);
      if (anchor === undefined || head === undefined) continue;

      decorations.push(Decoration.widget({ widget: new Caret(name, color, head), side: 1 }).range(head));
      if (anchor !== head) decorations.push(mark.range(Math.min(anchor, head), Math.max(anchor, head)));
    }
    return decorations;
  }

  /**
   * Returns the position of an anchor in the editor, or nothing if it is invalid or its text has not arrived.
   *
   * @param {string} anchor
   * @param {Layout} layout
   */
  resolve(anchor, layout) {
    try {
      const position = this.text.resolve(fromBase64(anchor));
      return position === undefined ? undefined : layout.toField(position);
    } catch {
      return undefined;
    }
  }
}

class Caret extends WidgetType {
  /**
   * @param {string} name
   * @param {string} color
   * @param {number} position a caret that moves gets a new element, which shows its name again
   */
  constructor(name, color, position) {
    super();
    this.name = name;
    this.color = color;
    this.position = position;
  }

  /** @param {Caret} other */
  eq(other) {
    return other.name === this.name && other.color === this.color && other.position === this.position;
  }

  /** @param {EditorView} view */
  toDOM(view) {
    const caret = view.dom.ownerDocument.createElement("span");
    caret.className = "cm-peerCursor";
    caret.style.setProperty("--peer-color", this.color);
    caret.setAttribute("aria-hidden", "true");
    // The style sheet shows the name, so it is no part of the editable content.
    if (this.name) caret.dataset.name = this.name;
    return caret;
  }
}

/** @param {string} name */
const shorten = (name) => Array.from(name).slice(0, MAX_NAME).join("");

/** @param {string} id */
function colorOf(id) {
  const hash = Array.from(id).reduce((sum, letter) => (31 * sum + letter.charCodeAt(0)) % 65_521, 0);
  return PALETTE[hash % PALETTE.length];
}

const theme = EditorView.baseTheme({
  // This leaves room for a name above the first line.
  ".cm-scroller .cm-content": { paddingTop: "1.1em" },
  ".cm-peerCursor": { position: "relative", margin: "0 -1px", borderLeft: "2px solid var(--peer-color)", pointerEvents: "none" },
  ".cm-peerCursor[data-name]::after": {
    content: "attr(data-name)",
    position: "absolute",
    bottom: "100%",
    left: "-2px",
    padding: "0 3px",
    borderRadius: "3px 3px 3px 0",
    background: "var(--peer-color)",
    color: "white",
    font: "0.75em/1.2 sans-serif",
    whiteSpace: "nowrap",
    // The name covers text of the line above, so it fades.
    animation: "cm-peerFade 0.3s 3s forwards",
  },
  ".cm-line:hover .cm-peerCursor[data-name]::after": { animation: "none" },
  "@keyframes cm-peerFade": { to: { opacity: 0 } },
});
