// @apollo/utils.keyvadapter: cache of Apollo Server
// @ts-check
import { KeyvAdapter } from "@apollo/utils.keyvadapter";
import KeyvRedis from "@keyv/redis";
import Keyv from "keyv";
import { raceCache } from "./races.js";
import { URL1, URL2, done, until } from "./sites.js";

// @ts-expect-error The adapter has the types of another release of keyv.
const [one, other] = [URL1, URL2].map((url) => new KeyvAdapter(new Keyv(new KeyvRedis(url))));
await one.set("query", "result", { ttl: 60 });
await until(async () => (await other.get("query")) === "result");
await other.delete("query");
await until(async () => (await one.get("query")) === undefined);
const caches = [one, other];
await raceCache(
  (site, value) => caches[site].set("raced", value),
  (site) => caches[site].get("raced"),
);
done();
