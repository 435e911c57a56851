// The world of a program: Maelstrom's protocol, one JSON message per line on stdin and stdout.

import { Console } from "node:console";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

import { Member, errorName } from "./member.js";
import { dropJobs, whenJobsWait } from "./task.js";

const ANSWER_WITHIN = 1000;
const DISK = "node.json";

let member = null;
let identity = null;
let count = 0;
/** The messages that arrived before `init`. */
const early = [];
const requests = new Map();
const questions = new Set();

const now = () => performance.now();
const write = (dest, body) => process.stdout.write(`${JSON.stringify({ src: identity.me, dest, body })}\n`);

const host = {
  send: write,
  reply(number, body) {
    const { src, msg_id } = requests.get(number);
    requests.delete(number);
    write(src, { ...body, in_reply_to: msg_id });
  },
  ask(service, body) {
    const question = ++count;
    questions.add(question);
    write(service, { ...body, msg_id: question });
    setTimeout(() => answer(question, "timeout", "no answer in time"), ANSWER_WITHIN);
    return question;
  },
  timer(ms) {
    const number = ++count;
    setTimeout(() => member.timer(now(), number), ms);
    return number;
  },
  persist(value) {
    writeFileSync(`${DISK}.new`, JSON.stringify(value));
    renameSync(`${DISK}.new`, DISK);
  },
  log: (text) => process.stderr.write(`${text}\n`),
};

function answer(question, error, value) {
  if (questions.delete(question)) member.answer(now(), question, error, value);
}

function start(load, { src, body }) {
  identity = { me: body.node_id, nodes: body.node_ids };
  const node = load();
  write(src, { type: "init_ok", in_reply_to: body.msg_id });
  member = new Member({ node: () => node }, host, { ...identity, seed: Math.floor(Math.random() * 2 ** 32) });
  member.start(now(), existsSync(DISK) ? JSON.parse(readFileSync(DISK, "utf8")) : null);
  early.splice(0).forEach(receive);
}

function receive({ src, body }) {
  if (identity.nodes.includes(src)) return member.peer(now(), src, body);
  const { msg_id, in_reply_to, ...content } = body;
  if (in_reply_to !== undefined) {
    const error = body.type === "error" ? errorName(body.code) : null;
    return answer(in_reply_to, error, error ? body.text : body.value);
  }
  requests.set(++count, { src, msg_id });
  member.request(now(), count, content);
}

/**
 * Passes each line of stdin to a function, and exits at the end. This takes a fraction of the time of `node:readline`.
 * @param {(text: string) => void} handle
 */
function readLines(handle) {
  let rest = "";
  process.stdin.setEncoding("utf8");
  process.stdin.on("data", (text) => {
    const lines = text.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) handle(line);
  });
  process.stdin.on("end", () => {
    if (rest) handle(rest);
    process.stdout.write("", () => process.exit());
  });
}

/**
 * Runs a node until stdin ends.
 * @param {() => Function} load returns the learner's function
 */
export function serve(load) {
  // In virtual time, one process serves many nodes in turn.
  member = identity = null;
  count = early.length = 0;
  requests.clear();
  questions.clear();
  dropJobs();

  // Stdout is the network.
  globalThis.console = new Console(process.stderr);
  whenJobsWait(() => queueMicrotask(() => member.resume(now())));
  process.on("unhandledRejection", (error) => member.rejected(now(), error));

  readLines((text) => {
    const message = JSON.parse(text);
    if (member) receive(message);
    else if (message.body.type === "init") start(load, message);
    else early.push(message);
  });
}
