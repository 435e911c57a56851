// The entry for those who load the module themselves. Here it is the file beside this script, which webpack and Vite find.
import { loader } from "./loader.js";

export const init = loader(() => new URL("./quipu_js_bg.wasm", import.meta.url));

export * from "./classes.js";
