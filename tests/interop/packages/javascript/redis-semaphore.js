// redis-semaphore: mutexes, semaphores
// Needs: the home
// @ts-check
import { Redis } from "ioredis";
import { Mutex, Semaphore } from "redis-semaphore";
import { LIMIT, check, raceLock, together } from "./races.js";
import { URL1, URL2, done } from "./sites.js";

const clients = [new Redis(URL1), new Redis(URL2)];
const once = { acquireAttemptsLimit: 1, refreshInterval: 0, lockTimeout: 60_000 };
const mutexes = clients.map((client) => new Mutex(client, "mutex", once));
await raceLock(
  (site) => mutexes[site].tryAcquire(),
  (site) => mutexes[site].release(),
);
const permits = await together((site) =>
  Promise.all(Array.from({ length: LIMIT }, () => new Semaphore(clients[site], "permits", LIMIT, once).tryAcquire())),
);
check(permits.flat().filter(Boolean).length, LIMIT, "permits of the semaphore");
done();
