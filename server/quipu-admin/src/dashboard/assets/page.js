// @ts-check
// The page of `quipu demo --sites`. The program sends the state of all sites after each change; buttons send commands.

/**
 * @typedef {{ holder: string, seconds: number }} Lock
 * @typedef {{ name: string, port: number, phase: "running" | "starting" | "stopped", group: number, likes: number,
 *   cart: Record<string, number>, left: number, here: number, lock: Lock | null, home: string, term: number }} Site
 * @typedef {{ id: number, text: string, detail: string | null }} Line
 * @typedef {{ sites: Site[], cuts: [number, number][], story: Line[],
 *   common: Common, home: number | null, fence: { holder: string, token: string } | null, failover: number | null }} State
 * @typedef {Pick<Site, "likes" | "cart" | "left">} Common
 * @typedef {{ update: (site: Site, state: State) => void }} Cell
 */

/** @type {[number, number][]} */
const LINKS = [[0, 1], [1, 2], [0, 2]];
const NAMES = ["Paris", "Tokyo", "Oslo"];
const PRODUCTS = ["apples", "bread"];

/** Height of the nodes' centres, in pixels. */
const LEVEL = 92;

/** Time that a value travels, in milliseconds. */
const TRAVEL = 700;

/** Time after which a command without an answer is shown as waiting, in milliseconds. */
const BUSY_DELAY = 300;

/** @type {State | null} */
let state = null;

/** The site at which this page has just counted, or -1. Its likes travel to the others. */
let counted = -1;
/** @type {ReturnType<typeof setTimeout> | undefined} */
let forgetting;

/** @param {number} site */
function count(site) {
  counted = site;
  clearTimeout(forgetting);
  forgetting = setTimeout(() => { counted = -1; }, 800);
}

/**
 * Finds an element that the page has.
 * @param {string} selector
 * @param {ParentNode} [parent]
 * @returns {HTMLElement}
 */
function find(selector, parent = document) {
  const found = parent.querySelector(selector);
  if (!(found instanceof HTMLElement)) throw new Error(`no ${selector}`);
  return found;
}

/**
 * Creates an element. Functions become listeners; false is left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, string | boolean | (() => void)>} [props]
 * @param {...(Node | string)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
function h(tag, props = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(props)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children);
  return element;
}

/** Sets a text only if it differs, so that selections and screen readers are left alone.
 * @param {Element} element
 * @param {string} text
 */
