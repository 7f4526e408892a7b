// A store that fails over returns exactly to an earlier state, to the microsecond. The checks allow the units that this
// may cost.
//
// In a failover a replica takes over, which lacks the latest writes. The first tests compare such a store with one that
// never got those writes. Then whole simulations show that the lost units are allowed again. The last tests feed
// invented decisions to the check "bound", which must tolerate exactly that many.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import {
  type ConfigurationReport,
  type FaultOptions,
  type Scenario,
  SimulatedNetwork,
  simulate,
  VirtualTime,
  validateScenario,
} from "tidegate-simulator";
import { test } from "vitest";
import { createPolicy } from "../../../tidegate/src/policy/policy.ts";
import { Checkers } from "../../src/checks/checkers.ts";
import type { DecidedRequest, SimulatedNode } from "../../src/world/simulated-node.ts";
import { SimulatedStore } from "../../src/world/simulated-store.ts";
import type { SimulatedStoreState } from "../../src/world/simulated-store-state.ts";
import { connect } from "../../src/world/store-connection.ts";

const START_US = Date.UTC(2026, 0, 1) * 1_000;

interface Fixture {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  readonly store: SimulatedStore;
}

/** `keptMs` has an entry for each failover to come: the time of the last write that the replica has. */
function createStore({ keptMs }: { keptMs: readonly number[] }): Fixture {
  const time = new VirtualTime(START_US);
  const network = new SimulatedNetwork({ time, latencyMs: 1, jitterMs: 0 });
  const failovers = keptMs.map((ms) => ({ keptUs: START_US + 1_000 * ms }));
  const store = new SimulatedStore({ time, network, seed: 1, isRegional: false, failovers });
  return { time, network, store };
}

const bucket = createPolicy("bucket", {
  limits: [tokenBucket({ capacity: 1_000, refill: "7/s" })],
});

/** Takes a unit of a key. */
function take({ time, store }: Fixture, atMs: number, key = "a"): void {
  time.nowUs = START_US + 1_000 * atMs;
  const work = ({ memory }: SimulatedStoreState) => memory.check({ policy: bucket, key, cost: 1 });
  store.execute(work, () => [{ policy: bucket, key, cost: 1 }]);
}

/** Returns the state of a key. */
function peek({ time, store }: Fixture, atMs: number, key = "a") {
  time.nowUs = START_US + 1_000 * atMs;
  return store.execute(({ memory }: SimulatedStoreState) =>
    memory.peek({ policy: bucket, key, cost: 0 }),
  );
}

function failOver(fixture: Fixture, atMs: number): void {
  fixture.time.nowUs = START_US + 1_000 * atMs;
  fixture.store.beginOutage("store-hangs");
  fixture.store.endOutage("replica");
}

test("the promoted replica has all writes up to an instant, and none after it", () => {
  const failing = createStore({ keptMs: [2_500] });
  const expected = createStore({ keptMs: [] });
  for (let atMs = 0; atMs <= 3_000; atMs += 10) {
    take(failing, atMs, atMs % 20 === 0 ? "a" : "b");
    if (atMs <= 2_500) take(expected, atMs, atMs % 20 === 0 ? "a" : "b");
  }

  failOver(failing, 3_000);

  for (const key of ["a", "b", "c"]) {
    assert.deepEqual(peek(failing, 3_001, key), peek(expected, 3_001, key));
  }
  // The last 500 ms had a write every 10 ms, to each key in turn.
  assert.deepEqual(
    [...failing.store.lostUnits],
    [
      ["bucket:b", 25],
      ["bucket:a", 25],
    ],
  );
});

