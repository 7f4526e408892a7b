// Simulations reproduce the documented behaviour when the store, a node or the network fails.
//
// A report compares the allowed units with the "ideal": what one limiter that sees every request would allow. Unless a
// test says otherwise, three nodes get 500 requests a second for 6 s. These go to five keys, each with a bucket of 50 a
// second, so the load is twice the limit.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";
import {
  limits,
  ratioToIdeal,
  scenarioOf,
  simulateOne,
  sum,
  unitsBetween,
} from "./standard-scenario.ts";

const failsOpen = { limits, onStoreFailure: "allow" } as const;

for (const fault of ["store-refuses", "store-hangs", "store-freezes"] as const) {
  test(`${fault}: the failure policy answers, and the store after its return`, async () => {
    const faults = [{ fault, at: "2s", for: "2s" }] as const;
    const open = await simulateOne({ open: failsOpen }, { faults, duration: "9s" });
    assert.equal(open.unansweredRequests, 0);
    // The outage meets 1,000 requests. Allowing them all comes to about twice the ideal.
    assert.ok(open.sources["fail-open"]! > 500);
    assert.ok([2, 3].includes(open.worstSecond.second), `second ${open.worstSecond.second}`);
    assert.ok(
      unitsBetween(open, "allowedUnits", [2.5, 4]) >
        1.6 * unitsBetween(open, "idealUnits", [2.5, 4]),
    );
    const ratioAfterOutage = ratioToIdeal(open, [7, 9]);
    assert.ok(
      Math.abs(ratioAfterOutage - 1) < 0.02,
      `after it, ${ratioAfterOutage} of the ideal is allowed`,
    );

    const closed = await simulateOne({ closed: { limits, onStoreFailure: "deny" } }, { faults });
    assert.equal(unitsBetween(closed, "allowedUnits", [2.5, 4]), 0);
    assert.ok(closed.sources["fail-closed"]! > 0);
    assert.ok(closed.deniedEarlyUnits > 200, "what the ideal allowed meanwhile is missed");
  });
}

test("a store that loses its data allows its capacity again", async () => {
  const window = [fixedWindow({ limit: 20, window: "1h" })];
  const faults = [{ fault: "store-refuses", at: "2s", for: "1s" }] as const;
  const policy = { limits: window, onStoreFailure: "deny" } as const;

  const kept = await simulateOne({ kept: policy }, { faults });
  const forgot = await simulateOne(
    { forgot: policy },
    { faults: [{ ...faults[0], forgets: true }] },
  );

  // Five keys get 20 units each, and 20 more from a store that has forgotten them.
  assert.equal(kept.allowedUnits, 100);
  assert.equal(forgot.allowedUnits, 200);
});

test("a node that crashes loses its requests, and later ones go to other nodes", async () => {
  const report = await simulateOne(
    { central: { limits } },
    { faults: [{ fault: "crash", at: "2s", for: "2s", nodes: [1, 2] }] },
  );
  assert.ok(report.lostRequests < 10, "no more than are on their way");
  const answered = sum(Object.values(report.sources));
  assert.equal(answered + report.lostRequests, report.requests);
});

test("while no node is up, all requests are lost", async () => {
  const { lostRequests } = await simulateOne(
    { central: { limits } },
    { faults: [{ fault: "crash", at: "2s", for: "2s" }] },
  );

  assert.ok(lostRequests > 900, `${lostRequests} of about 1,000`);
});

test("a paused node answers when it resumes", async () => {
  const pause = [{ fault: "pause", at: "2s", for: "1s", nodes: [1] }] as const;
  const { latencyMs, unansweredRequests } = await simulateOne(
    { local: { limits, coordination: "local" } },
    { faults: pause },
  );

  assert.ok(latencyMs.max > 900 && latencyMs.max <= 1_000, `${latencyMs.max} ms`);
  assert.equal(unansweredRequests, 0);
});

test("a partitioned node uses its failure policy, and the others the store", async () => {
  for (const lost of ["both", "questions", "answers"] as const) {
    const report = await simulateOne(
      { central: failsOpen },
      { faults: [{ fault: "partition", at: "1s", for: "4s", nodes: [1], lost }] },
    );
    // The 4 s of the partition meet 2,000 requests, and a third of them reach the isolated node.
    const open = report.sources["fail-open"]!;
    assert.ok(open > 500 && open < 800, `${lost}: a third of 2,000, ${open}`);
  }
});

test("nodes that are partitioned from the store use their failure policy, and the report lists the sides", async () => {
  const cut = { fault: "partition", at: "1s", for: "4s", sides: [[1, 2], [3]], store: 1 } as const;
  const { faults, configurations } = await simulate(
    scenarioOf({ central: failsOpen }, { faults: [cut] }),
  );

  const open = configurations[0]!.sources["fail-open"]!;
  assert.ok(open > 500 && open < 800, `a third of 2,000, ${open}`);
  const when = { fromMs: 1_000, untilMs: 5_000 };
  const placed = { nodes: [1, 2, 3], sides: [[1, 2], [3]], storeSide: 1 };
  assert.deepEqual(faults, [{ fault: "partition", ...when, ...placed, lost: "both" }]);
});

test("nodes in another region have a longer latency to the store", async () => {
  const { latencyMs } = await simulateOne(
    { central: { limits, timeout: "500ms" } },
    {
      nodes: { regions: { eu: 2, us: 2 } },
      network: { latencyMs: 1, jitterMs: 0, betweenRegions: { latencyMs: 50, jitterMs: 0 } },
      traffic: [{ rate: 50, keys: { count: 5 }, spread: "round-robin" }],
    },
  );

  // The store is in the first region: 1 ms each way from there, and 50 ms from the other.
  assert.ok(Math.abs(latencyMs.p50 - 2) < 0.1, `${latencyMs.p50} ms`);
  assert.equal(latencyMs.max, 100);
});

test("a clock that is set forward starts a window in memory, but fills no bucket", async () => {
  const step = [{ fault: "clock-step", at: "3s", stepMs: 3_600_000 }] as const;
  const singleNode = { nodes: { count: 1 } };
  const stepped = { ...singleNode, faults: step };

  // Five keys get 10 units each, and 10 more if the step renews their limit.
  for (const { limit, units } of [
    { limit: tokenBucket({ capacity: 10, refill: "10/h" }), units: 50 },
    { limit: fixedWindow({ limit: 10, window: "1h" }), units: 100 },
  ]) {
    const local = { limits: [limit], coordination: "local" } as const;
    assert.equal((await simulateOne({ local }, singleNode)).allowedUnits, 50);
    assert.equal((await simulateOne({ local }, stepped)).allowedUnits, units);
    assert.equal((await simulateOne({ central: { limits: [limit] } }, stepped)).allowedUnits, 50);
  }
});
