// The public interface of `quipu-crdt/codemirror`.
import type { Extension } from "@codemirror/state";
import type { Command } from "@codemirror/view";
import type { Text } from "quipu-crdt";

/**
 * Returns an extension that keeps the editor and a text equal. The text may be a part, or an open state.
 *
 * The text's content replaces the editor's. The keys for undo and redo revert only this replica's edits, also beside
 * `basicSetup`. The candidates of an input method reach the text when the composition ends, as one undo step.
 */
export declare function bindText(text: Pick<Text, "value" | "edit" | "observe" | "undo" | "redo" | "endStep">): Extension;

/** Reverts this replica's last step. Use it in place of the command of `@codemirror/commands`. */
export declare const undo: Command;

/** Reverts the last `undo`. */
export declare const redo: Command;