function write(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** @param {string} path @param {string} [body] */
async function send(path, body = "") {
  // If the program has ended, the lost connection says so.
  await fetch(path, { method: "POST", body }).catch(() => {});
}

/** Sends a button's command. While the site waits for the others, the button is busy.
 * @param {HTMLButtonElement} button @param {number} site @param {string} command
 */
async function sendCommand(button, site, command) {
  const timer = setTimeout(() => { button.ariaBusy = "true"; }, BUSY_DELAY);
  await send(`/sites/${site}/commands`, command);
  clearTimeout(timer);
  button.ariaBusy = null;
}

/** @param {[number, number]} link @param {boolean} isCut */
const setCut = ([one, other], isCut) => send(`/links/${one}/${other}/${isCut ? "cut" : "healed"}`);

/** @param {State} state @param {[number, number]} link */
const isCut = ({ cuts }, [one, other]) => cuts.some(([first, second]) => first === one && second === other);

/**
 * Adds a cell for each site to a row, and the command that the row's buttons have sent last.
 * @param {string} id
 * @param {string} first
 * @param {(site: number, button: (label: string, name: string, command: string) => HTMLButtonElement) => [HTMLElement, Cell["update"]]} make
 * @returns {(state: State) => void}
 */
function row(id, first, make) {
  const section = find(`#${id}`);
  const code = h("code");
  const copy = h("button", { type: "button", class: "copy", "aria-label": `Copy the command of ${id}`, click: () => void copyText(copy, code.textContent ?? "") }, "Copy");
  let latest = { site: 0, command: first };
  find(".about", section).append(h("div", { class: "command" }, code, copy));
  const show = () => {
    if (!state) return;
    const last = state.sites[latest.site];
    const { port } = [last, ...state.sites].find(({ phase }) => phase === "running") ?? last;
    write(code, `redis-cli -p ${port} ${latest.command}`);
  };
  const cells = NAMES.map((name, site) => {
    const [element, update] = make(site, (label, title, command) => {
      const button = h("button", { type: "button", "aria-label": `${title} in ${name}` }, label);
      button.dataset.command = command;
      button.addEventListener("click", ({ detail }) => {
        const next = button.dataset.command ?? command;
        // The first click of a double click can turn Buy into Refill, or Take into Release.
        if (button.ariaBusy || (detail > 1 && next !== latest.command)) return;
        latest = { site, command: next };
        if (next.startsWith("INCR")) count(site);
        show();
        void sendCommand(button, site, next);
      });
      return button;
    });
    element.classList.add("cell");
    element.setAttribute("role", "group");
    element.setAttribute("aria-label", name);
    element.style.setProperty("--dye", `var(--dye-${site})`);
    section.append(element);
    return { element, update };
  });
  return (state) => {
    show();
    cells.forEach(({ element, update }, site) => {
      const isOff = state.sites[site].phase !== "running";
      element.classList.toggle("off", isOff);
      for (const button of element.querySelectorAll("button")) button.disabled = isOff;
      update(state.sites[site], state);
    });
  };
}

/** @param {HTMLButtonElement} button @param {string} text */
async function copyText(button, text) {
  await navigator.clipboard.writeText(text).then(() => write(button, "Copied"), () => write(button, "Please select it"));
  setTimeout(() => write(button, "Copy"), 2000);
}

/**
 * Marks values that not all sites know while they are apart, and those that have just become equal.
 * @param {string} id
 * @param {(content: Common) => unknown} read
 * @returns {(state: State) => void}
 */
function marks(id, read) {
  let differed = false;
  const section = find(`#${id}`);
  const about = find(".about p", section);
  const text = about.textContent ?? "";
  return ({ sites, common }) => {
    const isApart = sites.some(({ group }) => group !== 0);
    const differ = sites.some((site) => String(read(site)) !== String(read(common))) && (isApart || differed);
    section.classList.toggle("differs", differ);
    write(about, differ ? about.dataset.apart ?? "" : text);
    if (differed && !differ) {
      section.classList.add("agrees");
      setTimeout(() => section.classList.remove("agrees"), 2500);
    }
    differed = differ;
  };
}

/** Says which site decides about the lock, and what to try next.
 * @param {State} state
 */
function showDecision({ sites, home, failover }) {
  const running = sites.filter(({ phase }) => phase === "running");
  const holders = new Set(running.map(({ lock }) => lock?.holder));
  find("#lock").classList.toggle("differs", holders.size > 1 && sites.some(({ group }) => group !== 0));
  const majority = running.filter(({ group }) => running.filter((other) => other.group === group).length > 1);
  const missing = running.length === 0 ? "No site is running that could grant it." : "Nobody can take it until there is a home.";
  write(find("#lock .about p"), home === null ? missing : `${NAMES[home]} decides who has it. Each holder gets a higher fencing token.`);

  const measured = failover === null ? "" : `After the last kill of a home, locks were granted again in ${failover.toFixed(2)} s. `;
  let advice = "The sites elect it. Take the lock, and then kill the home.";
  if (majority.length === 0) advice = "An election needs two sites that reach each other.";
  else if (home === null) advice = "The sites are electing a new one.";
  else if (running.length < sites.length) advice = "Start the stopped site before you kill another one.";
  else if (sites[home].lock) advice = `Kill ${NAMES[home]}, and watch the lock.`;
  write(find("#home .about p"), measured + advice);
}

const rows = [
  row("likes", "INCR likes", (_, button) => {
    const value = h("span", { class: "number" }, "0");
    const cell = h("div", {}, value, button("Like", "Like", "INCR likes"));
    return [cell, ({ likes }) => {
      write(value, String(likes));
      value.classList.toggle("long", likes > 9999);
    }];
  }),
  row("cart", "HINCRBY cart apples 1", (_, button) => {
    const lines = PRODUCTS.map((product) => {
      const count = h("span", { class: "count" }, "0");
      const remove = button("×", `Remove the ${product}`, `HDEL cart ${product}`);
      const line = h("div", { class: "line" }, h("span", {}, product), count, button("+", `Add ${product}`, `HINCRBY cart ${product} 1`), remove);
      return { product, count, remove, line };
    });
    return [h("div", {}, ...lines.map(({ line }) => line)), ({ cart }) => {
      for (const { product, count, remove } of lines) {
        write(count, String(cart[product] ?? 0));
        remove.disabled ||= !cart[product];
      }
    }];
  }),
  row("stock", "QUIPU.STOCK TAKE lamps 1", (site, button) => {
    const [value, part] = [h("span", { class: "number" }), h("span", { class: "part" })];
    const act = button("Buy", "Buy a lamp", "");
    return [h("div", {}, value, part, act), ({ left, here }) => {
      write(value, String(left));
      write(part, `left, ${here} here`);
      write(act, left > 0 ? "Buy" : "Refill");
      act.setAttribute("aria-label", `${left > 0 ? "Buy a lamp" : "Add ten lamps"} in ${NAMES[site]}`);
      act.dataset.command = left > 0 ? "QUIPU.STOCK TAKE lamps 1" : "QUIPU.STOCK ADD lamps 10";
    }];
  }),
  row("lock", "SET lock Paris NX PX 30000", (site, button) => {
    const [name, rest, token] = [h("span"), h("span"), h("small", { class: "token" })];
    const holder = h("span", { class: "holder" }, name, " ", rest);
    const act = button("Take", "Take the lock", "");
    return [h("div", {}, holder, act, token), ({ lock }, { fence }) => {
      const isOwn = lock?.holder === NAMES[site];
      write(name, lock ? `${lock.holder},` : "free");
      write(rest, lock ? `${lock.seconds} s` : "");
      write(token, lock && lock.holder === fence?.holder ? `token ${fence.token}` : "");
      holder.classList.toggle("own", isOwn);
      write(act, isOwn ? "Release" : "Take");
      act.setAttribute("aria-label", `${isOwn ? "Release" : "Take"} the lock in ${NAMES[site]}`);
      act.dataset.command = isOwn ? `FCALL release 1 lock ${NAMES[site]}` : `SET lock ${NAMES[site]} NX PX 30000`;
    }];
  }),
  row("home", "INFO replication", (site) => {
    const [role, term] = [h("span"), h("small", { class: "term" })];
    const label = h("span", { class: "holder" }, role, " ", term);
    const kill = h("button", { type: "button", "aria-label": `Kill the server in ${NAMES[site]}`, click: () => void send(`/sites/${site}/kill`) }, "Kill");
    return [h("div", {}, label, kill), (own, { home }) => {
      const follows = own.home && own.home !== own.name ? `follows ${own.home}` : "has no home";
      write(role, own.phase !== "running" ? own.phase : home === site ? "is the home" : follows);
      write(term, own.phase === "running" ? `term ${own.term}` : "");
      label.classList.toggle("own", home === site);
    }];
  }),
  row("power", "SHUTDOWN", (site, button) => {
    const stop = button("Stop", "Stop the server", "SHUTDOWN");
    const start = h("button", { type: "button", "aria-label": `Start the server in ${NAMES[site]}`, click: () => void send(`/sites/${site}/start`) }, "Start");
    return [h("div", {}, stop, start), ({ phase }) => {
      stop.hidden = phase !== "running";
      start.hidden = phase === "running";
      start.disabled = phase === "starting";
    }];
  }),
  showDecision,
  marks("likes", ({ likes }) => likes),
  marks("stock", ({ left }) => left),
  marks("cart", ({ cart }) => PRODUCTS.map((product) => cart[product] ?? 0)),
];

// The map: sites, and links that a click cuts or heals.

const map = find("#map");
const lines = /** @type {SVGSVGElement} */ (map.querySelector("svg"));
const nodes = NAMES.map((name, site) => {
  const note = h("span", { class: "note" });
  const node = h("div", { class: "node", style: `--dye: var(--dye-${site})` }, h("strong", {}, name), note);
  map.append(node);
  return { node, note };
});
const links = LINKS.map((link) => {
  const [one, other] = link.map((site) => NAMES[site]);
  const line = document.createElementNS("http://www.w3.org/2000/svg", "path");
  lines.append(line);
  // A label on a link reads as its state, so the state comes first and the action second.
  const [status, action] = [h("b", {}), h("small", {})];
  const toggle = () => { if (state) void setCut(link, !isCut(state, link)); };
  const button = h("button", { type: "button", class: "link", click: toggle }, status, " ", action);
  button.style.left = `${(100 * (link[0] + link[1] + 1)) / 6}%`;
  button.classList.toggle("far", link[1] - link[0] > 1);
  map.append(button);
  return { link, line, button, status, action, one, other };
});

/** The way of a link, in pixels of the map.
 * @param {number} one @param {number} other
 */
function way(one, other) {
  const at = (/** @type {number} */ site) => (map.clientWidth * (2 * site + 1)) / 6;
  const height = Math.abs(one - other) > 1 ? -48 : LEVEL;
  return `M${at(one)} ${LEVEL}Q${(at(one) + at(other)) / 2} ${height} ${at(other)} ${LEVEL}`;
}

new ResizeObserver(() => {
  for (const { link, line } of links) line.setAttribute("d", way(...link));
}).observe(map);

/** @param {State} state */
function showMap(state) {
  for (const { link, line, button, status, action, one, other } of links) {
    const cut = isCut(state, link);
    const isOff = link.some((site) => state.sites[site].phase === "stopped");
    line.classList.toggle("cut", cut);
    line.classList.toggle("off", isOff);
    button.classList.toggle("cut", cut);
    write(status, cut ? "Cut" : isOff ? "Down" : "Up");
    write(action, cut ? "click to heal" : "click to cut");
    button.setAttribute("aria-label", `${button.textContent} the link between ${one} and ${other}`);
  }
  nodes.forEach(({ node, note }, site) => {
    const { phase } = state.sites[site];
    node.classList.toggle("home", state.home === site);
    node.classList.toggle("off", phase !== "running");
    const isAlone = state.sites.filter(({ group }) => group === state.sites[site].group).length === 1;
    write(note, phase === "running" ? (isAlone ? "cut off" : state.home === site ? "home" : "") : phase);
  });
}

/** The groups of the sites when they last were apart, until they have exchanged what they had.
 * @type {number[] | null}
 */
let parted = null;

/** Lets the likes that a site has received travel to it.
 * @param {State} before
 * @param {State} after
 */
function travel(before, after) {
  const groups = after.sites.map(({ group }) => group);
  const isWhole = groups.every((group) => group === 0);
  if (!isWhole) parted = groups;
  const isOpen = (/** @type {number} */ from, /** @type {number} */ to) => from !== to && !isCut(after, [Math.min(from, to), Math.max(from, to)]);
  after.sites.forEach(({ likes }, to) => {
    const gain = likes - before.sites[to].likes;
    const from = isWhole && parted ? NAMES.findIndex((_, from) => parted?.[from] !== parted?.[to] && isOpen(from, to)) : counted;
    if (gain > 0 && from >= 0 && isOpen(from, to) && groups[from] === groups[to]) move(from, to, `+${gain}`);
  });
  // The first sentence after the last link was healed says that all are equal.
  if (isWhole && before.story[0]?.id !== after.story[0]?.id) parted = null;
}

/** Moves a text along a link.
 * @param {number} from
 * @param {number} to
 * @param {string} text
 */
function move(from, to, text) {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  const value = h("span", { class: "travels", "aria-hidden": "true" }, text);
  value.style.setProperty("--dye", `var(--dye-${from})`);
  value.style.offsetPath = `path("${way(from, to)}")`;
  map.append(value);
  const journey = value.animate([{ offsetDistance: "0%" }, { offsetDistance: "100%" }], { duration: TRAVEL, easing: "ease-in-out" });
  journey.addEventListener("finish", () => value.remove());
}

// The guide, and the sentences.

const [first, second, third] = find("#guide").children;
find("#cut").addEventListener("click", () => { void setCut([0, 1], true); void setCut([1, 2], true); });
find("#heal").addEventListener("click", () => LINKS.forEach((link) => void setCut(link, false)));

/** @param {State} state */
function showGuide({ sites, cuts, common }) {
  const allRun = sites.every(({ phase }) => phase === "running");
  const isApart = allRun && sites[0].group !== sites[1].group;
  const haveCounted = [0, 1].every((site) => sites[site].likes !== common.likes);
  const step = !allRun ? null : !isApart ? first : haveCounted ? third : second;
  for (const item of [first, second, third]) {
    if (item === step) item.setAttribute("aria-current", "step");
    else item.removeAttribute("aria-current");
  }
  find("#board").classList.toggle("counting", step === second);
  /** @type {HTMLButtonElement} */ (find("#cut")).disabled = isApart || !allRun;
  /** @type {HTMLButtonElement} */ (find("#heal")).disabled = cuts.length === 0;
}

let told = -1;

/** @param {State} state */
function showStory({ story }) {
  const [latest, ...earlier] = story;
  if (told === (latest?.id ?? 0)) return;
  told = latest?.id ?? 0;
  const paragraphs = (/** @type {Line} */ { text, detail }) => [h("p", {}, text), ...(detail ? [h("p", { class: "detail" }, h("code", {}, detail))] : [])];
  find("#news").replaceChildren(...(latest ? paragraphs(latest) : [h("p", {}, "All three are linked. A write at one site replicates to the others.")]));
  find("#earlier").hidden = earlier.length === 0;
  find("#earlier ol").replaceChildren(...earlier.map((line) => h("li", {}, ...paragraphs(line))));
}

/** Receives the state until the page is hidden. Nobody looks at the sites for a page that nobody sees.
 * @type {EventSource | null}
 */
let events = null;

function listen() {
  events?.close();
  events = null;
  if (document.hidden) return;
  events = new EventSource("/events");
  events.addEventListener("message", ({ data }) => show(JSON.parse(data)));
  events.addEventListener("error", () => {
    find("#board").setAttribute("aria-busy", "true");
    told = -1;
    find("#news").replaceChildren(h("p", {}, "The demo has ended. Start it again: "), h("p", {}, h("code", {}, "quipu demo --sites")));
  });
}

/** @param {State} next */
function show(next) {
  const before = state;
  state = next;
  find("#board").removeAttribute("aria-busy");
  [...rows, showMap, showGuide, showStory].forEach((show) => show(next));
  if (before) travel(before, next);
}

document.addEventListener("visibilitychange", listen);
listen();
