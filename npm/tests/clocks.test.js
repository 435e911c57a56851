// A wrong clock does not disturb the windowed counters of other devices.
import assert from "node:assert/strict";
import { test } from "node:test";
import { DayCounter, HourCounter, MinuteCounter, Parts, PnCounter } from "quipu-crdt";

const NOON = Date.UTC(2026, 5, 1, 12);
const HOUR = 3_600_000;
const YEAR = 365 * 24 * HOUR;

let now = NOON;
Date.now = () => now;

/**
 * Runs an action with a clock that is ahead by `lead` milliseconds.
 *
 * @template T
 * @param {number} lead
 * @param {() => T} action
 */
function ahead(lead, action) {
  now = NOON + lead;
  try {
    return action();
  } finally {
    now = NOON;
  }
}

for (const Counter of [MinuteCounter, HourCounter, DayCounter]) {
  test(`${Counter.name}: both devices keep counting, whatever the difference of their clocks`, () => {
    for (const lead of [5000, 11_000, 15_000, 60_000, HOUR, 3 * HOUR, YEAR].flatMap((lead) => [lead, -lead])) {
      const [right, wrong] = [new Counter(), new Counter()];
      const first = right.add(3);
      const shown = [];
      right.subscribe((value) => shown.push(value));

      ahead(lead, () => wrong.join(first));
      right.join(ahead(lead, () => wrong.add(100)));
      right.join(ahead(lead, () => wrong.encode()));
      right.add(2);

      assert.deepEqual([right.value % 100, shown.at(-1), right.late], [5, right.value, 0], `lead ${lead}`);
      assert.ok(ahead(lead, () => wrong.value) >= 100, `lead ${lead}`);
    }
  });
}

test("an early event counts once when it is due", () => {
  const right = new MinuteCounter();
  const own = right.add(3);
  const delta = ahead(15_000, () => new MinuteCounter().add(1));

  assert.deepEqual([right.join(delta), right.join(delta)], [true, false]);
  assert.deepEqual([right.value, right.early, right.at(NOON + 15_000)], [3, 1, 4]);
  assert.deepEqual(right.encode(), own, "a peer must not get the event yet");
  ahead(15_000, () => assert.deepEqual([right.value, right.early, right.join(delta), right.value], [4, 0, false, 4]));
});

test("a device counts again after its clock was corrected, also from a stored state", () => {
  const [running, reloaded] = [new MinuteCounter(), new MinuteCounter()];
  reloaded.join(ahead(YEAR, () => running.add(1)));

  for (const counter of [running, reloaded]) {
    assert.equal(counter.value, 0);
    counter.add(2);
    assert.deepEqual([counter.value, counter.late, counter.early], [2, 0, 1]);
  }
});

test("the other parts of a fast device arrive", () => {
  const [right, fast] = [0, 1].map(() => new Parts({ events: MinuteCounter, likes: PnCounter }));
  right.events.add(3);
  fast.likes.add(1);
  ahead(HOUR, () => fast.events.add(1));

  right.join(ahead(HOUR, () => fast.encode()));
  assert.deepEqual(right.value, { events: 3, likes: 1 });
});
