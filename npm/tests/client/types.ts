// Compiles only if the client's types are what a program in TypeScript needs.
import { Cart, Text, type CartLine } from "quipu-crdt";
import { QuipuError, connect, open, type Peer } from "quipu-crdt/client";
import { sign } from "quipu-crdt/token";

const token = sign("secret", { write: ["cart:ada"] });
const server = connect(["https://paris.example"], {
  token,
  onError: (error: QuipuError) => console.log(error.code),
});

const cart = await server.open("cart:ada", Cart);
cart.add("milk", 2);
cart.subscribe((lines) => lines[0].quantity.toFixed());
export const lines: readonly CartLine[] = cart.value;
export const same: Cart = cart;
export const flags: boolean[] = [cart.saved, cart.removed, cart.loaded];

const note = await open("note", { title: Text, body: Text });
note.body.insert(0, note.value.title.trim());
note.undo();

export const likes: number = (await server.counter("likes")).value;
export const peers: readonly Peer<{ name: string }>[] = server.presence<{ name: string }>("note").value;

// @ts-expect-error: the state has no such part
note.footer.insert(0, "");
// @ts-expect-error: a schema is a class of the library
await server.open("date", Date);

(await server.open("text", Text)).subscribe((_, change) => change?.changes);
