import type { InitInput } from "./classes.js";

/**
 * Loads the WebAssembly module. Call it once before anything else, and wait for it; more calls do nothing.
 *
 * `module` is needed only where the bundler does not find the file by itself. It is the address or the content of a copy of
 * the entry's file: `quipu-crdt/quipu.wasm`, `quipu-crdt/cart/quipu.wasm` or `quipu-crdt/text/quipu.wasm`.
 */
export declare function init(module?: InitInput | Promise<InitInput>): Promise<void>;

export * from "./classes.js";
