// Components for the tests of `quipu-crdt/react`, in Node and in Chromium.
import { Cart, Text } from "quipu-crdt";
import { QuipuProvider, useCounter, useHash, useOpen, usePresence, useSet, useSnapshot, useStatus, useValue } from "quipu-crdt/react";
import { Component, StrictMode, Suspense, createElement as h } from "react";

/** Shows an error in place of its children. */
export class Boundary extends Component {
  state = {};
  static getDerivedStateFromError = (error) => ({ error });

  render() {
    return this.state.error ? `failed: ${this.state.error.message}` : this.props.children;
  }
}

/** Uses every hook for keys, and passes their results to `spy`. */
export function Keys({ id, name, spy }) {
  const key = (kind) => id && `${kind}:${id}`;
  const results = {
    status: useStatus(),
    cart: useOpen(key("cart"), Cart),
    note: useOpen(key("note"), { title: Text }),
    likes: useCounter(key("likes")),
    tags: useSet(key("tags")),
    votes: useHash(key("votes")),
    peers: usePresence(key("room"), name),
  };
  spy?.(results, id);

  const { status, cart, note, likes, tags, votes, peers } = results;
  const values = [cart.value?.length, note.value?.title, likes.value, tags.value?.join(), votes.value?.yes, peers.value?.map((peer) => peer.value).join()];
  return `${status.online ? "online" : "offline"} ${values.map((value) => value ?? "-").join("|")}`;
}

/** Shows a replica without a client. */
export function Plain({ text, serverValue }) {
  const canUndo = useSnapshot(text, serverValue && { canUndo: false })?.canUndo;
  return `${useValue(text, serverValue)} ${canUndo}`;
}

/** A page with a provider, under StrictMode. Each child is a paragraph. */
export const app = (provider, ...children) =>
  h(StrictMode, null, h(Boundary, null, h(QuipuProvider, provider, h(Suspense, null, ...children.map((child) => h("p", null, child))))));
