// A page in Chromium whose script is bundled from this package and its development dependencies.
import { once } from "node:events";
import { createServer } from "node:http";
import { after } from "node:test";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { launch } from "../browser.js";

/**
 * Serves a page with a module of this directory or of an esbuild plugin, whose exports become globals. `errors` has what the
 * page throws or logs.
 */
export async function openPage(module, plugins = []) {
  const contents = `import * as all from "./${module}"; Object.assign(globalThis, all);`;
  const resolveDir = fileURLToPath(new URL(".", import.meta.url));
  const [browser, { outputFiles }] = await Promise.all([launch(), build({ stdin: { contents, resolveDir }, bundle: true, write: false, plugins })]);

  const html = `<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,"><body><script src="/page.js"></script>`;
  const server = createServer(({ url }, response) => {
    const isScript = url === "/page.js";
    response.writeHead(200, { "content-type": isScript ? "text/javascript" : "text/html" }).end(isScript ? outputFiles[0].text : html);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  after(async () => {
    await browser.close();
    server.close();
  });

  const page = await browser.newPage();
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  // A message without arguments is the browser's own, such as that of a refused request.
  page.on("console", (message) => message.type() === "error" && message.args().length > 0 && errors.push(message.text()));
  return { page, errors, origin: `http://127.0.0.1:${server.address().port}` };
}
