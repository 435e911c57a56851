// The server's side of the WebSocket, without the client: its rights and limits are those of the HTTP routes.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, test } from "node:test";
import WebSocket from "ws";
import { PASSWORD, Site } from "../../../examples/launcher/site.js";
import { eventually, redis, tokenFor } from "./support.js";

const ORIGIN = "https://shop.example";
const [paris] = await Site.startCluster(["paris"], [ORIGIN]);
after(() => paris.kill());

/** Deltas of a `GSet`. */
const [MILK, TEA] = ["AQQBBG1pbGs=", "AQQBA3RlYQ=="];
const SOURCE = "/v1/sources/source-0123456789";

/** Opens a socket. `ask` resolves to the status and body of a reply, and `notices` has all other lines. */
async function open(t) {
  const socket = new WebSocket(`${paris.url}/v1/socket`, { origin: ORIGIN });
  t.after(() => socket.terminate());
  await once(socket, "open");

  const [replies, notices] = [new Map(), []];
  let unfinished = "";
  socket.on("message", (data) => {
    const lines = (unfinished + data).split("\n");
    unfinished = lines.pop();
    for (const line of lines.filter(Boolean)) {
      const [, id, status, body] = /^\d+ (\d+) (\w+) ?(.*)/s.exec(line);
      if (id === "0") notices.push(line);
      else replies.get(Number(id))([Number(status), body && JSON.parse(body)]);
    }
  });

  const ask = (text, channel = 1) =>
    new Promise((resolve) => {
      replies.set(replies.size + 1, resolve);
      for (const [piece] of `${channel} ${replies.size} ${text}\n`.matchAll(/.{1,16000}/gs)) socket.send(piece);
    });
  const status = async (text, channel) => (await ask(text, channel))[0];
  return { socket, ask, status, notices };
}

/** Changes a setting for one test. */
async function configure(t, name, value) {
  const [, previous] = (await redis(paris, "CONFIG", "GET", name)).split("\n");
  await redis(paris, "CONFIG", "SET", name, value);
  t.after(() => redis(paris, "CONFIG", "SET", name, previous));
}

async function metric(name) {
  const response = await fetch(`${paris.url}/metrics`, { headers: { authorization: `Bearer ${PASSWORD}` } });
  return Number(new RegExp(`^${name}\\S* (\\d+)`, "m").exec(await response.text())[1]);
}

test("a page of another origin gets no socket, and a proxy that drops the upgrade is told", async () => {
  const [error] = await once(new WebSocket(`${paris.url}/v1/socket`, { origin: "https://other.example" }), "error");
  assert.match(error.message, /403/);

  const response = await fetch(`${paris.url}/v1/socket`);
  assert.deepEqual([response.status, (await response.json()).cure.includes("Upgrade")], [426, true]);
});

test("a channel needs a valid credential, and has only its own rights", async (t) => {
  const { status, notices } = await open(t);
  const upload = `post /v1/states/theirs {"delta":"${MILK}"}`;
  assert.equal(await status(upload), 400);
  for (const credential of ["", "wrong", `${tokenFor()}x`]) assert.equal(await status(`auth ${credential}`), 401);
  assert.equal(await status(upload), 400);

  assert.equal(await status(`auth ${tokenFor({ read: ["theirs"], write: ["mine"] })}`), 204);
  assert.equal(await status(`auth ${PASSWORD}`, 2), 204);
  assert.equal(await status(upload, 2), 200);

  const refused = [
    upload,
    `post /v1/states/theirs {"deltas":["${TEA}"]}`,
    "compare /v1/states/secret ",
    'post /v1/presence/secret {"client":"client-0123456789","number":1,"value":1}',
  ];
  for (const request of refused) assert.equal(await status(request), 403, request);
  for (const request of ['post /v1/commands ["FLUSHALL"]', "post /metrics {}", 'watch {"prefix":[""]}']) {
    assert.equal(await status(request), 400, request);
  }
  assert.equal(await status('post /v1/states/../commands ["FLUSHALL"]'), 404);

  assert.equal(await status('watch {"key":["secret"],"state":["secret"]}'), 204);
  await eventually(() => notices.map((line) => line.includes("NOPERM")), [true, true]);
  assert.equal(await redis(paris, "QUIPU.STATE", "GET", "theirs"), '["milk"]');
});

