// @ts-check
// Converts the story of a failing run into a trace for the cluster figure. Each sentence gets the same length of time.

import { isSameTime } from "../../engine/attribution.js";
import { latest, nodeNames } from "./trace.js";

/**
 * @typedef {import("../types.d.ts").Line} Line
 * @typedef {import("../types.d.ts").Memory} Memory
 */

/** The time of one sentence, in milliseconds of the figure. */
export const BEAT = 400;

const isNode = (/** @type {string} */ name) => /^n\d+$/.test(name);
const isClient = (/** @type {string} */ name) => /^c\d+$/.test(name);
const timeOf = (/** @type {number} */ index) => (index + 1) * BEAT;

/**
 * Returns the scene of a story: its length, its requests and crashes, and the marked step as its telling moment.
 * @param {import("../types.d.ts").Story} failure
 */
export function sceneOfStory({ story, seeds, inputs }) {
  const lines = story.filter(({ outcome }) => !outcome);
  const requests = lines.flatMap(({ messages }, index) => messages.filter(({ from }) => isClient(from)).flatMap((arrow) => {
    const request = bodyOf(arrow, inputs);
    return request ? [{ at: timeOf(index), node: arrow.to, request, client: arrow.from, arrived: arrow.ended }] : [];
  }));
  const faults = inputs.filter(({ kind }) => kind !== "message").map(({ at, kind, to }) => {
    return { at: timeOf(lines.filter((line) => line.at < at).length), [kind === "crash" ? "kill" : "restart"]: to };
  });

  const guilty = lines.findIndex((line) => line.guilty);
  const until = Math.max(1, lines.length) * BEAT;
  return { nodeCount: seeds.length, latency: 0, until, moment: guilty < 0 ? until : timeOf(guilty), actions: /** @type {any[]} */ ([...requests, ...faults]) };
}

/**
 * Returns the trace of a story, with its sentences as the events. Without `memory`, the nodes show only their values.
 * @param {import("../types.d.ts").Story} failure
 * @param {Memory | null} memory
 */
export function traceOfStory(failure, memory) {
  const { story, seeds, inputs } = failure;
  const lines = story.filter(({ outcome }) => !outcome);
  const { actions } = sceneOfStory(failure);

  const marks = lines.map((line, index) => marksOf(line, index, { inputs, actions, memory }));

  const events = lines.map(({ text, guilty, messages: [arrow] }, index) => {
    const step = arrow && memory?.steps.find(({ at, node, from }) => at === arrow.ended && node === arrow.to && (from ?? arrow.from) === arrow.from);
    const words = `${/^n\d|^\w+-kv/.test(text) ? text : text[0].toUpperCase() + text.slice(1)}.`;
    const call = arrow && !arrow.lost ? { from: arrow.from, node: arrow.to } : undefined;
    return { at: timeOf(index), words, call, ...marks[index], isGuilty: guilty, step: step && { ...step, at: timeOf(index) } };
  });

  const states = nodeNames(seeds.length).flatMap((node) => {
    const own = memory?.states.filter((state) => state.node === node) ?? [];
    // A sentence can have the time of a message's sending, and it shows the effect.
    const ends = lines.map(({ at, messages }) => Math.max(at, ...messages.filter(({ to }) => to === node).map(({ ended }) => ended)));
    return own.length === 0 ? [] : [own[0], ...ends.map((end, index) => ({ ...latest(own, end), at: timeOf(index) }))];
  });

  const readings = lines.flatMap(({ values = {} }, index) => Object.entries(values).map(([node, text]) => {
    return { node, at: timeOf(index), body: { type: "read_ok", value: /^-?\d+$/.test(text) ? Number(text) : text } };
  }));

  const replies = lines.flatMap(({ messages }, index) => messages.flatMap(({ to, reply }) => {
    const request = actions.findLastIndex(({ at, client }) => client === to && at <= timeOf(index));
    return reply && request >= 0 ? [{ request, at: timeOf(index), body: JSON.parse(reply) }] : [];
  }));

  const steps = events.flatMap(({ step }) => step ?? []);
  return { events, steps, states: [...states, ...storeStates(lines, inputs)], readings, replies, messages: messagesOf(lines, inputs, marks), problem: null };
}

