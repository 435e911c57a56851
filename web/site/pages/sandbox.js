// @ts-check
// The live cluster alone, with any program and any number of nodes.

import { showInAddress } from "../address.js";
import { liveCluster } from "../cluster/index.js";
import { h } from "../dom.js";
import { OwnCode, language } from "../progress.js";
import { shareSheet } from "../sheets.js";
import { PARTS, find, known, ofPart, program } from "../tasks.js";

/**
 * @typedef {import("../types.d.ts").Shared} Shared
 * @typedef {import("../types.d.ts").Program} Program
 */

const NODES = [2, 3, 4, 5];
const LATENCIES = [10, 60, 150, 400];
const UNTIL = 2000;
/** The longest timeline that a link may ask for, in milliseconds. */
const LONGEST = 60_000;

/** The settings of a link, as far as they are possible.
 * @param {Shared} shared
 */
function settings({ task = "one-per-node", version = "solution", nodeCount = 3, latency = 60, until, time, actions, moves, source, language: chosen }) {
  const node = known(find(task) ? task : "one-per-node");
  const isKept = version !== "solution" || node.solution.javascript;
  return {
    task: node, version: isKept ? version : "start", time, source, language: chosen,
    nodeCount: NODES.includes(nodeCount) ? nodeCount : 3,
    latency: Math.min(Math.max(latency, 1), 1000),
    until: Math.min(until ?? UNTIL, LONGEST), actions, moves,
  };
}

/** The requests of the task's own scene, as far as its nodes are there.
 * @param {ReturnType<typeof settings>} chosen
 */
function sceneOf({ task, nodeCount, latency, until, actions, moves }) {
  const names = Array.from({ length: nodeCount }, (_, index) => `n${index}`);
  const isThere = (/** @type {any} */ { node, kill, restart, cut, heal }) => [node, kill, restart, ...(cut ?? heal ?? [])].every((name) => !/^n\d+$/.test(name ?? "") || names.includes(name));
  const { game } = task.cluster;
  const moved = actions ?? task.cluster.actions.filter(isThere);
  return { nodeCount, latency, until: Math.max(until, ...moved.map(({ at }) => Math.min(at, LONGEST))), seed: task.cluster.seed, game, actions: moved, moves: game && moves };
}

const buttonsOf = (/** @type {import("../types.d.ts").Task} */ task) => task.buttons ?? task.options.workload;

/** @param {ReturnType<typeof settings>} chosen
 * @returns {Program}
 */
function nodeOf({ task, version, source, language: written }) {
  if (version !== "own") return program(task, version);
  const spoken = written ?? language();
  return { language: spoken, source: source ?? OwnCode.of(task, spoken).source ?? task.start[spoken] };
}

/** The cluster of a link, without settings. Code of the link runs after a click.
 * @param {Shared} shared
 */
export function sandboxFigure(shared) {
  const chosen = settings(shared);
  const place = h("div", { class: "place" });
  showOrAsk(chosen, place, () => place.replaceChildren(liveCluster([{ program: nodeOf(chosen) }], sceneOf(chosen), buttonsOf(chosen.task)).element));
  return place;
}

/** Shows a cluster. Code of a link runs only after a click.
 * @param {ReturnType<typeof settings>} chosen
 * @param {HTMLElement} place
 * @param {() => void} show
 */
function showOrAsk({ version, source }, place, show) {
  if (version !== "own" || source === undefined) return show();
  place.append(h("div", { class: "from-link" }, h("p", {}, "This link contains code. It runs on this page and cannot reach the network."),
    h("button", { type: "button", class: "main", onclick: show }, "Run the linked code")));
}

/** @param {Shared} shared */
export function sandbox(shared) {
  let chosen = settings(shared);
  /** @type {any} */
  let player;
  const place = h("div", { class: "place" });
  const current = () => {
    // Another tab may have changed the reader's code since the cluster has started.
    const node = player?.programs[0].program ?? nodeOf(chosen);
    const { until, actions } = player?.scene ?? sceneOf(chosen);
    const moves = (player ?? chosen).moves ?? undefined;
    return {
      task: chosen.task.name, version: chosen.version, nodeCount: chosen.nodeCount, latency: chosen.latency, until, actions, moves,
      time: player?.isScripted ? Math.round(player.time) : undefined, ...(chosen.version === "own" ? node : {}),
    };
  };
  const show = () => {
    const live = liveCluster([{ program: nodeOf(chosen) }], sceneOf(chosen), buttonsOf(chosen.task));
    ({ player } = live);
    if (chosen.time !== undefined) player.setup.moment = chosen.time;
    player.on((/** @type {string} */ what) => { if (what === "trace" && player.isTouched) showInAddress("sandbox", current()); });
    place.replaceChildren(live.element);
  };
  /** Shows other settings, and forgets what the link or the reader has done. */
  const change = (/** @type {Partial<ReturnType<typeof settings>>} */ change) => {
    chosen = { ...chosen, source: undefined, language: undefined, actions: undefined, moves: undefined, time: undefined, until: UNTIL, ...change };
    if (chosen.version === "solution" && !chosen.task.solution.javascript) chosen.version = "start";
    show();
    showInAddress("sandbox", current());
  };
  const choose = (/** @type {string} */ title, /** @type {any} */ value, /** @type {[any, string | number][]} */ choices, /** @type {(value: string) => void} */ act) => {
    const select = h("select", { onchange: () => act(select.value) }, choices.map(([id, text]) => h("option", { value: id, selected: id === value }, text)));
    return h("label", {}, title, select);
  };
  const tasks = choose("Program", "", [], (name) => change({ task: known(name) }));
  tasks.querySelector("select")?.append(...PARTS.filter(({ id }) => ofPart(id).length > 0).map(({ id, title }) => {
    return h("optgroup", { label: title }, ofPart(id).map(({ name, title: words }) => h("option", { value: name, selected: name === chosen.task.name }, words)));
  }));
  /** @type {[string, string][]} */
  const versions = [["start", "Broken"], ["solution", "Solution"], ["own", "My code"]];
  showOrAsk(chosen, place, show);
  return h("div", { class: "sandbox" }, h("h1", {}, "Sandbox"),
    h("p", { class: "about" }, "Run any node from the course in your own cluster. Send requests, cut links, stop nodes, and drag the timeline."),
    h("div", { class: "settings" }, tasks,
      choose("Version", chosen.version, versions.filter(([id]) => id !== "solution" || chosen.task.solution.javascript), (version) => change({ version: /** @type {any} */ (version) })),
      choose("Nodes", chosen.nodeCount, NODES.map((count) => [count, count]), (count) => change({ nodeCount: Number(count) })),
      choose("Latency", chosen.latency, LATENCIES.map((ms) => [ms, `${ms} ms`]), (ms) => change({ latency: Number(ms) })),
      shareSheet("sandbox", current, "The link contains the node, the settings, and everything you have done in the cluster.", "figure/sandbox")),
    place);
}
