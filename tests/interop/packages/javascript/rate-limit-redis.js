// rate-limit-redis: limits of express-rate-limit
// Needs: the home
// @ts-check
import { rateLimit } from "express-rate-limit";
import express from "express";
import { RedisStore } from "rate-limit-redis";
import { createClient } from "redis";
import { LIMIT, raceLimit } from "./races.js";
import { URL1, URL2, done } from "./sites.js";

/**
 * Starts an application with a limit, and returns its address.
 * @param {string} url
 * @returns {Promise<string>}
 */
async function application(url) {
  const client = await createClient({ url }).connect();
  const app = express();
  const store = new RedisStore({ sendCommand: (...words) => client.sendCommand(words) });
  app.use(rateLimit({ windowMs: 60_000, limit: LIMIT, store }));
  app.get("/", (_, response) => void response.send("hello"));
  return new Promise((resolve) => {
    const server = app.listen(0, "127.0.0.1", () => {
      const address = /** @type {import("node:net").AddressInfo} */ (server.address());
      resolve(`http://127.0.0.1:${address.port}`);
    });
  });
}

const addresses = [await application(URL1), await application(URL2)];
await raceLimit(async (site) => (await fetch(addresses[site])).ok);
done();
