// While their store is down, nodes can each enforce a share of a limit: its units divided by the number of nodes,
// rounded down, but at least one. partOfLimit() divides one limit, and shareOfPolicy() a whole policy. Both work on
// limits whose options are parsed into numbers, which numbersOf() provides.

import assert from "node:assert/strict";
import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { describe, test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { shareOfPolicy } from "../../../src/policy/shares/node-share.ts";
import { partOfLimit } from "../../../src/policy/shares/share.ts";
import { hardLimit } from "../../support/any-limit.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { numbersOf } from "../../support/numbers-of.ts";

const nodeCount = fc.integer({ min: 1, max: 10 });

const shareOfLimit = (limit: Limit, nodes: number) => partOfLimit(numbersOf(limit), 1, nodes);

test("units are divided and rounded down to at least 1; window, ttl and name stay", () => {
  const table: [limit: Limit, nodes: number, units: number][] = [
    [fixedWindow({ limit: 10, window: "1m", name: "a" }), 1, 10],
    [fixedWindow({ limit: 10, window: "1m", name: "a" }), 3, 3],
    [slidingWindow({ limit: 10, window: "1m", soft: true }), 10, 1],
    [slidingLog({ limit: 10, window: "1m" }), 11, 1],
    [calendarWindow({ limit: 1_000, per: "month", timeZone: "Europe/Berlin" }), 7, 142],
    [concurrency({ limit: 5, ttl: "30s" }), 2, 2],
  ];
  for (const [limit, nodes, units] of table) {
    assert.deepEqual(shareOfLimit(limit, nodes), { ...numbersOf(limit), limit: units });
  }
});

test("the refill rate of a bucket is divided exactly, even if its capacity cannot be", () => {
  const rateOf = (limit: ReturnType<typeof shareOfLimit>) => {
    assert.ok("periodUs" in limit);
    return { limit: limit.limit, unitUs: limit.periodUs / limit.units };
  };
  const bucket = tokenBucket({ capacity: 100, refill: "10/s", name: "b", soft: true });

  // The whole bucket regains a unit every 100 ms, so one of N nodes does every N × 100 ms.
  assert.deepEqual(rateOf(shareOfLimit(bucket, 4)), { limit: 25, unitUs: 400_000 });
  assert.deepEqual(rateOf(shareOfLimit(bucket, 200)), { limit: 1, unitUs: 20_000_000 });
  const { algorithm, name, soft } = shareOfLimit(bucket, 4);
  assert.deepEqual({ algorithm, name, soft }, { algorithm: "token-bucket", name: "b", soft: true });

  const queue = shareOfLimit(leakyBucket({ rate: "3/s", queue: 9 }), 3);
  assert.deepEqual(rateOf(queue), { limit: 3, unitUs: 1_000_000 });
  assert.equal(queue.algorithm, "leaky-bucket");
});

test("a bucket that fills slowly has a share that is exact in a double", () => {
  const bucket = tokenBucket({ capacity: 1, refill: "1/30d" });
  const share = shareOfLimit(bucket, 10_000);
  assert.equal(share.limit, 1);
  assert.ok(Number.isSafeInteger(share.windowUs) && share.windowUs >= numbersOf(bucket).windowUs);
});

test("all shares together are at most the limit, or one unit for each node", async () => {
  await fc.assert(
    fc.property(hardLimit, fc.integer({ min: 1, max: 10_000 }), (limit, nodes) => {
      const share = shareOfLimit(limit, nodes);
      assert.ok(Number.isInteger(share.limit) && share.limit >= 1);
      assert.ok(share.limit * nodes <= Math.max(numbersOf(limit).limit, nodes));
      assert.ok(share.windowUs > 0 && Object.isFrozen(share));
    }),
  );
});

test("dividing a limit or a share among one node leaves its size", async () => {
  await fc.assert(
    fc.property(hardLimit, nodeCount, (limit, nodes) => {
      const again = partOfLimit(shareOfLimit(limit, nodes), 1, 1);
      assert.deepEqual(again, shareOfLimit(limit, nodes));
      assert.equal(shareOfLimit(limit, 1).limit, numbersOf(limit).limit);
    }),
  );
});

describe("a share of a policy", () => {
  const limits = [
    fixedWindow({ limit: 100, window: "1m", name: "minute" }),
    tokenBucket({ capacity: 10, refill: "1/s", name: "burst" }),
  ];
  const policy = createPolicy("api", { limits, nearLimit: "75%", shadow: true, timeout: "20ms" });

  test("is the policy itself for one node", () => {
    assert.equal(shareOfPolicy(policy, 1), policy);
  });

  test("keeps the policy's name and settings", () => {
    const { name, shadow, timeoutMs } = shareOfPolicy(policy, 4);
    assert.deepEqual({ name, shadow, timeoutMs }, { name: "api", shadow: true, timeoutMs: 20 });
  });

  test("gives a window a bucket of two shares under the same name, for costs above one share", () => {
    const share = shareOfPolicy(policy, 4);
    const numbersInBucketState = 2;

    assert.deepEqual(share.limitNames, ["minute", "burst", "minute"]);
    assert.deepEqual(
      share.limits.map(({ limit }) => limit),
      [25, 2, 2 * 25],
    );
    assert.equal(share.width, policy.width + numbersInBucketState);
  });

  test("is near its limit with a quarter of the share left, and the added bucket when its window is", () => {
    const [minute, burst] = [Math.floor(25 / 4), Math.floor(2 / 4)];
    assert.deepEqual(shareOfPolicy(policy, 4).nearRemaining, [minute, burst, minute]);
  });

  test("has another identity for each number of nodes", () => {
    const { identity } = shareOfPolicy(policy, 4);
    assert.notEqual(identity, policy.identity);
    assert.notEqual(identity, shareOfPolicy(policy, 3).identity);
  });
});

test("units taken under one share count under the next", async () => {
  await fc.assert(
    fc.property(hardLimit, nodeCount, nodeCount, (limit, nodesBefore, nodesAfter) => {
      const policy = createPolicy("api", { limits: [limit] });
      const store = new InMemory({ clock: createManualClock() });
      let permits = 0;
      /** Tries to take the whole share of one of `nodes`, and returns the units that it got. */
      const takeShare = (nodes: number) => {
        const share = shareOfPolicy(policy, nodes);
        const part = { policy: share, key: "k", cost: share.limits[0]!.limit };
        permits += 1;
        const { done } = store.run({ kind: "take", parts: [part], permit: `p${permits}` });
        return done ? part.cost : 0;
      };

      const takenBefore = takeShare(nodesBefore);
      const takenAfter = takeShare(nodesAfter);

      assert.ok(takenBefore > 0);
      // All of one share is gone, so there is no whole one left.
      assert.equal(takenAfter, 0);
    }),
  );
});
