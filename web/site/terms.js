// @ts-check
// The terms of the course: one list, and links to it from the texts.

import { h } from "./dom.js";

/**
 * Each term with its meaning, the task or lesson that introduces it and, where it differs from the term, the pattern by which
 * the texts are searched for it. Terms without a pattern are too common for links.
 * @type {{ term: string, meaning: string, first: string, pattern?: string | null }[]}
 */
export const TERMS = [
  { term: "associative", meaning: "The grouping does not matter: merge(a, merge(b, c)) equals merge(merge(a, b), c).", first: "three-laws" },
  { term: "available", meaning: "Every running node answers its clients, even when it cannot reach the other nodes.", first: "heavy-load", pattern: "available|availability" },
  { term: "causal context", meaning: "A summary of all changes that a replica has seen. It distinguishes a removed element from an unknown one.", first: "or-set" },
  { term: "commutative", meaning: "The order does not matter: merge(a, b) equals merge(b, a).", first: "three-laws" },
  { term: "compare-and-swap", meaning: "A single request that writes a new value only if the store still holds the expected one. Abbreviated CAS.", first: "compare-and-swap" },
  { term: "concurrent", meaning: "Two changes are concurrent if neither author knew of the other's change. They do not have to happen at the same time.", first: "lost-update", pattern: "concurrent|concurrently" },
  { term: "convergence", meaning: "All replicas that have received the same changes are equal.", first: "one-per-node", pattern: "converges?|convergence" },
  { term: "CRDT", meaning: "Conflict-free replicated data type: its replicas can be updated independently and merged in any order, and they converge.", first: "one-per-node", pattern: "CRDTs?" },
  { term: "escrow", meaning: "Rights to a limited quantity, handed out in advance. A node sells from its own rights without coordination.", first: "stock" },
  { term: "eventually consistent", meaning: "Once the changes stop and messages arrive, all replicas become equal. Until then, reads may be stale.", first: "gossip", pattern: "eventually consistent|eventual consistency" },
  { term: "fencing token", meaning: "A number that increases with each holder of a lock. The store rejects writes from earlier holders.", first: "locks", pattern: "fencing tokens?" },
  { term: "G-Counter", meaning: "Grow-only counter: one count per node, increased only by that node and merged by maximum. The value is the sum.", first: "one-per-node", pattern: "G-Counters?" },
  { term: "gossip", meaning: "Nodes repeatedly send everything they know to random peers. An update reaches every node within a few rounds.", first: "gossip" },
  { term: "HyperLogLog", meaning: "An estimate of the number of distinct elements. It takes 1.5 kB no matter how many there are, with an error of about 2 %.", first: "unique-viewers" },
  { term: "idempotent", meaning: "Repetition does not matter: merge(a, a) equals a.", first: "three-laws" },
  { term: "join semilattice", meaning: "The mathematical term for a set of values with a merge that is commutative, associative and idempotent.", first: "three-laws", pattern: "join semilattices?" },
  { term: "last writer wins", meaning: "When two writes are concurrent, all replicas keep the one with the later timestamp and drop the other.", first: "mv-register", pattern: "last writer wins" },
  { term: "linearizable", meaning: "Each operation takes effect at one instant between its request and its reply, as if there were only one copy.", first: "compare-and-swap" },
  { term: "lost update", meaning: "Two clients read the same value, and each writes a changed one back. The second write erases the first change.", first: "lost-update", pattern: "lost updates?" },
  { term: "MV-Register", meaning: "Multi-value register: it keeps concurrent writes side by side until a client that has read them writes again.", first: "mv-register", pattern: "MV-Registers?|multi-value registers?" },
  { term: "node", meaning: "One running copy of a program, such as a server. In this course, your function is a node.", first: "lost-update", pattern: null },
  { term: "optimistic concurrency", meaning: "Writers proceed without a lock. The store rejects any change that is based on a stale value, and that writer retries.", first: "locks" },
  { term: "OR-Set", meaning: "Observed-remove set: each add has a unique tag, and a removal deletes only the adds that its node has seen.", first: "or-set", pattern: "OR-Sets?" },
  { term: "partition", meaning: "A fault in which some nodes cannot reach others, while all of them keep running.", first: "heavy-load", pattern: "partitions?" },
  { term: "PN-Counter", meaning: "A counter that goes up and down: one G-Counter for increments and one for decrements. The value is their difference.", first: "pn-counter", pattern: "PN-Counters?" },
  { term: "read-your-writes", meaning: "The guarantee that a client sees its own changes in all its later reads.", first: "read-your-writes" },
  { term: "replica", meaning: "One node's copy of the shared data.", first: "one-per-node", pattern: "replicas?" },
  { term: "RGA", meaning: "Replicated growable array: a list in which each element refers to the one it was inserted after.", first: "text" },
  { term: "seed", meaning: "The number from which a run draws all its random choices. The same seed gives the same run.", first: "lost-update", pattern: null },
  { term: "sequentially consistent", meaning: "All clients see the same changes in the same order, and their own in the order they made them. Reads may be stale.", first: "stale-reads" },
  { term: "stale read", meaning: "A read that is answered from an outdated state.", first: "stale-reads", pattern: "stale reads?" },
  { term: "sticky session", meaning: "All requests from a client go to the same server.", first: "read-your-writes", pattern: "sticky sessions?" },
  { term: "tombstone", meaning: "A marker that takes the place of a deleted element, so that a stale replica cannot bring it back.", first: "text", pattern: "tombstones?" },
];

