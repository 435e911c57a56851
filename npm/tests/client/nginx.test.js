// Both examples in Chromium, behind nginx, on two sharded sites. This test needs the built package.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { serve } from "../../../examples/launcher/pages.js";
import { application as notesApplication } from "../../../examples/notes/server.js";
import { application as shopApplication } from "../../../examples/shop/server.js";
import { launch } from "../browser.js";
import { CONFIGURATIONS, behindNginx } from "./deployment.js";
import { click, notes, shop, status } from "./examples.js";
import { profile, tab } from "./pages.js";
import { eventually, redis } from "./support.js";

const TEAS = { sencha: "Sencha", assam: "Assam", oolong: "Oolong", "earl-grey": "Earl Grey", rooibos: "Rooibos", mint: "Mint" };

const browser = await launch();
after(() => browser.close());

/** Deploys an application, and opens a device at each site. */
async function deploy(t, application, configuration) {
  const contexts = [await profile(t, browser), await profile(t, browser)];
  const served = await serve(application, behindNginx(configuration));
  t.after(served.close);

  const devices = await Promise.all(contexts.map((context, index) => tab(context, served.pages[index])));
  const everywhere = ({ shown, stored }, expected) =>
    eventually(() => Promise.all([...devices.map(shown), ...served.sites.map(stored)]), Array(4).fill(expected));

  /** Closes the devices, because nginx logs a WebSocket when it ends, and checks which transport they have used. */
  async function checkTransport() {
    await Promise.all(contexts.map((context) => context.close()));
    const [socket, stream] = ["101 /v1/socket", "200 /v1/events"];
    const [used, unused] = configuration === CONFIGURATIONS.plain ? [stream, socket] : [socket, stream];
    await eventually(() => served.requests().includes(used));
    assert.ok(!served.requests().includes(unused), unused);
  }

  await eventually(() => Promise.all(devices.map(status)), ["Saved at paris", "Saved at tokyo"]);
  return { devices, sites: served.sites, everywhere, checkTransport };
}

for (const [name, configuration] of Object.entries(CONFIGURATIONS)) {
  test(`the shop works with the ${name} configuration`, async (t) => {
    const { devices, sites, everywhere, checkTransport } = await deploy(t, shopApplication, configuration);
    const [phone, laptop] = devices;

    const slots = await Promise.all(Object.keys(TEAS).map((id) => redis(sites[0], "CLUSTER", "KEYSLOT", `likes:${id}`)));
    assert.equal(new Set(slots.map((slot) => slot < 8192)).size, 2, "the likes are in both shards");
    for (const page of devices) for (const tea of Object.values(TEAS)) await click(page, `Like ${tea}`);
    for (const page of devices) await eventually(() => page.locator("#products li output").allTextContents(), Array(6).fill("2"));

    await click(phone, "Add Assam");
    await click(laptop, "Add Mint");
    for (const page of devices) await shop.logIn(page);
    await everywhere(shop, ["2", { assam: 1, mint: 1 }]);

    await phone.context().setOffline(true);
    for (const button of ["Remove Assam", "Like Sencha"]) await click(phone, button);
    await phone.reload();
    await click(laptop, "More Assam");
    await phone.context().setOffline(false);
    await everywhere(shop, ["3", { assam: 1, mint: 1 }]);

    await redis(sites[1], "-c", "DEL", "cart:ada");
    await everywhere(shop, ["3", {}]);
    await checkTransport();
  });

  test(`the notes work with the ${name} configuration`, async (t) => {
    const { devices, everywhere, checkTransport } = await deploy(t, notesApplication, configuration);
    const [ada, ken] = devices;
    await eventually(() => Promise.all(devices.map(notes.peers)), [["Ken"], ["Ada"]]);

    await notes.type(ada, "input", "End", "Trip");
    await notes.type(ken, "textarea", "End", "a map");
    await everywhere(notes, { title: "Trip", body: "a map" });
    await eventually(() => notes.peers(ada), ["Ken, line 1"]);

    await ada.context().setOffline(true);
    await notes.type(ada, "textarea", "Home", "Pack ");
    await ada.reload();
    await notes.type(ken, "textarea", "End", " and tea");
    await ada.context().setOffline(false);
    await everywhere(notes, { title: "Trip", body: "Pack a map and tea" });
    await checkTransport();
  });
}
