// Compiles only if the types are what a program in TypeScript needs.
import { AmountCounter, Cart, Document, OrSet, Parts, Text, type CartLine, type Edit, type Json, type Writer } from "quipu-crdt";
import { SharedDocument, SharedText, type Path } from "quipu-crdt";
import { init, PnCounter } from "quipu-crdt/init";
import { Cart as CartAlone } from "quipu-crdt/cart";
import { Text as TextAlone } from "quipu-crdt/text";
import { init as initText } from "quipu-crdt/text/init";

const cart = new Cart("phone");
const delta: Uint8Array = cart.add("milk");
cart.join(delta);
const lines: CartLine[] = cart.value;
const quantity: number = lines[0].quantity;

const document = new Document("phone", 1);
document.set(["list", 0, "name"], { quantity, tags: ["a", null] });
const place: Json | undefined = document.get(["list"]);

const edits: Edit[] = new Text("phone").apply(delta);
const same: string = TextAlone.load(new TextAlone().save()).value;

const set = new OrSet("phone");
const old: Writer[] = set.writers.filter(({ id, needed }) => !needed && id !== set.id);
for (const { id } of old) set.forget(id, [set.version()]);

const hadNews: boolean = new CartAlone().join(new ArrayBuffer(0), "server") && !cart.hasGaps;
const stop: () => void = cart.subscribe((value, { local }) => local && value[0].quantity.toFixed());

const note = new Parts({ title: Text, body: TextAlone, sum: () => new AmountCounter("phone", "EUR", 2) });
const title: string = note.value.title;
const sum: bigint = note.sum.value;
const undone: Uint8Array | undefined = note.undo() ?? note.body.redo();
note.subscribe((value) => value.body.toUpperCase());
note.body.observe(({ changes, selection }) => note.title.edit(changes, { selection }));

export const loaded: Promise<PnCounter> = init("/quipu.wasm").then(() => initText()).then(() => new PnCounter("phone"));
export const sent: Promise<Response> = fetch("/cart", { method: "POST", body: cart.encode() });
export const digest: Promise<ArrayBuffer> = crypto.subtle.digest("SHA-256", cart.since(cart.version()));
export { edits, hadNews, place, same, stop, sum, title, undone };

// @ts-expect-error: a product is text
cart.add(5);

// Without a shape, a document takes any path and any plain value.
export const copy = (path: Path, key: string) => document.set([...path, key], document.get(path) ?? null);
export const generic = <Steps extends Path>(path: Steps, value: Json) => document.set(path, value);
export const root: { [key: string]: Json } = document.value;

interface Todo {
  title: string;
  done: boolean;
}
const list = new SharedDocument<{ todos?: Todo[] }>();
list.insert(["todos", 0], { title: new SharedText().value, done: false });
list.set(["todos", list.ids(["todos"]).length - 1, "done"], true);
export const first: Todo | undefined = list.get(["todos", 0]) ?? list.value.todos?.[0];
export const todos: Todo[] | undefined = new Parts({ list: SharedDocument<{ todos?: Todo[] }> }).value.list.todos;
export const untyped: Json = new Parts({ list: Document }).value.list.todos;
// @ts-expect-error: `done` is a boolean
list.set(["todos", 0, "done"], "yes");
// @ts-expect-error: there is no such field
list.set(["todos", 0, "dnoe"], true);
