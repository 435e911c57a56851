// Keeps a copy of the page's files, so that a reload works offline. The client itself stores the data.

/** The paths of the files, which the build fills in. @type {string[]} */
const FILES = /** @type {any} */ (self).FILES;
const worker = /** @type {{ addEventListener(name: string, listener: (event: any) => void): void }} */ (self);

/** The time after which a stalled download fails the installation, so that `offline.js` can repeat it. */
const INSTALL_TIMEOUT_MS = 60_000;

worker.addEventListener("install", (event) => {
  const requests = FILES.map((path) => new Request(path, { signal: AbortSignal.timeout(INSTALL_TIMEOUT_MS) }));
  event.waitUntil(caches.open("page").then((cache) => cache.addAll(requests)));
});

worker.addEventListener("fetch", (event) => {
  const { pathname, origin } = new URL(event.request.url);
  if (origin !== location.origin || !FILES.includes(pathname)) return;
  event.respondWith(
    fetch(event.request).catch(async () => (await caches.match(pathname)) ?? Response.error()),
  );
});