test("a new token takes rights away and gives them, and another user's ends the watch", async (t) => {
  const { status, notices } = await open(t);
  const auth = (user, key) => status(`auth ${tokenFor({ user, read: [key, "kept"] })}`);
  const take = async (count) => (await eventually(() => notices.length, count), notices.splice(0).join("\n"));

  await auth("ada", "first");
  await status('watch {"key":["first","second","kept"]}');
  await take(3);
  await auth("ada", "second");
  assert.match(await take(2), /^(?=.*"key":"first")(?=.*NOPERM)(?=.*"key":"second","type":"none")/s);

  await redis(paris, "MSET", "first", "1", "second", "2");
  assert.match(await take(1), /"key":"second"/);
  await status('unwatch {"key":["second"]}');
  await redis(paris, "MSET", "second", "3", "kept", "4");
  assert.match(await take(1), /"key":"kept"/);

  await auth("bob", "second");
  assert.equal(await take(1), "1 0 ended");
});

test("an expired token gets no events and no replies", async (t) => {
  const { status, notices } = await open(t);
  await status(`auth ${tokenFor({ write: ["*"], seconds: 2 })}`);
  await status('watch {"key":["expiring"]}');
  await eventually(() => notices.at(-1), "1 0 expired");

  await redis(paris, "SET", "expiring", "1");
  assert.equal(await status("compare /v1/states/expiring "), 401);
  assert.equal(notices.at(-1), "1 0 expired");
  await status(`auth ${tokenFor()}`);
  await eventually(() => notices.at(-1).includes('"value":"1"'));
});

test("the limits on sizes hold, and the socket survives them", async (t) => {
  await configure(t, "http-max-key-size", "10");
  const { ask, status } = await open(t);
  await status(`auth ${tokenFor()}`);
  const [, { generation }] = await ask(`post /v1/states/small {"delta":"${MILK}"}`);
  const select = () => void ask(`select /v1/states/small ${generation}`);
  select();
  assert.equal(await status(`delta ${TEA}`), 413);

  for (const size of [100_000, 1_000_000]) assert.equal(await status(`post ${SOURCE} ${" ".repeat(size)}{}`), 413);
  assert.equal(await status(`delta ${MILK}`), 400, "the long line may have selected another state");
  select();
  assert.deepEqual(await ask(`delta ${MILK}`), [200, { news: false, generation }]);
});

test("the limits on rates, keys, streams and channels hold", async (t) => {
  await configure(t, "http-client-streams", "1");
  const { status } = await open(t);
  for (const channel of [1, 2]) await status(`auth ${tokenFor({ user: "busy", write: ["*"] })}`, channel);
  const watch = (first, count) => `watch ${JSON.stringify({ key: Array.from({ length: count }, (_, at) => `k${first + at}`) })}`;
  assert.deepEqual([await status(watch(0, 999)), await status(watch(998, 3))], [204, 400]);
  assert.equal(await status(watch(0, 1), 2), 429);

  const channels = Array.from({ length: 99 }, (_, at) => status(`auth ${PASSWORD}`, 3 + at));
  assert.deepEqual((await Promise.all(channels)).slice(-2), [204, 400]);

  await configure(t, "http-client-rate", "1");
  for (const [request, most] of [['post /v1/states/rated {"version":""}', 10], ["compare /v1/states/rated ", 100]]) {
    await status(`auth ${tokenFor({ user: request, write: ["*"] })}`, 2);
    const statuses = await Promise.all(Array.from({ length: 300 }, () => status(request, 2)));
    const allowed = statuses.filter((status) => status === 200).length;
    assert.ok(allowed >= most / 10 && allowed <= most, `${allowed} of ${request}`);
  }
});

test("a socket is closed when it is idle or breaks the protocol, and leaves no client behind", async (t) => {
  await eventually(() => metric("quipu_http_sockets"), 0);
  await configure(t, "http-timeout", "1");
  await once((await open(t)).socket, "close");

  for (const message of ["no tag\n", Buffer.from("1 1 close\n"), "x".repeat(70_000)]) {
    const { socket, status } = await open(t);
    await status(`auth ${tokenFor()}`);
    await status('watch {"key":["left"]}');
    await status(`post ${SOURCE} {"first":1,"commands":[["INCR","left"]]}`);
    assert.equal(await metric("quipu_http_sockets"), 1);
    socket.on("error", () => {}).send(message);
    await new Promise((resolve) => socket.on("close", resolve));
  }
  await eventually(async () => (await redis(paris, "CLIENT", "LIST")).split("\n").length, 1);
  assert.deepEqual([await metric("quipu_http_sockets"), await metric("quipu_http_event_streams")], [0, 0]);
});
