// Installs the service worker, which lets a page load offline.
//
// If one file fails to load, the browser drops the worker and does not try again. `navigator.serviceWorker.ready` then never
// settles, and the next reload without a network fails. So the page registers the worker until it is installed.

const MIN_DELAY_MS = 500;
const MAX_DELAY_MS = 30_000;

export async function installServiceWorker() {
  if (!navigator.serviceWorker) return;

  for (let delay = MIN_DELAY_MS; ; delay = Math.min(2 * delay, MAX_DELAY_MS)) {
    try {
      return await install();
    } catch (error) {
      console.warn(`This page cannot load offline yet (${error}). Trying again in ${delay} ms.`);
      await new Promise((resolve) => setTimeout(resolve, delay));
    }
  }
}

async function install() {
  const { installing, waiting, active } = await navigator.serviceWorker.register("/service-worker.js");
  const worker = installing ?? waiting ?? active;

  // The worker's own timeout ends this wait.
  while (worker?.state === "parsed" || worker?.state === "installing") {
    await new Promise((resolve) => worker.addEventListener("statechange", resolve, { once: true }));
  }
  if (!worker || worker.state === "redundant") throw new Error("the service worker has failed to install");
}
