// The public interface of `quipu-crdt/codemirror`.
import type { Extension } from "@codemirror/state";
import type { Command } from "@codemirror/view";
import type { Text } from "quipu-crdt";
import type { Presence } from "quipu-crdt/client";

export interface CursorOptions {
  /** The presence that carries the selections. The editor sets its value, from the time that it first has the focus. */
  presence: Pick<Presence, "value" | "set" | "subscribe">;
  /** The label that others see at this cursor. Default: the user of the token. */
  name?: string;
  /** The color that others see, as `#rrggbb`. The default depends on the user. */
  color?: string;
  /** The name of the text, if several texts share the presence. */
  field?: string;
}

/**
 * Returns an extension that keeps the editor and a text equal. The text may be a part, or an open state.
 *
 * The text's content replaces the editor's. The keys for undo and redo revert only this replica's edits, also beside
 * `basicSetup`. The candidates of an input method reach the text when the composition ends, as one undo step.
 *
 * With `options`, the editor shares its selection, and draws the cursors and selections of other people.
 */
export declare function bindText(text: Pick<Text, "value" | "edit" | "observe" | "undo" | "redo" | "endStep">, options?: CursorOptions): Extension;

/** Reverts this replica's last step. Use it in place of the command of `@codemirror/commands`. */
export declare const undo: Command;

/** Reverts the last `undo`. */
export declare const redo: Command;
