// A page with only a counter.
import { connect } from "quipu-crdt/client";
import { installServiceWorker } from "../../../../examples/launcher/offline.js";

const server = connect(document.body.dataset.sites.split(","), {
  user: "visitor",
  token: async () => (await fetch("/token")).text(),
});
const likes = await server.counter(`likes:${location.search}`);
const show = () => (document.querySelector("output").textContent = likes.value);
document.querySelector("button").onclick = () => likes.add();
likes.subscribe(show);
show();
void installServiceWorker();
Object.assign(window, { server, likes });
