// A policy's `thresholds` mark shares of a limit, here 80 of 100 units a day. The call that reaches one has a
// "crossing" in its decision, and the hook onThreshold receives it too. The contract of the stores covers the counting;
// this file has the option, the hook, failures, and the coordinations hybrid and gossip.

import assert from "node:assert/strict";
import {
  type Crossing,
  createLimiter,
  fixedWindow,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { test } from "vitest";
import { createSeededRandom } from "../../../simulator/src/world/seeded-random.ts";
import { unitsAt } from "../../src/policy/crossings.ts";
import { Cluster } from "../coordination/gossip/cluster.ts";
import { createHybridNodes } from "../coordination/hybrid/hybrid-nodes.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createSharedStore } from "../support/shared-store.ts";

const quota = fixedWindow({ name: "quota", limit: 100, window: "1d" });
const API = { limits: [quota], thresholds: { quota: ["80%"] } };
/** The time between the checks of a busy key, and of a quiet one. Hybrid must be exact for both. */
const BUSY_AND_QUIET_PAUSES_MS = [1, 3_000];
const request = { policy: "api", key: "k" };

/** Returns a telemetry, and the `used` of the crossings that it has received. */
function recordCrossings() {
  const used: number[] = [];
  return {
    used,
    telemetry: { onThreshold: (crossing: Crossing) => void used.push(crossing.used) },
  };
}

test("thresholds must name a window or a log, and have shares", () => {
  const limits = [quota, tokenBucket({ name: "burst", capacity: 5, refill: "1/s" })];
  const create = (thresholds: unknown) =>
    createLimiter({
      policies: {
        api: { limits, plans: { pro: [{ ...quota, name: "extra" }] }, thresholds } as PolicyOptions,
      },
    });
  create({ extra: [1] });

  for (const [thresholds, field] of [
    [["80%"], ""],
    [{ qouta: [1] }, ".qouta"],
    [{ burst: [1] }, ".burst"],
    [{ quota: "80%" }, ".quota"],
    [{ extra: [1, 80] }, ".extra[1]"],
  ]) {
    assert.throws(() => create(thresholds), { field: `policies.api.thresholds${field}` });
  }
});

test("each whole percentage is reached at its exact number of units", () => {
  for (const limit of [1, 7, 100, 10_000, 999_999, 10 ** 12]) {
    for (let percent = 1; percent <= 100; percent += 1) {
      assert.equal(unitsAt(percent / 100, limit), Math.ceil((percent * limit) / 100));
    }
  }
});

test("the hook receives the crossing of each call once", async () => {
  const { used, telemetry } = recordCrossings();
  const clock = createManualClock();
  const limiter = createLimiter<string>({
    policies: { api: API },
    telemetry,
    clock,
  });

  // Each call has another cost, by which its crossing can be told apart.
  await limiter.check({ ...request, cost: 80 });
  limiter.checkNow({ ...request, key: "now", cost: 81 });
  await limiter.check([{ ...request, key: "list", cost: 82 }, request]);
  await limiter.schedule({ ...request, key: "work", cost: 83 }, () => {});
  clock.advanceMs(86_400_000);
  await limiter.check({ ...request, cost: 84 });

  assert.deepEqual(used, [80, 81, 82, 83, 84]);
});

for (const pauseMs of BUSY_AND_QUIET_PAUSES_MS) {
  test(`under hybrid, a denial reports no threshold, with ${pauseMs} ms between checks`, async () => {
    const { used, telemetry } = recordCrossings();
    const { check, timer, close } = createHybridNodes([quota], API, { telemetry });
    // Two checks take 70 units. All further ones would pass 80, but also 100, and are denied.
    for (let time = 1; time <= 6; time += 1) {
      assert.equal((await check("k", 35)).crossed?.[0]?.used, undefined);
      await timer.advanceMs(pauseMs);
    }
    await close();
    assert.deepEqual(used, []);
  });
}

test("a denied list reports its crossing if another call keeps the count above the threshold", async () => {
  // As in a Redis Cluster, the keys of a list are charged apart, and given back if one of them is denied.
  const store = createSharedStore(createManualClock(), { slots: true });
  const limiter = closeAfterTest(
    createLimiter<string>({
      policies: { api: API },
      store: wrapStore(store),
      telemetry: {},
    }),
  );
  await limiter.check({ ...request, cost: 79 });

  // Each list has its own key, since a cached denial would take nothing.
  // With an id, it charges both keys at once.
  const checkList = (key: string) =>
    limiter.check([request, { ...request, key, cost: 101 }], { id: key });
  assert.equal((await checkList("a")).crossed, undefined);

  // The list's unit is the 80th, and the check adds the 81st before the list is undone.
  const [denied, check] = await Promise.all([checkList("b"), limiter.check(request)]);

  assert.equal(denied.allowed, false);
  assert.equal(denied.crossed?.[0]?.used, 80);
  assert.equal(check.crossed, undefined);
});

test("the hook receives the crossing of a late answer, and none of a fallback", async () => {
  const { used, telemetry } = recordCrossings();
  const settings = { ...API, coordination: "central", onStoreFailure: "local" } as const;
  const { limiter, store, timer, close } = createHybridNodes([quota], settings, { telemetry });
  const reservation = await limiter.reserve({ ...request, key: "held" });

  // All three calls time out, and are answered without the store. It carries them out after it has thawed.
  store.set("hung");
  const answers = Promise.all([
    limiter.check({ ...request, cost: 80 }),
    limiter.check({ ...request, key: "id", cost: 81 }, { id: "a" }),
    limiter.settle(reservation, 82),
  ]);
  await timer.advanceMs(100);
  for (const { crossed } of await answers) assert.equal(crossed, undefined);

  store.set("up");
  store.thaw();
  await timer.advanceMs(5_000);
  assert.deepEqual(used.sort(), [80, 81, 82]);
  await close();
});

for (const pauseMs of BUSY_AND_QUIET_PAUSES_MS) {
  test(`under hybrid, one node reports a crossing at its unit, with ${pauseMs} ms between checks`, async () => {
    const { used, telemetry } = recordCrossings();
    const { check, timer, close } = createHybridNodes([quota], API, { telemetry });
    for (let time = 1; time <= 90; time += 1) {
      assert.equal((await check("k")).crossed?.[0]?.used, time === 80 ? 80 : undefined, `${time}`);
      await timer.advanceMs(pauseMs);
    }
    await close();
    assert.deepEqual(used, [80]);
  });
}

test("under gossip, each node reports a crossing once", async () => {
  const { used, telemetry } = recordCrossings();
  const random = createSeededRandom(17);
  const startUs = Date.UTC(2026, 0, 1, 12) * 1_000;
  const cluster = new Cluster({ policies: { api: API }, nodes: 3, random, startUs, telemetry });
  await cluster.pass(1_000);

  for (let unit = 1; unit <= 90; unit += 1) {
    const node = (unit - 1) % 3;
    const allowedUnits = await cluster.ask(node, request.policy, request.key, 1);
    assert.equal(allowedUnits, 1);
    await cluster.pass(100);
    if (unit === 79) assert.deepEqual(used, [], "still below the threshold");
  }

  assert.deepEqual(
    used.map((units) => units >= 80),
    [true, true, true],
  );
  await cluster.pass(1_000);
  assert.equal((await cluster.nodes[0]!.limiter.peek({ ...request, cost: 0 })).remaining, 10);
});
