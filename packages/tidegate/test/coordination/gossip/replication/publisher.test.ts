// The messages of a node about its keys: changed ones only, the busiest first, each in its window.

import assert from "node:assert/strict";
import { test } from "vitest";
import { decodeDemand } from "../../../../src/coordination/gossip/counts/demand.ts";
import { startWindows } from "../../../../src/coordination/gossip/replication/own-windows.ts";
import { Publisher } from "../../../../src/coordination/gossip/replication/publisher.ts";
import { MAX_SENT_UNITS } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { fixedWindow, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { nodeStateOf } from "../messages.ts";
import { createRig } from "../rig.ts";

/** The units of a window that holds all units of its register. */
const ALL = Number.POSITIVE_INFINITY;
const bucket = tokenBucket({ capacity: 100, refill: "100/s" });
const minute = fixedWindow({ limit: 100, window: "1m" });

function createPublisher(limits = [bucket] as Parameters<typeof createRig>[0], maxKeys = 1_000) {
  const rig = createRig(limits);
  const own = nodeStateOf("00000000000000aa");
  const publisher = new Publisher(rig.context, own, maxKeys);
  /** Counts units of a key as allowed, or as refunded if they are negative. */
  const allow = (units: number, key = rig.key) => {
    key.demand.isIdle = false;
    startWindows(rig.context, key, key.counted.policy!);
    key.demand.requested += Math.max(units, 0);
    key.units += units;
    if (units > 0)
      rig.store.check({ policy: key.counted.policy!, key: key.counted.name, cost: units });
  };
  /** Lets time pass, and publishes the changed keys. */
  const round = (milliseconds = 100) => {
    rig.clock.advanceMs(milliseconds);
    publisher.publish(rig.steady());
  };
  const keyOf = (name: string) => {
    const { keys } = rig.context;
    keys.findOrAdd("api", name).policy = rig.policy;
    return keys.activate("api", name);
  };
  return { ...rig, own, publisher, allow, round, keyOf };
}

test("a key is sent only if its sum has changed", () => {
  const { own, key, allow, round } = createPublisher();
  round();
  assert.equal(own.version, 1);

  allow(5);
  round();
  assert.equal(own.version, 2);
  assert.equal(key.lastRegister!.units, 5);
  assert.equal(key.lastRegister!.levelOf(0), 0);

  allow(-2);
  round();
  assert.equal(own.version, 3);
  assert.equal(key.lastRegister!.units, 3);
});

test("demand is the mean of half a second, and decays without an update", () => {
  const { own, key, allow, round } = createPublisher();
  for (let time = 0; time < 30; time += 1) {
    allow(10);
    round();
  }

  const demand = decodeDemand(key.lastRegister!.demand);
  assert.ok(Math.abs(demand - 100) < 15, `${demand} a second`);
  assert.ok(!key.demand.isIdle);

  const { version } = own;
  for (let time = 0; time < 5; time += 1) round();
  assert.ok(own.version - version <= 4);
  assert.ok(decodeDemand(key.lastRegister!.demand, 1) < 60, "demand decays without an update");

  for (let time = 0; time < 8; time += 1) round();
  assert.equal(key.demand.unitsPerSecond, 0);
  assert.equal(decodeDemand(key.lastRegister!.demand, 2.6), 0);
  assert.equal(key.demand.isIdle, true);

  const last = own.version;
  for (let time = 0; time < 50; time += 1) round();
  assert.equal(own.version, last, "an idle key is not published");
});

test("a demand above the largest that can be sent counts as that, so that busy nodes share equally", () => {
  const { own, key, allow, round } = createPublisher([fixedWindow({ limit: 1e14, window: "1d" })]);
  for (let time = 0; time < 9; time += 1) {
    allow(1e12);
    round();
  }

  assert.equal(key.demand.unitsPerSecond, decodeDemand(key.lastRegister!.demand));
  assert.equal(key.lastRegister!.units, 9e12);
  assert.equal(own.version, 10);
});

test("if more keys changed than fit in a round, the hottest go first, and all are sent eventually", () => {
  const { own, publisher, allow, round, keyOf } = createPublisher([bucket], 10);
  const cold = keyOf("cold");
  const keys = Array.from({ length: 30 }, (_, index) => keyOf(`hot:${index}`));
  allow(1, cold);
  for (const [index, key] of keys.entries()) allow(index < 10 ? 64 : 2, key);

  round();
  assert.equal(publisher.waiting, 21);
  assert.ok(keys.slice(0, 10).every((key) => key.lastRegister !== undefined));
  assert.equal(cold.lastRegister, undefined);

  let rounds = 0;
  for (; cold.lastRegister === undefined && rounds < 200; rounds += 1) {
    for (const key of keys) allow(16, key);
    round();
  }
  assert.ok(rounds > 0 && rounds < 60, `${rounds} rounds`);

  publisher.publishAll(own.asOf + 1);
  assert.equal(publisher.waiting, 0);
  for (const key of keys) assert.equal(key.lastRegister!.units, key.units);
});

test("windows roll: units belong to the current window or to the one before", () => {
  const { key, allow, round, steady, clock } = createPublisher([minute]);
  allow(7);
  round();
  assert.deepEqual(key.lastRegister!.windows, [
    { startedAt: steady() - 100_000, present: ALL, before: 0 },
  ]);

  clock.advanceMs(59_900);
  allow(4);
  round();
  assert.deepEqual(key.lastRegister!.windows, [
    { startedAt: steady() - 100_000, present: 4, before: 7 },
  ]);

  clock.advanceMs(120_000);
  allow(1);
  round();
  assert.deepEqual(
    key.lastRegister!.windows.map(({ present, before }) => ({ present, before })),
    [{ present: 1, before: 0 }],
    "two windows later nothing is of the one before",
  );
});

test("after a clock step back, units stay in the current window", () => {
  const { key, allow, round, clock } = createPublisher([minute]);
  allow(7);
  round();

  clock.setUs(clock.now() - 600_000_000);
  allow(1);

  assert.equal(key.windows[0]!.start, clock.now() - (clock.now() % 60_000_000));
  assert.equal(key.units - key.windows[0]!.base, 8);
});

test("after a change of the number of limits, unsent units are sent", () => {
  const { own, key, allow, round } = createPublisher([minute]);
  allow(7);
  round();
  const before = key.lastRegister!;

  key.counted.policy = createPolicy("api", { limits: [minute, bucket] });
  allow(2);
  round();

  assert.notEqual(key.lastRegister, before);
  assert.equal(key.lastRegister!.units, 2);
  assert.equal(key.lastRegister!.limitCount, 2);
  assert.equal(key.lastRegister!.windows[0]!.present, ALL);
  assert.equal(own.log.size, 2);
  assert.equal(before.demand, 0);
});

test("a register is continued until it is closed or has expired, and the next one has the later units", () => {
  const { own, key, context, allow, round } = createPublisher([
    slidingWindow({ limit: 9, window: "1m" }),
  ]);
  const publish = (units: number, afterMs = 100) => {
    allow(units);
    round(afterMs);
    const { id, units: total } = key.lastRegister!;
    return { id, units: total };
  };

  assert.deepEqual(publish(3), { id: 2, units: 3 });
  assert.deepEqual(publish(1, 100_000), { id: 2, units: 4 });

  context.keys.compact(own, own.version);
  assert.deepEqual(publish(2), { id: 4, units: 2 });
  assert.deepEqual(publish(1, 300_000), { id: 5, units: 1 });
});

test("a key that becomes active again continues the windows of its register", () => {
  const { key, context, allow, round, keyOf } = createPublisher([minute]);
  allow(7);
  round(60_000);
  allow(4);
  round();

  context.keys.filterActive(() => false);
  const again = keyOf("k");
  allow(1, again);
  round();

  assert.equal(again.lastRegister, key.lastRegister);
  assert.deepEqual(
    again.lastRegister!.windows.map(({ present, before }) => ({ present, before })),
    [{ present: 5, before: 7 }],
  );
});

test("a sum that exceeds the maximum starts again", () => {
  const { key, allow, round } = createPublisher();
  allow(5);
  key.units = MAX_SENT_UNITS / 2 - 3;
  round();
  const before = key.lastRegister!;

  allow(10);
  round();

  assert.notEqual(key.lastRegister, before);
  assert.equal(key.lastRegister!.units, 10);
});

test("a key that no longer uses gossip is not sent", () => {
  const { own, key, allow, round } = createPublisher();
  allow(5);

  key.counted.policy = undefined;
  round();
  assert.equal(own.version, 1);

  for (let time = 0; time < 20; time += 1) round();
  assert.ok(key.demand.isIdle);
});
