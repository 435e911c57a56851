// graphql-redis-subscriptions: subscriptions of GraphQL
// @ts-check
import { RedisPubSub } from "graphql-redis-subscriptions";
import { measure, raceMessages, together } from "./races.js";
import { PORT1, PORT2, done } from "./sites.js";

const engines = [PORT1, PORT2].map((port) => new RedisPubSub({ connection: { host: "127.0.0.1", port } }));
/** @type {string[][]} */
const received = [[], []];
await together((site) => engines[site].subscribe("CHANGED", (message) => received[site].push(String(message))));
await raceMessages((site, message) => engines[site].publish("CHANGED", message), received);
await measure("publish", (site) => engines[site].publish("CHANGED", "message"));
done();