test("several failovers lose the right writes, even after the store lost all its data", () => {
  const failing = createStore({ keptMs: [1_800, 1_100, 2_200, 2_100] });

  // The first failover loses the write at 1,900 ms.
  for (const atMs of [100, 900, 1_000, 1_700, 1_900]) take(failing, atMs);
  failOver(failing, 2_000);
  const afterFirst = createStore({ keptMs: [] });
  for (const atMs of [100, 900, 1_000, 1_700]) take(afterFirst, atMs);
  assert.deepEqual(peek(failing, 2_000), peek(afterFirst, 2_000));

  // The second goes back further than the first.
  take(failing, 2_050);
  failOver(failing, 2_100);
  const afterSecond = createStore({ keptMs: [] });
  for (const atMs of [100, 900, 1_000]) take(afterSecond, atMs);
  assert.deepEqual(peek(failing, 2_100), peek(afterSecond, 2_100));

  // The third keeps only what was written after the store came back empty.
  take(failing, 2_150);
  failing.store.beginOutage("store-refuses");
  failing.store.endOutage("empty");
  take(failing, 2_200);
  failOver(failing, 2_300);
  const afterThird = createStore({ keptMs: [] });
  take(afterThird, 2_200);
  assert.deepEqual(peek(failing, 2_300), peek(afterThird, 2_300));

  // The fourth goes back to before that loss, and nothing returns.
  take(failing, 2_350);
  failOver(failing, 2_400);
  assert.equal(peek(failing, 2_400).remaining, 1_000);
});

test("registrations of nodes are lost in a failover too", () => {
  const failing = createStore({ keptMs: [500] });
  const { store, time } = failing;
  /** Returns the number of nodes that the store then knows. */
  const announce = (atMs: number, name: string) => {
    time.nowUs = START_US + 1_000 * atMs;
    // The registration lasts 5 s. The answer has a row for each list of policies, with the number of nodes second.
    return store.execute((state) => state.announce(name, 5_000, "api"))[0]![1];
  };

  // The replica has the writes up to 500 ms, so it knows "first", but not "second".
  announce(0, "first");
  assert.equal(announce(800, "second"), 2);

  failOver(failing, 1_000);
  assert.equal(announce(1_100, "third"), 2);
});

test("the promoted server needs the scripts again, which costs a call and a round trip", async () => {
  const { store, time } = createStore({ keptMs: [500] });
  const connection = connect(store, 0, (work) => work());
  /** Sends a check, and returns its calls to the store and its duration. A round trip takes 2 ms. */
  const measureCheck = async () => {
    const startUs = time.nowUs;
    const before = store.calls;
    let answeredUs = 0;
    void Promise.resolve(connection.check({ policy: bucket, key: "a", cost: 1 })).then(() => {
      answeredUs = time.nowUs;
    });
    await time.runUntil(startUs + 100_000);
    return { calls: store.calls - before, tookMs: (answeredUs - startUs) / 1_000 };
  };
  assert.deepEqual(await measureCheck(), { calls: 1, tookMs: 2 });

  store.beginOutage("store-hangs");
  store.endOutage("replica");

  assert.deepEqual(await measureCheck(), { calls: 2, tookMs: 4 });
  assert.deepEqual(await measureCheck(), { calls: 1, tookMs: 2 });
});

const hundredAnHour = [fixedWindow({ limit: 100, window: "1h" })];

/** Fifty requests a second of one key, so that a window of a hundred is full after two seconds. */
async function simulateFaults(
  configuration: Scenario["configurations"][string],
  faults: readonly FaultOptions[],
): Promise<ConfigurationReport> {
  const { configurations } = await simulate({
    name: "failover",
    duration: "8s",
    nodes: { count: 3 },
    traffic: [{ rate: 50, arrivals: "constant", keys: ["a"], spread: "round-robin" }],
    configurations: { configuration: { onStoreFailure: "deny", ...configuration } },
    faults,
  });
  return configurations[0]!;
}

test("central: a failover repeats exactly the allowed requests of the lost time", async () => {
  const failover = { fault: "store-refuses", at: "1500ms", for: "500ms", loses: "1s" } as const;

  const { allowedUnits, verdicts } = await simulateFaults({ limits: hundredAnHour }, [failover]);

  // The limit of 100, and the 50 requests of the lost second.
  assert.equal(allowedUnits, 150);
  assert.deepEqual(verdicts[0], {
    check: "bound",
    held: true,
    detail: "1 key within the limits on all nodes together, plus 50 units lost in a failover",
  });
});

