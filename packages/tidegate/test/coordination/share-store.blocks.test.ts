// A limiter reaches a shared store through wrappers: one caches denials, one gives credit under "hybrid", and a
// fallback decides during an outage. Each keeps state of its own, which must follow blocks, plans and changed limits.
//
// The tests call the wrapped store directly, without a limiter, always for the key "k".

import assert from "node:assert/strict";
import { type Decision, fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createPolicy } from "../../src/policy/policy.ts";
import { withSteady } from "../../src/runtime/steady-clock.ts";
import { createFaultyStore } from "../support/faulty-store.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createManualTimer, settled } from "../support/manual-timer.ts";
import { withChoice } from "../support/with-choice.ts";

const DAY_MS = 86_400_000;
const quota = fixedWindow({ name: "month", limit: 100, window: "30d" });
const burst = tokenBucket({ name: "burst", capacity: 1_000, refill: "1000/s" });

/** Opens two nodes on one store, and returns the first. `burstPolicy` and `quotaPolicy` are versions of one policy. */
async function createNode(
  coordination: "central" | "hybrid",
  options: Partial<PolicyOptions> = {},
) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const shared = createFaultyStore(clock);
  shared.nodes = 2;
  const burstPolicy = createPolicy("api", { limits: [burst], ...options });
  const quotaPolicy = createPolicy("api", { limits: [quota], ...options });

  const openStore = () => {
    const storeFor = shared.open!({
      clock: withSteady(clock),
      timer,
      scheduler: { afterTick: (work) => void setImmediate(work) },
      random: { next: () => 0 },
      telemetry: undefined,
      expectedNodes: 2,
    });
    const store = storeFor(coordination);
    // A limiter would make these two calls when it starts.
    store.attach(undefined);
    store.use!(burstPolicy);
    return store;
  };
  const store = openStore();
  openStore();

  const part = { policy: burstPolicy, key: "k", cost: 0 };
  const node = {
    async check(policy = burstPolicy): Promise<Decision> {
      const answer = Promise.resolve(store.check({ policy, key: "k", cost: 1 }) as Decision);

      // The check is sent after the present tick, and may wait for a timer. Let both pass.
      await settled();
      await timer.advanceMs(5);
      return answer;
    },
    usage: () => store.run({ kind: "usage", part }),
    block: async (ms: number) => store.run({ kind: "block", part, forUs: 1_000 * ms }),
  };

  // The nodes count each other.
  await timer.advanceMs(10_000);
  return { node, burstPolicy, quotaPolicy, shared };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: usage names the plan of the last check`, async () => {
    const { node, burstPolicy } = await createNode(coordination);

    // A choice names the limits that a request has selected, as a plan does.
    for (let time = 0; time < 5; time += 1) await node.check(withChoice(burstPolicy, "pro"));

    assert.equal((await node.usage()).usage!.chosen, "pro");
  });
}

test("a block replaces a cached denial", async () => {
  const { node, quotaPolicy } = await createNode("central");

  // The store denies the 101st request, and the node caches that denial.
  for (let time = 0; time < 101; time += 1) await node.check(quotaPolicy);
  assert.equal((await node.check(quotaPolicy)).source, "cache");

  await node.block(40 * DAY_MS);
  assert.equal((await node.check(quotaPolicy)).limitName, "blocked");
});

test("the fallback keeps inactive counts, and a block that the store did not get", async () => {
  const { node, burstPolicy, quotaPolicy, shared } = await createNode("central", {
    onStoreFailure: "share",
  });
  shared.set("down");

  // The quota is inactive during the check under the other version, but must keep its count.
  await node.check(quotaPolicy);
  await node.check(burstPolicy);

  // This node's share is half of the 100 units, and two of them are taken.
  assert.equal((await node.check(quotaPolicy)).remaining, 100 / 2 - 2);

  await assert.rejects(node.block(4_000), { code: "STORE_UNAVAILABLE" });
  assert.partialDeepStrictEqual(await node.check(), { limitName: "blocked", source: "fallback" });
});