/**
 * Returns the index of the request that a sentence belongs to, and an ID if it tells of a call to a store.
 * @param {Line} line
 * @param {number} index
 * @param {{ inputs: import("../types.d.ts").Input[], actions: any[], memory: Memory | null }} run
 * @returns {{ callId?: string, request?: number }}
 */
function marksOf({ messages: [arrow] }, index, { inputs, actions, memory }) {
  const requestThat = (/** @type {(action: any) => boolean} */ matches) => {
    const found = actions.findLastIndex((action) => action.request && action.at <= timeOf(index) && matches(action));
    return found < 0 ? undefined : found;
  };
  if (!arrow || (isNode(arrow.from) && isNode(arrow.to))) return {};
  if (isClient(arrow.from) || isClient(arrow.to)) return { request: requestThat(({ client }) => client === arrow.from || client === arrow.to) };

  const { msg_id: number } = JSON.parse(inputOf(arrow, inputs)?.body ?? "{}");
  const call = memory?.calls?.find(({ node, question, sent }) => node === arrow.from && question === number && isSameTime(sent, arrow.sent));
  return { callId: String(index), request: requestThat(({ node, arrived }) => node === arrow.from && arrived === call?.requested) };
}

/**
 * Returns the messages between nodes and stores. Each leaves after the last sentence before its sending.
 * @param {Line[]} lines
 * @param {import("../types.d.ts").Input[]} inputs
 * @param {ReturnType<typeof marksOf>[]} marks
 */
function messagesOf(lines, inputs, marks) {
  return lines.flatMap(({ messages }, index) => messages.flatMap((arrow, position) => {
    const { from, to, lost } = arrow;
    if (isClient(from) || isClient(to)) return [];

    // A request to a store and its answer share a sentence.
    const end = timeOf(index) - (messages.length - 1 - position) * (BEAT / 2);
    const sent = position > 0 ? end - BEAT / 2 : timeOf(lines.slice(0, index).findLastIndex(({ at }) => at <= arrow.sent));
    const kind = isNode(from) && isNode(to) ? "peer" : "service";
    return [{ from, to, sent, end, kind, ...marks[index], arrived: lost ? null : end, news: true, body: bodyOf(arrow, inputs) ?? { type: "", text: arrow.label } }];
  }));
}

/**
 * Returns the content of the stores after each change that one accepts. That is halfway to the sentence's time.
 * @param {Line[]} lines
 * @param {import("../types.d.ts").Input[]} inputs
 */
function storeStates(lines, inputs) {
  /** @type {Record<string, object>} */
  const stores = {};
  return lines.flatMap(({ messages: [asked, answer], store }, index) => {
    const request = answer && /^(write|cas)_ok/.test(answer.label) && bodyOf(asked, inputs);
    if (!request || (store && store.state < store.newest)) return [];
    stores[asked.to] = { ...stores[asked.to], [request.key]: request.type === "cas" ? request.to : request.value };
    return [{ node: asked.to, at: timeOf(index) - BEAT / 2, state: stores[asked.to] }];
  });
}

/**
 * Returns the body of a message that has arrived.
 * @param {import("../types.d.ts").Arrow} arrow
 * @param {import("../types.d.ts").Input[]} inputs
 */
function bodyOf(arrow, inputs) {
  const text = inputOf(arrow, inputs)?.body;
  if (!text) return null;
  const { msg_id: _id, in_reply_to: _answered, ...body } = JSON.parse(text);
  return body;
}

/**
 * @param {import("../types.d.ts").Arrow} arrow
 * @param {import("../types.d.ts").Input[]} inputs
 */
function inputOf({ from, to, ended }, inputs) {
  return inputs.find((input) => input.at === ended && input.from === from && input.to === to);
}
