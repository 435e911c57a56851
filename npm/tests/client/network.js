// A proxy in front of a site, which fails on demand. It understands both transports.
import { createServer, request } from "node:http";
import { text } from "node:stream/consumers";
import WebSocket, { WebSocketServer } from "ws";
import { listen } from "../../../examples/launcher/site.js";

/** Starts a proxy. The fields of the result switch faults on and off. */
export async function network(t, site, { hasWebSocket = true } = {}) {
  const held = [];
  const sockets = new Set();
  const link = {
    isDown: false,
    /** False while the proxy refuses WebSockets. */
    hasWebSocket,
    /** Called with the URL and body of each POST. "request" loses it, and "reply" loses its response. */
    lose: () => undefined,
    /** Delays the "events", or the "replies" to POSTs, until `release`. */
    holding: undefined,
    /** The status of all responses, as from a proxy whose site is down. */
    status: undefined,
    /** The URLs of the POSTs, without those that ask for events. */
    posts: [],
    /** The number of open WebSockets. */
    webSockets: 0,
    /** The bytes between the client and the proxy so far, in both directions. */
    get bytes() {
      return [...sockets].reduce((sum, socket) => sum + socket.bytesRead + socket.bytesWritten, 0);
    },
    release() {
      link.holding = undefined;
      held.splice(0).forEach((send) => send());
    },
    cut() {
      link.isDown = true;
      sockets.forEach((socket) => socket.destroy());
    },
  };
  const pass = (kind, send) => (link.holding === kind ? held.push(send) : send());

  const server = createServer((incoming, response) => forwardRequest(site, link, pass, incoming, response));
  server.on("connection", (socket) => sockets.add(socket));
  const upgrader = new WebSocketServer({ noServer: true });
  server.on("upgrade", (incoming, socket, head) => {
    socket.on("error", () => {});
    if (link.isDown || link.status || !link.hasWebSocket) return socket.destroy();

    const far = new WebSocket(`${site.url}${incoming.url}`, { origin: incoming.headers.origin });
    far.on("error", () => socket.destroy());
    socket.on("close", () => far.terminate());
    far.on("open", () => upgrader.handleUpgrade(incoming, socket, head, (near) => forwardLines(link, pass, near, far)));
  });

  link.url = `http://127.0.0.1:${await listen(server)}`;
  t.after(() => (link.cut(), server.close()));
  return link;
}

async function forwardRequest(site, link, pass, incoming, response) {
  const body = await text(incoming).catch(() => undefined);
  if (body === undefined) return;

  const { method, headers, url } = incoming;
  const isEvents = method === "POST" && url === "/v1/events";
  const isPost = method === "POST" && !isEvents;
  const lost = isPost ? link.lose(url, body) : undefined;
  if (link.isDown || lost === "request") return response.destroy();
  if (link.status && url !== "/health") return response.writeHead(link.status).end();
  if (isPost) link.posts.push(url);

  const kind = isPost ? "replies" : isEvents ? "events" : "other";
  const outgoing = request(site.url + url, { method, headers, agent: false }, (reply) => {
    if (lost) return response.destroy();
    response.writeHead(reply.statusCode, reply.headers);
    reply.on("data", (chunk) => pass(kind, () => response.write(chunk)));
    reply.on("end", () => pass(kind, () => response.end())).on("error", () => response.destroy());
  });
  response.on("close", () => outgoing.destroy());
  outgoing.on("error", () => response.destroy()).end(body);
}

function forwardLines(link, pass, near, far) {
  link.webSockets++;
  near.on("error", () => {}).on("close", () => link.webSockets--);
  far.on("close", () => near.terminate());

  /** The fault for the reply of each POST, by its channel and ID. */
  const fates = new Map();
  const selected = new Map();
  onLines(near, (line) => {
    const [channel, id, verb, ...words] = line.split(" ");
    if (verb === "select") selected.set(channel, words[0]);
    const [url, body] = postOf(verb, words, selected.get(channel));

    const lost = url && link.lose(url, body);
    if (lost === "request") return near.terminate();
    if (url) fates.set(`${channel} ${id}`, lost), link.posts.push(url);
    sendLine(far, line);
  });
  onLines(far, (line) => {
    const [channel, id, word] = line.split(" ", 3);
    if (fates.get(`${channel} ${id}`)) return near.terminate();
    const kind = fates.has(`${channel} ${id}`) ? "replies" : word === "event" ? "events" : "other";
    pass(kind, () => sendLine(near, line));
  });
}

/** Returns the URL and the body of the POST that a line stands for, if it does. */
function postOf(verb, [first, ...rest], selected) {
  if (verb === "post") return [first, rest.join(" ")];
  if (verb === "compare") return [first, JSON.stringify({ version: rest[0] })];
  return verb === "delta" ? [selected, JSON.stringify({ delta: first })] : [];
}

function onLines(socket, receive) {
  let unfinished = "";
  socket.on("message", (data) => {
    const lines = String(data).split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop();
    for (const line of lines) if (socket.readyState === WebSocket.OPEN) receive(line);
  });
}

function sendLine(socket, line) {
  for (const [piece] of `${line}\n`.matchAll(/.{1,10000}/gsu)) socket.send(piece);
}