test("hybrid: a failover repeats at most the units debited in the lost time", async () => {
  const failover = { fault: "store-hangs", at: "1500ms", for: "500ms", loses: "1s" } as const;
  const hybrid = { limits: hundredAnHour, coordination: "hybrid" } as const;

  const { allowedUnits, verdicts } = await simulateFaults(hybrid, [failover]);

  const { held, detail } = verdicts[0]!;
  const lost = Number(/plus (\d+) units lost in a failover/.exec(detail)![1]);
  assert.ok(held, detail);
  assert.ok(lost >= 30 && lost <= 100, `${lost} of 100 units were debited in a second of two`);
  assert.ok(allowedUnits > 100 && allowedUnits <= 100 + lost, `${allowedUnits}, lost ${lost}`);
});

/** Judges units of one key, allowed by a store that fails over after 5 s without its last second. */
function judgeBound(
  coordination: "central" | "hybrid",
  allowed: readonly { readonly atMs: number; readonly units: number }[],
  lostUnits: ReadonlyMap<string, number> = new Map(),
) {
  const result = validateScenario({
    name: "failover",
    duration: "10s",
    nodes: { count: 1 },
    traffic: [{ rate: 10, keys: ["a"] }],
    configurations: { one: { limits: hundredAnHour, coordination } },
    faults: [{ fault: "store-refuses", at: "5s", for: "1s", loses: "1s" }],
  });
  assert.ok("checked" in result, JSON.stringify(result));
  const { checked: scenario } = result;
  const subject = { scenario, configuration: scenario.configurations[0]!, startUs: START_US };
  const checkers = new Checkers(subject, new VirtualTime(START_US), {
    units: () => ({ units: 0, allowedUnits: 0, idealUnits: 0 }),
    isNeverDeniedByIdeal: () => false,
  });

  for (const { atMs, units: cost } of allowed) {
    const source = coordination === "central" ? "store" : "credit";
    // The checks read only these fields of a decided request.
    checkers.answered({
      request: { atUs: 1_000 * atMs, stream: 0, key: "a", units: cost, node: 0 },
      parts: [{ policy: subject.configuration.policy, key: "a", cost }],
      decision: { allowed: true, source },
      node: { index: 0 },
      decidedUs: START_US + 1_000 * atMs,
    } as unknown as DecidedRequest);
  }

  const nodes: SimulatedNode[] = [];
  const totals = { allowedUnits: 0, idealUnits: 0, lostUnits };
  return checkers.verdicts(nodes, totals).find(({ check }) => check === "bound")!;
}

test("central: one unit more than the lost ones is detected, before and after the failover", () => {
  // The replica has the writes up to 4,000 ms, so it lacks the 40 units.
  const before = [
    { atMs: 4_000, units: 60 },
    { atMs: 4_001, units: 40 },
  ];

  const onlyLostUnits = judgeBound("central", [...before, { atMs: 7_000, units: 40 }]);
  const oneMoreAfter = judgeBound("central", [...before, { atMs: 7_000, units: 41 }]);
  const oneMoreBefore = judgeBound("central", [...before, { atMs: 5_000, units: 1 }]);

  assert.ok(onlyLostUnits.held);
  assert.equal(
    oneMoreAfter.detail,
    '"a" was allowed 1 unit beyond limit simulated on all nodes together, plus 40 units lost in a failover',
  );
  assert.partialDeepStrictEqual(oneMoreBefore, { held: false, atMs: 5_000 });
});

test("hybrid: the allowance is the lost units of the same key, and of no other", () => {
  // The bound tolerates the first 150 units anyway. The later 30 pass only if as many were lost.
  const asked = [
    { atMs: 4_500, units: 150 },
    { atMs: 7_000, units: 30 },
  ];

  assert.ok(judgeBound("hybrid", asked, new Map([["simulated:a", 30]])).held);
  assert.ok(!judgeBound("hybrid", asked, new Map([["simulated:a", 29]])).held);
  assert.ok(!judgeBound("hybrid", asked, new Map([["simulated:b", 30]])).held);
});
