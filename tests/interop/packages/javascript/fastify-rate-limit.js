// @fastify/rate-limit: limits for routes
// Needs: the home
// @ts-check
import rateLimit from "@fastify/rate-limit";
import Fastify from "fastify";
import { Redis } from "ioredis";
import { LIMIT, raceLimit } from "./races.js";
import { URL1, URL2, done } from "./sites.js";

/** @type {import("fastify").FastifyInstance[]} */
const apps = [];
for (const url of [URL1, URL2]) {
  const app = Fastify();
  await app.register(rateLimit, { max: LIMIT, timeWindow: "1 minute", redis: new Redis(url) });
  app.get("/", async () => "hello");
  apps.push(app);
}
await raceLimit(async (site) => (await apps[site].inject("/")).statusCode === 200);
done();
