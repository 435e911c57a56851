// Each node changes only its own key. The fixed node also changes it before each read.

import { server, swap } from "../figures.js";

/** @type {(cx: any, delta: number) => Promise<void>} */
const changeOwnKey = (cx, delta) =>
  swap(cx.kv("seq-kv"), cx.me, { count: 0, version: 0 }, (old) => ({ count: old.count + delta, version: old.version + 1 }));

/** @param {{ hasFence: boolean }} settings */
const counter = ({ hasFence }) => server({
  async add({ delta }, cx) {
    await changeOwnKey(cx, delta);
    return {};
  },
  async read(_request, cx) {
    if (hasFence) await changeOwnKey(cx, 0);
    let value = 0;
    for (const key of cx.nodes) value += (await cx.read(key, { count: 0 })).count;
    return { value };
  },
});

export const broken = counter({ hasFence: false });
export const fixed = counter({ hasFence: true });
