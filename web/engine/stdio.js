// The world of a downloaded program: Maelstrom's protocol, one JSON message per line on stdin and stdout.
//
// `node` is the learner's function, which stands above this text in the program.

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";

import { Member } from "./member.js";
import { whenJobsWait } from "./task.js";

const ANSWER_WITHIN = 1000;
const DISK = "node.json";
const CODES = { 0: "timeout", 20: "key-does-not-exist", 21: "key-already-exists", 22: "precondition-failed" };

let member = null;
let identity = null;
let count = 0;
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

/** The node starts with the first message after `init`. Before, others may not be ready for its messages. */
function start() {
  member = new Member({ node: () => node }, host, { ...identity, seed: Math.floor(Math.random() * 2 ** 32) });
  member.start(now(), existsSync(DISK) ? JSON.parse(readFileSync(DISK, "utf8")) : null);
}

whenJobsWait(() => queueMicrotask(() => member.resume(now())));

createInterface({ input: process.stdin }).on("line", (text) => {
  const { src, body } = JSON.parse(text);
  const { msg_id, in_reply_to, ...content } = body;
  if (body.type === "init") {
    identity = { me: body.node_id, nodes: body.node_ids };
    return write(src, { type: "init_ok", in_reply_to: msg_id });
  }
  if (!member) start();
  if (identity.nodes.includes(src)) return member.peer(now(), src, content);
  if (in_reply_to !== undefined) {
    const error = body.type === "error" ? (CODES[body.code] ?? "unavailable") : null;
    return answer(in_reply_to, error, error ? body.text : body.value);
  }
  requests.set(++count, { src, msg_id });
  member.request(now(), count, content);
});
