// The types of the bindings, as an application uses them. `npm run lint` checks this file.
import { EditorView, keymap } from "@codemirror/view";
import { Cart, Parts, Text, type CartLine } from "quipu-crdt";
import { connect, type QuipuError } from "quipu-crdt/client";
import { bindText, undo } from "quipu-crdt/codemirror";
import { QuipuProvider, useCounter, useHash, useOpen, usePresence, useSet, useSnapshot, useStatus, useValue } from "quipu-crdt/react";
import { createElement } from "react";

const is = <T>(value: T) => value;

export function Component({ id }: { id: string | null }) {
  const cart = useOpen(id, Cart);
  // @ts-expect-error The key may not be open yet.
  cart.handle.add("milk");
  if (!cart.handle) return null;
  cart.handle.add("milk");
  is<[CartLine[], boolean, boolean, QuipuError | undefined]>([cart.value, cart.saved, cart.removed, cart.error]);

  const { handle: note, value, canUndo } = useOpen(id, { title: Text });
  if (note) is<[string, boolean, string]>([value.title, canUndo, useValue(note.title)]);
  if (note) new EditorView({ extensions: [bindText(note.title), keymap.of([{ key: "F2", run: undo }])] });

  is<number | undefined>(useCounter(id).value);
  is<number | undefined>(useSet(id, { members: ["ada"] }).size);
  is<boolean | undefined>(useSet(id).truncated);
  is<string | undefined>(useHash(id).value?.yes);
  is<number | undefined>(usePresence(id, { line: 1 }).value?.[0].value.line);
  is<boolean>(useStatus().online);
  is<string | undefined>(useValue(note?.title, ""));
  is<boolean>(useSnapshot(new Parts({ title: Text })).canRedo);

  // @ts-expect-error A plain replica has no server.
  is(useSnapshot(new Cart()).saved);
  bindText(new Text(), { presence: connect([]).presence("note"), name: "Ada" });
  // @ts-expect-error Only a text can be bound.
  bindText(new Cart());
  return null;
}

createElement(QuipuProvider, { sites: ["/"], token: async () => "" });
createElement(QuipuProvider, { client: connect([]) });
// @ts-expect-error A provider has either a client or sites.
createElement(QuipuProvider, { client: connect([]), sites: [] });
