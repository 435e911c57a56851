// The nodes, the links between them, and the messages on their way.

import { svg } from "../dom.js";
import { dyeOf, label } from "./words.js";

const RADIUS = 23;
/** The width of a character and the height of a line in the label of a message. */
const CHARACTER = 6.7, LINE = 13;

/** Draws the nodes, stores and links of one program, and moves the messages. */
export class Network {
  constructor(player, index) {
    this.player = player;
    this.index = index;
    this.messages = svg("g", { class: "messages", "aria-hidden": "true" });
    this.element = svg("svg", { class: "network", role: "group", "aria-label": "Nodes and links" });
  }

  /** Lays everything out for a width. */
  layout(width) {
    const { nodes, stores } = this.player.traces[this.index];
    const names = [...nodes, ...stores];
    // All views of a player are equally high, so that their nodes are at the same height.
    const farthest = Math.max(1, ...this.player.traces.map((trace) => trace.nodes.length + trace.stores.length - 1));
    const step = width / names.length;
    this.lift = Math.min(30, 90 / farthest, step * 0.5);
    const height = this.lift * farthest + RADIUS + 32;
    this.y = height - RADIUS - 4;
    this.x = Object.fromEntries(names.map((name, at) => [name, step * (at + 0.5)]));
    this.element.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.element.setAttribute("height", height);
    this.links = new Map();
    this.circles = new Map();
    this.stores = new Map();
    const pairs = nodes.flatMap((one, at) => [...stores, ...nodes.slice(at + 1)].map((other) => [one, other]));
    this.element.replaceChildren(
      ...pairs.map(([one, other]) => this.link(one, other)),
      this.messages,
      ...stores.map((store) => this.store(store)),
      ...nodes.map((node, at) => this.node(node, at)));
  }

  /** Shows the time of the player. `step` is the input that the figure describes: its `node`, and where it came `from`. */
  update(step) {
    const { player } = this;
    for (const { element, nodes } of this.links.values()) {
      const isCut = player.isCut(...nodes);
      element.classList.toggle("cut", isCut);
      if (player.isScripted) element.setAttribute("aria-pressed", isCut);
    }
    for (const [node, { element, name, count }] of this.circles) {
      const isStopped = player.isStopped(node);
      element.classList.toggle("stopped", isStopped);
      element.classList.toggle("acting", step?.node === node);
      if (player.isScripted) element.setAttribute("aria-pressed", isStopped);
      const text = isStopped ? "off" : String(this.shown?.(node) ?? "");
      if (count.textContent === text && element.classList.contains("named")) continue;
      element.classList.add("named");
      count.textContent = text;
      count.setAttribute("class", text.length > 4 ? "count long" : "count");
      // A name without a count stands in the middle.
      name.setAttribute("y", this.y + (text ? -5 : 5));
    }
    const { messages, waiting, nodes, letters } = player.traces[this.index];
    const moving = player.isByHand ? [] : messages.filter((message) => message.sent <= player.time && player.time < message.end);
    const dots = moving.map((message) => this.dot(message, letters.get(message.request)));
    // No label may cover a letter.
    this.labels = dots.filter(({ letter }) => letter).map(({ x, y }) => ({ x, y: y + 4, half: 8 }));
    const arrival = step?.from in this.x && step.node in this.x && step.from !== step.node && !player.isCut(step.from, step.node) ? [this.arrival(step.from, step.node)] : [];
    this.messages.replaceChildren(...arrival, ...moving.map((message, index) => this.message(message, nodes, dots[index])), ...waiting.flatMap((message) => this.parked(message, waiting)));
  }

  /** An arrow along the link on which a message has arrived. */
  arrival(from, to) {
    const t = this.shortOf(from, to, RADIUS + (this.stores.has(to) ? 8 : 2));
    const [tail, tip] = [this.point(from, to, t - 0.04), this.point(from, to, t)];
    const angle = (Math.atan2(tip.y - tail.y, tip.x - tail.x) * 180) / Math.PI;
    return svg("g", { class: "arrival", style: dyeOf(`${from} ${to}`) }, svg("path", { d: this.arc(from, to) }),
      svg("polygon", { points: "2,0 -13,7 -13,-7", transform: `translate(${tip.x} ${tip.y}) rotate(${angle})` }));
  }

  /** Returns the last position on a link, from 0.5 to 1, that is at least a distance from its end. */
  shortOf(from, to, gap) {
    const distance = (t) => Math.hypot(this.point(from, to, t).x - this.x[to], this.point(from, to, t).y - this.y);
    let t = 1;
    while (t > 0.5 && distance(t) < gap) t -= 0.005;
    return t;
  }

  /** A waiting message, with its number in the list. The first few of each direction queue on their sender's half of the link. */
  parked(message, waiting) {
    const { from, to, number } = message;
    const position = waiting.filter((other) => other.from === from && other.to === to).indexOf(message);
    const t = 0.5 - ((position + 0.6) * 21) / Math.abs(this.x[to] - this.x[from]);
    if (!(t > 0.15)) return [];
    const { x, y } = this.point(from, to, t);
    return [svg("g", { class: "parked", style: dyeOf(`${from} ${to}`) }, svg("circle", { cx: x, cy: y, r: 10 }), svg("text", { x, y: y + 4 }, number))];
  }

