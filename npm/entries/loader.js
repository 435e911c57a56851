import load from "./quipu_js.js";

/** @import { InitInput } from "./classes.js" */

/**
 * Returns the function `init`.
 *
 * @param {() => InitInput} standard the module that is loaded if the caller names none
 * @returns {(module?: InitInput | Promise<InitInput>) => Promise<void>}
 */
export function loader(standard) {
  return async (module) => {
    try {
      await load({ module_or_path: module || standard() });
    } catch (error) {
      throw new Error(`the WebAssembly module of quipu-crdt was not found or is damaged (${error}): put a copy of the file ` +
        "quipu.wasm of this entry, such as quipu-crdt/quipu.wasm, beside the page, and pass its address to init()", { cause: error });
    }
  };
}
