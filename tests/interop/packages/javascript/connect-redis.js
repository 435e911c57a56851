// connect-redis: sessions of express-session
// @ts-check
import assert from "node:assert/strict";
import { RedisStore } from "connect-redis";
import express from "express";
import session from "express-session";
import { createClient } from "redis";
import { raceCache } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

/**
 * Starts an application that counts visits, and returns its address.
 * @param {string} url
 * @returns {Promise<string>}
 */
async function application(url) {
  const client = await createClient({ url }).connect();
  const app = express();
  const store = new RedisStore({ client, prefix: "myapp:" });
  app.use(session({ store, resave: false, saveUninitialized: false, secret: "keyboard cat" }));
  app.get("/", (request, response) => {
    const visits = /** @type {{ visits?: number }} */ (request.session);
    visits.visits = (visits.visits ?? 0) + 1;
    response.send(String(visits.visits));
  });
  app.get("/name", (request, response) => {
    const user = /** @type {{ name?: unknown }} */ (request.session);
    user.name = request.query.name ?? user.name;
    response.send(user.name);
  });
  return new Promise((resolve) => {
    const server = app.listen(0, "127.0.0.1", () => {
      const address = /** @type {import("node:net").AddressInfo} */ (server.address());
      resolve(`http://127.0.0.1:${address.port}`);
    });
  });
}

const [one, other] = [await application(URL1), await application(URL2)];
const first = await fetch(one);
const cookie = (first.headers.get("set-cookie") ?? "").split(";")[0];
assert.equal(await first.text(), "1");
await until(async () => Number(await (await fetch(other, { headers: { cookie } })).text()) > 1);
/** @type {(site: number, query: string) => Promise<string>} */
const visit = async (site, query) => (await fetch(`${[one, other][site]}/name${query}`, { headers: { cookie } })).text();
await raceCache(
  (site, value) => visit(site, `?name=${value}`),
  (site) => visit(site, ""),
);
done();