  link(one, other) {
    const d = this.arc(one, other);
    const toggle = () => this.player.act(this.player.isCut(one, other) ? { heal: [one, other] } : { cut: [one, other] });
    const middle = this.point(one, other, 0.5);
    const element = button(`Link between ${one} and ${other}: cut or heal`, "link", this.player.isScripted && toggle,
      svg("path", { class: "hit", d }), svg("path", { class: "line", d, pathLength: 100 }),
      svg("path", { class: "gap", d: `M${middle.x - 6} ${middle.y - 6}l12 12m0 -12l-12 12` }));
    this.links.set(`${one} ${other}`, { element, nodes: [one, other] });
    return element;
  }

  node(name, at) {
    const toggle = () => this.player.act(this.player.isStopped(name) ? { restart: name } : { kill: name });
    const [title, count] = [svg("text", { class: "name", x: this.x[name], y: this.y + 5 }, name), svg("text", { x: this.x[name], y: this.y + 12 })];
    const element = button(`${name}: stop or start`, "node", this.player.isScripted && toggle, svg("circle", { cx: this.x[name], cy: this.y, r: RADIUS }), title, count);
    element.setAttribute("style", `--dye: var(--dye-${at % 6})`);
    this.circles.set(name, { element, name: title, count });
    return element;
  }

  store(name) {
    const element = svg("g", { class: "store" },
      svg("rect", { x: this.x[name] - 26, y: this.y - 17, width: 52, height: 34, rx: 5 }),
      svg("text", { x: this.x[name], y: this.y + 4 }, name));
    this.stores.set(name, element);
    return element;
  }

  /** The place of a message on its way. One to or from a store bears the `letter` of its request. */
  dot({ from, to, sent, end, reach }, letter) {
    const progress = (this.player.time - sent) / (end - sent);
    // A letter stays outside the node and the store, so that it can be read all the way.
    const last = letter ? this.shortOf(from, to, RADIUS + 14) : 1;
    const { x, y } = this.point(from, to, 1 - last + (2 * last - 1) * progress * reach);
    const isRight = this.x[to] > this.x[from];
    return { x, y: y + (isRight ? -4 : 4), isRight, progress, letter };
  }

  /** A message on its way. One with a letter has its label wherever there is room. */
  message({ from, to, arrived, news, kind, body }, nodes, { x, y: at, isRight, progress, letter }) {
    const text = label({ body, kind }, nodes);
    const middle = letter ? this.between(from, to, x, text) : x;
    const offsets = letter ? [12, 25].map((gap) => (isRight ? -gap : gap + 8)) : [isRight ? -9 : 17];
    const isWanted = letter || (news && progress > 0.25 && progress < 0.75);
    const baseline = isWanted && offsets.map((offset) => at + offset).find((y) => y >= LINE / 2 && this.claim(text, middle, y));
    const author = nodes.indexOf(kind === "service" && !nodes.includes(from) ? to : from);
    return svg("g", { class: news ? "news" : "old", style: `--dye: var(--dye-${author % 6}); opacity: ${arrived === null ? Math.min(1, 2 - 2 * progress) : 1}` },
      svg("circle", { cx: x, cy: at, r: letter ? 8 : news ? 5 : 2.5 }),
      letter && svg("text", { class: "on-dot", x, y: at + 4 }, letter),
      typeof baseline === "number" && svg("text", { x: middle, y: baseline }, text));
  }

  /** Moves the middle of a label towards the middle of its link, until the label is clear of both ends. */
  between(one, other, x, text) {
    const [middle, span] = [(this.x[one] + this.x[other]) / 2, Math.abs(this.x[one] - this.x[other])];
    const play = Math.max(0, (span - text.length * CHARACTER) / 2 - RADIUS - 6);
    return Math.max(middle - play, Math.min(x, middle + play));
  }

  /** Reserves the place of a message's label for this frame. Returns false if another label is there. */
  claim(text, x, y) {
    const half = (text.length * CHARACTER) / 2 + 2;
    const isFree = this.labels.every((other) => Math.abs(other.x - x) >= other.half + half || Math.abs(other.y - y) >= LINE);
    if (isFree) this.labels.push({ x, y, half });
    return isFree;
  }

  /** The path of a link. */
  arc(one, other) {
    const [start, ...rest] = this.controls(one, other).map(({ x, y }) => `${x} ${y}`);
    return `M${start}C${rest.join(" ")}`;
  }

  /** The points of a link's Bézier curve. Farther nodes have higher and steeper arcs, so that no two leave a node together. */
  controls(one, other) {
    const names = Object.keys(this.x);
    const distance = Math.abs(names.indexOf(one) - names.indexOf(other));
    const [a, b, y] = [this.x[one], this.x[other], this.y - (4 / 3) * (this.lift * distance + 4)];
    const inset = (b - a) / (3 * distance ** 2);
    return [{ x: a, y: this.y }, { x: a + inset, y }, { x: b - inset, y }, { x: b, y: this.y }];
  }

  point(one, other, t) {
    const weights = [(1 - t) ** 3, 3 * (1 - t) ** 2 * t, 3 * (1 - t) * t ** 2, t ** 3];
    const along = (axis) => this.controls(one, other).reduce((sum, control, index) => sum + weights[index] * control[axis], 0);
    return { x: along("x"), y: along("y") };
  }
}

/** A part of the picture that works like a button, if it can `act`. Its title is the first part of its accessible name. */
function button(name, kind, act, ...children) {
  if (!act) return svg("g", { class: kind }, ...children);
  const onkeydown = (event) => {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    event.stopPropagation();
    act();
  };
  return svg("g", { class: kind, role: "button", tabindex: "0", onclick: act, onkeydown }, svg("title", {}, name), ...children);
}
