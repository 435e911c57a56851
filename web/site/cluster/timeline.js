// The controls of a cluster: play, single steps, speed, and a timeline over a picture of all messages.

import { h, iconButton, svg } from "../dom.js";
import { BEAT } from "./film.js";

const PLAY = "M4 2.5v11l9-5.5z", PAUSE = "M4 3h3v10H4zM9 3h3v10H9z";
const BACK = "M12 3v10L5 8zM3 3h1.6v10H3z", NEXT = "M4 3v10l7-5zM11.4 3H13v10h-1.6z", AGAIN = "M8 3a5 5 0 1 0 4.9 4h-1.7A3.4 3.4 0 1 1 8 4.6V7l4-3.2L8 .5z";
const SPEEDS = [["0.05", "very slow"], ["0.2", "slow"], ["0.5", "medium"], ["1", "real time"]];
const ROW = 17;

/** Returns the controls of a player. With the name of a `figure`, they link to its own page. */
export function timeline(player, figure) {
  const play = iconButton(PLAY, "Play", () => {
    player.isTouched = true;
    if (player.isPlaying) player.pause();
    else player.play();
  }, { class: "icon play" });
  const clock = h("output", { class: "clock" }, "0 ms");
  const range = h("input", { type: "range", min: 0, max: player.setup.until, step: 1, value: 0, "aria-label": player.isStory ? "Position in the run" : "Time in milliseconds",
    oninput: () => {
      const time = Number(range.value);
      player.isTouched = true;
      player.pause();
      player.seek(time);
    } });
  const speed = h("select", { "aria-label": "Speed", onchange: () => { player.speed = Number(speed.value); } },
    SPEEDS.map(([value, name]) => h("option", { value, selected: Number(value) === player.speed }, name)));
  const picture = svg("svg", { preserveAspectRatio: "none", "aria-hidden": "true" });
  const labels = h("div", { class: "labels", "aria-hidden": "true" });
  const track = h("div", { class: "track" }, picture, labels, range);
  const update = (what) => {
    element.hidden = player.isByHand;
    if (player.isByHand) return;
    if (what === "trace") {
      drawMessages(track, picture, player);
      labels.replaceChildren(...labelsOf(player));
    }
    range.max = player.setup.until;
    range.value = player.time;
    clock.textContent = player.isStory ? `step ${Math.floor(player.time / BEAT)}` : `${Math.round(player.time)} ms`;
    play.querySelector("path").setAttribute("d", player.isPlaying ? PAUSE : PLAY);
    play.setAttribute("aria-label", player.isPlaying ? "Pause" : "Play");
  };
  const element = h("div", { class: "timeline" },
    track,
    h("div", { class: "controls" },
      play,
      iconButton(BACK, "Previous event", () => player.step(-1)),
      iconButton(NEXT, "Next event", () => player.step(1)),
      clock, !player.isStory && speed,
      !player.isStory && iconButton(AGAIN, "Start over without your changes", () => player.reset().then(() => player.replay())),
      figure && h("a", { class: "embed", href: `#/figure/${figure}`, title: "Open this figure on its own page, for embedding" }, "Embed")));
  player.on(update);
  update("trace");
  return element;
}

const kindOf = ({ arrived, news }) => (arrived === null ? "lost" : news ? "news" : "old");

/** The names of the rows, and a word for each request and fault. */
function labelsOf({ traces: [{ nodes, stores }], setup: { actions, until } }) {
  const rows = [...nodes, ...stores];
  const top = (name) => `top: ${ROW * rows.indexOf(name) + 3}px`;
  const names = rows.map((name, at) => h("b", { style: `${top(name)}; --dye: var(--dye-${at % 6})` }, name));
  const all = actions.map(({ at, node, request, cut, heal, kill, restart }) => {
    const [name, word] = request ? [node, tickWord(request)] : [kill ?? restart ?? (cut ?? heal)[0], cut ? "cut" : heal ? "healed" : kill ? "stopped" : "started"];
    return { at, name, word, isFault: cut || kill };
  });
  const words = all.map(({ at, name, word, isFault }) => {
    const next = all.find((other) => other.name === name && other.at > at)?.at ?? until;
    return h("span", { class: isFault ? "fault" : null, style: `${top(name)}; --at: ${at / until}; --room: ${(next - at) / until}` }, h("i", {}, word));
  });
  return [...names, ...words];
}

const tickWord = ({ type, delta }) => (delta === undefined ? type.split("_")[0] : delta < 0 ? `−${-delta}` : `+${delta}`);

/** Draws a row for each node, and a line for each message from its sender to its receiver. */
function drawMessages(track, picture, player) {
  const { nodes, stores, messages } = player.traces[0];
  const { until, actions } = player.setup;
  const rows = [...nodes, ...stores];
  const y = (name) => ROW * (rows.indexOf(name) + 0.5) + 3;
  const line = ({ from, to, sent, end, arrived }) => {
    const target = arrived === null ? (y(from) + y(to)) / 2 : y(to);
    return `M${sent} ${y(from)}L${end} ${target}`;
  };
  const paths = (kind) => messages.filter((message) => kindOf(message) === kind).map(line).join("");
  picture.setAttribute("viewBox", `0 0 ${until} ${rows.length * ROW + 6}`);
  track.style.setProperty("--height", `${rows.length * ROW + 6}px`);
  // The names stand before the timeline, so that they hide no event.
  track.style.setProperty("--names", `${Math.max(...rows.map((name) => name.length)) * 7 + 6}px`);
  const requests = actions.filter((action) => action.request).map(({ at, node }) => `M${at} ${y(node) - 4}v8`);
  picture.replaceChildren(
    svg("path", { class: "rows", d: rows.map((name) => `M0 ${y(name)}H${until}`).join("") }),
    ...["old", "news", "lost"].map((kind) => svg("path", { class: kind, d: paths(kind) })),
    svg("path", { class: "asked", d: requests.join("") }));
}