const PATTERN = new RegExp(`\\b(?:${TERMS.flatMap(({ term, pattern }, index) => (pattern === null ? [] : [`(?<t${index}>${pattern ?? term})`])).join("|")})\\b`, "gi");

/** The terms that this page has already linked. */
let linked = new Set();

/** Starts a new page, on which each term is linked once. */
export function forgetTerms() {
  linked = new Set();
}

/**
 * Turns the first occurrence of each term on a page into a button that shows its meaning.
 * @template {HTMLElement} Kind
 * @param {Kind} element
 * @returns {Kind}
 */
export function withTerms(element) {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  /** @type {Text[]} */
  const texts = [];
  while (walker.nextNode()) {
    const text = /** @type {Text} */ (walker.currentNode);
    if (!text.parentElement?.closest("code, a, button, summary, h1, h2, h3")) texts.push(text);
  }
  for (const text of texts) {
    /** @type {(string | Node)[]} */
    const parts = [];
    let from = 0;
    for (const match of text.data.matchAll(PATTERN)) {
      const found = TERMS.find((_, index) => match.groups?.[`t${index}`] !== undefined);
      if (!found || linked.has(found)) continue;
      linked.add(found);
      parts.push(text.data.slice(from, match.index), termButton(match[0], found));
      from = match.index + match[0].length;
    }
    if (parts.length > 0) text.replaceWith(...parts, text.data.slice(from));
  }
  return element;
}

/**
 * @param {string} words
 * @param {typeof TERMS[number]} term
 */
function termButton(words, term) {
  const button = h("button", { type: "button", class: "term", "aria-expanded": "false", onclick: () => toggle(button, term) }, words);
  return button;
}

/** @type {{ button: HTMLElement, note: HTMLElement } | null} */
let open = null;

/** Closes the meaning that is shown. */
export function closeTerm() {
  open?.note.remove();
  open?.button.setAttribute("aria-expanded", "false");
  open = null;
}

/**
 * Shows the meaning below the words, or hides it.
 * @param {HTMLElement} button
 * @param {typeof TERMS[number]} term
 */
function toggle(button, { term, meaning }) {
  const isOpen = open?.button === button;
  closeTerm();
  if (isOpen) return;
  const note = h("span", { class: "meaning", role: "note" }, h("b", {}, term), " ", meaning, " ", h("a", { href: "#/terms" }, "All terms"));
  button.after(note);
  const [words, around] = [button.getBoundingClientRect(), (note.offsetParent ?? document.body).getBoundingClientRect()];
  const farthest = document.documentElement.clientWidth - note.offsetWidth - 16;
  note.style.left = `${Math.min(words.left, farthest) - around.left}px`;
  note.style.top = `${words.bottom - around.top + 6}px`;
  button.setAttribute("aria-expanded", "true");
  open = { button, note };
}

addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || !open) return;
  const { button } = open;
  closeTerm();
  button.focus();
});
addEventListener("pointerdown", (event) => {
  const target = /** @type {Element} */ (event.target);
  if (open && !target.closest(".meaning, .term")) closeTerm();
});
