// The declarations of what is written in JavaScript. Those of the other methods come from the doc comments in `src`.
/// <reference lib="esnext.disposable" />

/** Bytes that `fetch` takes as a body: a `Uint8Array<ArrayBuffer>` since TypeScript 5.7, and a `Uint8Array` before. */
export type Bytes = ReturnType<typeof Uint8Array.of>;

/** Bytes as an argument. */
export type BytesInput = ArrayBufferLike | ArrayBufferView | number[];

/** The type at a path in `Shape`. It is `Any` if the shape or the path does not tell, and `never` for a wrong path. */
export type ValueAt<Shape, Steps extends unknown[], Any> = unknown extends Shape
  ? Any
  : number extends Steps["length"]
    ? Any
    : Descend<Shape, Steps>;

type Descend<Shape, Steps> = Steps extends [infer Step, ...infer Rest] ? Descend<Child<Shape, Step>, Rest> : Shape;

type Child<Shape, Step> = Shape extends object ? (Step extends keyof Shape ? Exclude<Shape[Step], undefined> : never) : never;

/** A change of a state, as its listeners get it. */
export interface Change {
  /** The bytes that other replicas need. */
  delta: Uint8Array;
  /** True if a method of this replica made the change, and false if it was joined. */
  local: boolean;
  /** The value that was passed to `join` or `edit`, or the bound field or editor in which the user typed. */
  origin: unknown;
}

/** A replacement in CodeMirror's form. Places are UTF-16 units of the text before the change. */
export interface Replacement {
  from: number;
  to: number;
  insert: string;
}

/** A selection. `head` is the end with the caret. */
export interface TextSelection {
  anchor: number;
  head: number;
}

/** A change of a text. */
export interface TextChange extends Change {
  /** The replacements that turn the old text into the new one, ascending. */
  changes: Replacement[];
  /** After `undo` and `redo`, the selection to show. */
  selection?: TextSelection;
}

/** A state with listeners. */
export declare abstract class Observable<Event extends Change = Change> {
  abstract readonly value: unknown;

  /**
   * Calls `listener` after each change, local or joined, and returns a function that removes it. The method is bound, so
   * React can take it as it is: `useSyncExternalStore(cart.subscribe, () => cart.value)`.
   */
  subscribe(listener: (value: this["value"], change: Event) => void): () => void;

  /** Like `subscribe`, but does not build the value. Use it to store or send deltas. */
  observe(listener: (change: Event) => void): () => void;
}

/** Undo and redo of this replica's own edits of text. */
export interface Undoable {
  /** True if there is a step to undo. Others may have deleted all that it typed, and then `undo` does nothing. */
  readonly canUndo: boolean;
  /** True if there is a step to redo. */
  readonly canRedo: boolean;

  /**
   * Reverts the last step and returns the delta, or `undefined` if there is nothing to undo. Other people's edits stay.
   *
   * Edits of one text are one step while each follows the previous one within 500 ms. The last 100 steps are kept. All
   * texts of a `Parts` share them, and the delta is then one of the `Parts`.
   */
  undo(): Bytes | undefined;

  /** Reverts the last `undo`, like `undo`. A new edit clears what can be redone. */
  redo(): Bytes | undefined;

  /** Ends the current step, so that the next edit begins a new one. */
  endStep(): void;
}

declare const UndoableText: abstract new () => Observable<TextChange> & Undoable;

/** The methods of a text for editors. */
export declare abstract class Editable extends UndoableText {
  /**
   * Makes several replacements as one change and returns the delta. They are ascending and do not overlap, and all places
   * are those of the text before the change. `undo` restores `selection`, and listeners get `origin`.
   *
   * A replacement may begin or end within a surrogate pair, as long as the result has only whole characters.
   */
  edit(
    changes: readonly { from: number; to?: number; insert?: string }[],
    options?: { selection?: TextSelection; origin?: unknown },
  ): Bytes;

  /**
   * Starts the text from a template, unless it has ever had content, and returns the delta. Call it at each start.
   *
   * The template counts once, however many devices insert it, and is no undo step. In a client, it yields to other
   * content that the server already has.
   */
  ensure(content: string): Bytes;

  /** Deletes the template of `ensure` if the replica with this version has other content instead. Returns the delta. */
  keepDefaults(version: BytesInput): Bytes;

  /**
   * Shows the text in a `<textarea>` or an `<input>`, and applies the user's edits to it. Returns a function that ends this.
   *
   * The selection stays in place while others edit, and their edits wait while an input method composes. The field handles
   * the keys for undo and redo, and stops their propagation.
   */
  bind(field: { value: string; selectionStart: number | null; selectionEnd: number | null }): () => void;
}

/** A class of this package, or a function that creates a replica of one. */
export type PartType = (new (name?: string, incarnation?: number) => Part) | ((name?: string, incarnation?: number) => Part);

/** A replica that can be a part. */
export interface Part {
  readonly value: unknown;
  join(bytes: BytesInput): boolean;
}

/** The replica that a class or a function creates. */
export type PartOf<Type> = Type extends new () => infer Made ? Made : Type extends (...args: never[]) => infer Made ? Made : never;

/** The methods of a state of named parts. */
export interface PartsState<Shape> extends Observable, Undoable {
  /** The id of the first part. */
  readonly id: string;
  /** The values of the parts, by name. */
  readonly value: { [Name in keyof Shape]: PartOf<Shape[Name]> extends { value: infer Value } ? Value : never };
  /** True if a part has gaps. */
  readonly hasGaps: boolean;

  /**
   * Merges a delta or a whole state, and returns whether it had news. Parts with other names are skipped.
   *
   * Throws if a part is damaged or belongs to another type; then no part is changed.
   */
  join(bytes: BytesInput, origin?: unknown): boolean;
  /** False if the bytes have a part that `join` would skip, such as one that a later release of the application added. */
  knows(bytes: BytesInput): boolean;
  /** The whole state as bytes, with the first copy of each part that `join` has skipped. */
  encode(): Bytes;
  /** A summary of the state. A peer answers it with `since`. */
  version(): Bytes;
  /** The changes that a replica with this `version` lacks, as one delta. */
  since(version: BytesInput): Bytes;
  /** Frees the memory of deleted text in all texts. */
  dropHistory(): void;
  /** Frees all parts. */
  free(): void;
  [Symbol.dispose](): void;
}

/** Several replicas that are synchronized, observed and undone as one. Each part is a property. */
export type Parts<Shape> = PartsState<Shape> & { readonly [Name in keyof Shape]: PartOf<Shape[Name]> };

/**
 * Creates a state of named parts: `new Parts({ title: Text, likes: PnCounter })`. Each part gets `name` and `incarnation`.
 *
 * A method of a part returns the delta of that part. Listeners of the whole state get deltas for its `join`.
 */
export declare const Parts: new <Shape extends Record<string, PartType>>(
  shape: Shape,
  name?: string | null,
  incarnation?: number | null,
) => Parts<Shape>;

export {};
