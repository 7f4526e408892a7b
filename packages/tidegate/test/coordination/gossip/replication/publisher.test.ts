// Checks only add to the numbers of a key. Once in each round, the publisher copies those that have changed into the
// key's register: this node's running total, which its peers fetch. A register also has the key's demand, its rate of
// requests, and the windows in which its units were allowed.
//
// Each write raises the node's version, which starts at 1. A register's id is the version of its first write. A round
// is 100 ms of a manual clock, which starts at the beginning of a minute.

import assert from "node:assert/strict";
import { test } from "vitest";
import { decodeDemand } from "../../../../src/coordination/gossip/counts/demand.ts";
import { startWindows } from "../../../../src/coordination/gossip/replication/own-windows.ts";
import { Publisher } from "../../../../src/coordination/gossip/replication/publisher.ts";
import { MAX_SENT_UNITS } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "../../../../src/index.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { nodeStateOf } from "../messages.ts";
import { createRig } from "../rig.ts";

/** The units of a window that holds all units of its register. */
const ALL_UNITS = Number.POSITIVE_INFINITY;
/** Demand is an average over this time. */
const AVERAGE_MS = 500;
const bucket = tokenBucket({ capacity: 100, refill: "100/s" });
const minute = fixedWindow({ limit: 100, window: "1m" });

function createPublisher(limits: readonly Limit[] = [bucket], { keysPerRound = 1_000 } = {}) {
  const rig = createRig(limits);
  const ownState = nodeStateOf("00000000000000aa");
  const publisher = new Publisher(rig.context, ownState, keysPerRound);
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
  const runRound = (milliseconds = 100) => {
    rig.clock.advanceMs(milliseconds);
    publisher.publish(rig.steady());
  };
  const activateKey = (name: string) => {
    const { keys } = rig.context;
    keys.findOrAdd("api", name).policy = rig.policy;
    return keys.activate("api", name);
  };
  return { ...rig, ownState, publisher, allow, runRound, activateKey };
}

function repeat(times: number, step: () => void): void {
  for (let time = 0; time < times; time += 1) step();
}

test("a key is sent only if its sum has changed", () => {
  const { ownState, key, allow, runRound } = createPublisher();
  runRound();
  assert.equal(ownState.version, 1);

  allow(5);
  runRound();
  assert.equal(ownState.version, 2);
  assert.equal(key.lastRegister!.units, 5);
  assert.equal(key.lastRegister!.levelOf(0), 0);

  allow(-2);
  runRound();
  assert.equal(ownState.version, 3);
  assert.equal(key.lastRegister!.units, 3);
});

/** Creates a publisher whose key has had 100 units a second for three seconds. */
function createBusyPublisher() {
  const rig = createPublisher();
  repeat(30, () => {
    rig.allow(10);
    rig.runRound();
  });
  /** Returns the units a second that a peer reads from the last report, when that has this age. */
  const reportedDemand = ({ ageMs }: { ageMs: number }) =>
    decodeDemand(rig.key.lastRegister!.demand, ageMs / AVERAGE_MS);
  return { ...rig, reportedDemand };
}

test("the reported demand is about the recent rate", () => {
  const { key, reportedDemand } = createBusyPublisher();

  const demand = reportedDemand({ ageMs: 0 });

  assert.ok(Math.abs(demand - 100) < 15, `${demand} a second`);
  assert.ok(!key.demand.isIdle);
});

test("when requests stop, the demand decays on the peers without a report in each round", () => {
  const { ownState, runRound, reportedDemand } = createBusyPublisher();
  const { version } = ownState;
  const rounds = 5;

  repeat(rounds, runRound);

  assert.ok(ownState.version - version < rounds);
  assert.ok(reportedDemand({ ageMs: 100 * rounds }) < 60, "it has fallen by over 40 %");
});

test("after 1.3 s without requests a key has no demand, and is no longer published", () => {
  const { ownState, key, runRound, reportedDemand } = createBusyPublisher();

  repeat(13, runRound);
  assert.equal(key.demand.unitsPerSecond, 0);
  assert.equal(reportedDemand({ ageMs: 1_300 }), 0);
  assert.equal(key.demand.isIdle, true);

  const { version } = ownState;
  repeat(50, runRound);
  assert.equal(ownState.version, version);
});

test("a demand above the largest that can be sent counts as that, so that busy nodes share equally", () => {
  const { ownState, key, allow, runRound } = createPublisher([
    fixedWindow({ limit: 1e14, window: "1d" }),
  ]);
  repeat(9, () => {
    allow(1e12);
    runRound();
  });

  assert.equal(key.demand.unitsPerSecond, decodeDemand(key.lastRegister!.demand));
  assert.equal(key.lastRegister!.units, 9e12);
  assert.equal(ownState.version, 1 + 9);
});

