// The laws that hold for every type: replicas that received the same deltas are equal, whatever the order; damaged bytes are an
// error or a state, and never stop the module.
import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { generator } from "./random.js";
import { commands, perform, replica, types } from "./replicas.js";

function shuffled(items, random) {
  const left = [...items];
  return items.map(() => left.splice(random(left.length), 1)[0]);
}

/** Lets three replicas change their copies, with some deltas delivered on the way. Returns them with all deltas. */
function execution(type, random, changes = 30) {
  const replicas = ["a@1", "b@2", "c@3"].map((id) => replica(type, id));
  const deltas = [];
  for (let index = 0; index < changes; index++) {
    const here = replicas[random(3)];
    try {
      deltas.push(perform(type, here, commands[type][random(commands[type].length)]));
    } catch (error) {
      assert.ok(error instanceof Error && error.message.length > 10, `${error}`); // refused, such as an empty checkout
    }
    if (deltas.length > 0 && random(2)) here.join(deltas[random(deltas.length)]);
  }
  return { replicas, deltas };
}

for (const type of Object.keys(types)) {
  test(`${type}: replicas converge in any order of deltas`, () => {
    for (let seed = 1; seed <= 40; seed++) {
      const random = generator(seed);
      const { replicas, deltas } = execution(type, random);
      assert.ok(deltas.length > 0);
      for (const each of replicas) for (const delta of shuffled([...deltas, ...deltas], random)) each.join(delta);
      const fresh = replica(type, "d@4");
      fresh.join(replicas[0].encode());
      for (const other of [...replicas.slice(1), fresh]) {
        assert.deepEqual(other.value, replicas[0].value, `seed ${seed}`);
        assert.deepEqual(other.encode(), replicas[0].encode(), `seed ${seed}`);
      }
    }
  });

  test(`${type}: the changes since a version bring a replica up to date`, () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { replicas: [here, there] } = execution(type, generator(seed));
      const whole = replica(type, "d@4");
      for (const each of [here, there]) whole.join(each.encode());
      there.join(here.since(there.version()));
      assert.deepEqual(there.encode(), whole.encode(), `seed ${seed}`);
    }
  });

  test(`${type}: listeners get every change, and a join says whether it had news`, () => {
    const random = generator(3);
    const [here, mirror, there] = ["a@1", "d@4", "b@2"].map((id) => replica(type, id));
    let calls = 0;
    here.observe(({ delta }) => (calls++, mirror.join(delta)));
    for (let round = 0; round < 60; round++) {
      const [before, callsBefore, value] = [here.encode(), calls, here.value];
      const author = random(2) ? here : there;
      try {
        perform(type, author, commands[type][random(commands[type].length)]);
      } catch {
        // refused, such as an empty checkout
      }
      const hadNews = author === there && here.join(there.encode());
      const isChanged = !isDeepStrictEqual(here.encode(), before);
      if (author === there) assert.deepEqual([hadNews, calls - callsBefore], [isChanged, Number(isChanged)]);
      assert.deepEqual([mirror.encode(), mirror.value], [here.encode(), here.value]);
      const fresh = replica(type, "e@5");
      fresh.join(here.encode());
      assert.deepEqual(here.value, fresh.value);
      assert.equal(here.value === value, isDeepStrictEqual(here.value, value), "an unchanged value is the same object");
      assert.equal(here.join(here.encode()), false);
    }
  });

  test(`${type}: damaged bytes are an error or a state`, () => {
    const random = generator(7);
    const bytes = execution(type, random).replicas[0].encode();
    const here = replica(type, "d@4");
    for (let length = 0; length < bytes.length; length++) assert.throws(() => here.join(bytes.slice(0, length)), Error);
    assert.throws(() => here.join(Uint8Array.of(...bytes, 0)), /follow|state/);
    assert.throws(() => here.join(Uint8Array.of(9, ...bytes)), Error);
    assert.deepEqual(here.encode(), replica(type, "d@4").encode(), "a refused state changes nothing");
    for (let round = 0; round < 500; round++) {
      const damaged = Uint8Array.from(bytes);
      damaged[random(bytes.length)] ^= 1 << random(8);
      try {
        replica(type, "d@4").join(damaged);
      } catch (error) {
        assert.ok(error instanceof Error && !(error instanceof WebAssembly.RuntimeError), `${error}`);
      }
    }
  });
}
