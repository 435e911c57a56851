// The application's own server: it serves a page, and signs tokens.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { basename, extname } from "node:path";
import { fileURLToPath } from "node:url";
import { sign } from "../../npm/client/token.js";
import { Site, TOKEN_SECRET, listen } from "./site.js";

/** @import { Grant } from "../../npm/client/token.js" */

/**
 * @typedef {object} Application
 * @property {URL} directory has `index.html`, `page.js` and `page.css`
 * @property {Grant | ((user: string | null) => Grant)} grant the rights of a visitor
 * @property {string[]} [settings] further flags of each site
 */

/**
 * @typedef {object} Deployment
 * @property {string[]} pages the address of the application, for each site
 * @property {string[]} urls the address at which a page reaches each site
 * @property {Site[]} sites
 * @property {() => Promise<unknown>} close
 */

const PACKAGE = fileURLToPath(new URL("../../npm/", import.meta.url));
const SITES = ["paris", "tokyo"];

/** @type {Record<string, string>} */
const MEDIA_TYPES = { "": "text/html", ".css": "text/css", ".js": "text/javascript" };

/**
 * Bundles scripts and style sheets as an application's build would. Returns the files by their paths.
 *
 * @param {URL[]} entries
 * @param {Record<string, string>} [define] the values of global constants
 * @returns {Promise<Record<string, string>>}
 */
async function bundle(entries, define) {
  // An application would install `quipu-crdt`. Here it is resolved from within the package.
  /** @type {(builder: any) => void} */
  const setup = (builder) =>
    builder.onResolve({ filter: /^quipu-crdt/ }, (/** @type {any} */ { path, kind, pluginData }) =>
      pluginData ? undefined : builder.resolve(path, { kind, resolveDir: PACKAGE, pluginData: true }),
    );
  /** @type {{ outputFiles: { path: string, text: string }[] }} */
  const { outputFiles } = await createRequire(PACKAGE)("esbuild").build({
    entryPoints: entries.map((entry) => fileURLToPath(entry)),
    bundle: true,
    splitting: true,
    minify: true,
    format: "esm",
    outdir: "dist",
    write: false,
    define,
    plugins: [{ name: "package", setup }],
  });
  return Object.fromEntries(outputFiles.map(({ path, text }) => [`/${basename(path)}`, text]));
}

/**
 * Starts sites that the pages reach without a proxy.
 *
 * @param {string[]} names
 * @param {string[]} pages the address of the application's server, for each site
 * @param {string[]} settings further flags of each site
 * @returns {Promise<Deployment>}
 */
async function direct(names, pages, settings) {
  const sites = await Site.startCluster(names, pages, settings);
  const close = () => Promise.all(sites.map((site) => site.kill()));
  return { pages, urls: sites.map(({ url }) => url), sites, close };
}

/**
 * Starts two sites, and serves the application once for each. Each page prefers its own site.
 *
 * The pages have different ports, so a browser keeps their storage apart, like that of two devices.
 *
 * @param {Application} application
 * @param {typeof direct} [deploy] starts the sites
 */
export async function serve({ directory, grant, settings = [] }, deploy = direct) {
  const html = readFileSync(new URL("index.html", directory), "utf8");
  const files = await bundle([new URL("page.js", directory), new URL("page.css", directory)]);
  const constants = { "self.FILES": JSON.stringify(["/", ...Object.keys(files)]) };
  Object.assign(files, await bundle([new URL("service-worker.js", import.meta.url)], constants));
  const servers = SITES.map(() => createServer());
  const addresses = (await Promise.all(servers.map(listen))).map((port) => `http://127.0.0.1:${port}`);
  const closeServers = () => servers.forEach((server) => server.close().closeAllConnections());
  const deployment = await deploy(SITES, addresses, settings).catch((error) => {
    closeServers();
    throw error;
  });
  servers.forEach((server, index) => {
    const [urls, names] = [deployment.urls, SITES].map((list) => (index === 0 ? list : [...list].reverse()));
    const attributes = `data-sites="${urls}" data-names="${names}"`;
    /** @type {Record<string, string>} */
    const own = { ...files, "/": html.replace("<body", `<body ${attributes}`) };
    server.on("request", ({ url = "/" }, response) => {
      const [path, query] = url.split("?");
      if (path === "/token") {
        // A real application takes the user from its session, and never from the address.
        const rights = typeof grant === "function" ? grant(new URLSearchParams(query).get("user")) : grant;
        return response.writeHead(200, { "cache-control": "no-store" }).end(sign(TOKEN_SECRET, rights));
      }
      if (!Object.hasOwn(own, path)) return response.writeHead(404).end();
      response
        .writeHead(200, { "content-type": `${MEDIA_TYPES[extname(path)]}; charset=utf-8` })
        .end(own[path]);
    });
  });
  const close = async () => {
    closeServers();
    await deployment.close();
  };
  return { ...deployment, close };
}