test("if more keys changed than fit in a round, the hottest go first, and all are sent eventually", () => {
  const { ownState, publisher, allow, runRound, activateKey } = createPublisher([bucket], {
    keysPerRound: 10,
  });
  const cold = activateKey("cold");
  const keys = Array.from({ length: 30 }, (_, index) => activateKey(`hot:${index}`));
  allow(1, cold);
  for (const [index, key] of keys.entries()) allow(index < 10 ? 64 : 2, key);

  runRound();
  assert.equal(publisher.waiting, 31 - 10);
  assert.ok(keys.slice(0, 10).every((key) => key.lastRegister !== undefined));
  assert.equal(cold.lastRegister, undefined);

  let rounds = 0;
  for (; cold.lastRegister === undefined && rounds < 200; rounds += 1) {
    for (const key of keys) allow(16, key);
    runRound();
  }
  assert.ok(rounds > 0 && rounds < 60, `${rounds} rounds`);

  publisher.publishAll(ownState.asOf + 1);
  assert.equal(publisher.waiting, 0);
  for (const key of keys) assert.equal(key.lastRegister!.units, key.units);
});

// Windows

test("windows roll: units belong to the current window or to the one before", () => {
  const { key, allow, runRound, steady, clock } = createPublisher([minute]);
  allow(7);
  runRound();
  assert.deepEqual(key.lastRegister!.windows, [
    { startedAt: steady() - 100_000, present: ALL_UNITS, before: 0 },
  ]);

  clock.advanceMs(59_900);
  allow(4);
  runRound();
  assert.deepEqual(key.lastRegister!.windows, [
    { startedAt: steady() - 100_000, present: 4, before: 7 },
  ]);

  clock.advanceMs(120_000);
  allow(1);
  runRound();
  assert.deepEqual(
    key.lastRegister!.windows.map(({ present, before }) => ({ present, before })),
    [{ present: 1, before: 0 }],
    "two windows later nothing is of the one before",
  );
});

test("after a clock step back, units stay in the current window", () => {
  const { key, allow, runRound, clock } = createPublisher([minute]);
  allow(7);
  runRound();

  clock.setUs(clock.now() - 600_000_000);
  allow(1);

  assert.equal(key.windows[0]!.start, clock.now() - (clock.now() % 60_000_000));
  const unitsBeforeWindow = key.windows[0]!.base;
  assert.equal(key.units - unitsBeforeWindow, 7 + 1);
});

// When a register ends

test("after a change of the number of limits, unsent units are sent", () => {
  const { ownState, key, allow, runRound } = createPublisher([minute]);
  allow(7);
  runRound();
  const oldRegister = key.lastRegister!;

  key.counted.policy = createPolicy("api", { limits: [minute, bucket] });
  allow(2);
  runRound();

  assert.notEqual(key.lastRegister, oldRegister);
  assert.equal(key.lastRegister!.units, 2);
  assert.equal(key.lastRegister!.limitCount, 2);
  assert.equal(key.lastRegister!.windows[0]!.present, ALL_UNITS);
  assert.equal(ownState.log.size, 2);
  assert.equal(oldRegister.demand, 0);
});

test("a register is continued until it is closed or has expired, and the next one has the later units", () => {
  const { ownState, key, context, allow, runRound } = createPublisher([
    slidingWindow({ limit: 9, window: "1m" }),
  ]);
  const publish = (units: number, afterMs = 100) => {
    allow(units);
    runRound(afterMs);
    const { id, units: total } = key.lastRegister!;
    return { id, units: total };
  };

  // A register expires 2.25 windows after its last write. Compaction closes it at once.
  assert.deepEqual(publish(3), { id: 2, units: 3 });
  assert.deepEqual(publish(1, 100_000), { id: 2, units: 4 });

  context.keys.compact(ownState, ownState.version);
  assert.deepEqual(publish(2), { id: 4, units: 2 });
  assert.deepEqual(publish(1, 300_000), { id: 5, units: 1 });
});

test("a key that becomes active again continues the windows of its register", () => {
  const { key, context, allow, runRound, activateKey } = createPublisher([minute]);
  allow(7);
  runRound(60_000);
  allow(4);
  runRound();

  // The key becomes idle, and only its register stays.
  context.keys.filterActive(() => false);
  const reactivated = activateKey("k");
  allow(1, reactivated);
  runRound();

  assert.equal(reactivated.lastRegister, key.lastRegister);
  assert.deepEqual(
    reactivated.lastRegister!.windows.map(({ present, before }) => ({ present, before })),
    [{ present: 4 + 1, before: 7 }],
  );
});

test("a total that grows too large for messages is continued in a new register", () => {
  const { key, allow, runRound } = createPublisher();
  allow(5);
  // A register is replaced at half of the largest total that a message can have.
  key.units = MAX_SENT_UNITS / 2 - 3;
  runRound();
  const oldRegister = key.lastRegister!;

  allow(10);
  runRound();

  assert.notEqual(key.lastRegister, oldRegister);
  assert.equal(key.lastRegister!.units, 10);
});

test("a key that no longer uses gossip is not sent", () => {
  const { ownState, key, allow, runRound } = createPublisher();
  allow(5);

  key.counted.policy = undefined;
  runRound();
  assert.equal(ownState.version, 1);

  repeat(20, runRound);
  assert.ok(key.demand.isIdle);
});
