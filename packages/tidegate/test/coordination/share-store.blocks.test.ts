// Blocks and changed limits through the stores around a shared store: guarded, credit, and the fallback.

import assert from "node:assert/strict";
import { type Decision, fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createPolicy } from "../../src/policy/policy.ts";
import { withSteady } from "../../src/runtime/steady-clock.ts";
import { createFaultyStore } from "../support/faulty-store.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createManualTimer, settled } from "../support/manual-timer.ts";
import { withChoice } from "../support/with-choice.ts";

const month = fixedWindow({ name: "month", limit: 100, window: "30d" });
const burst = tokenBucket({ name: "burst", capacity: 1_000, refill: "1000/s" });

/** Opens two nodes on one store, and returns the first. `api` and `quota` are two versions of one policy. */
async function createNode(
  coordination: "central" | "hybrid",
  options: Partial<PolicyOptions> = {},
) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const shared = createFaultyStore(clock);
  shared.nodes = 2;
  const api = createPolicy("api", { limits: [burst], ...options });
  const quota = createPolicy("api", { limits: [month], ...options });

  const open = () => {
    const store = shared.open!({
      clock: withSteady(clock),
      timer,
      scheduler: { afterTick: (work) => void setImmediate(work) },
      random: { next: () => 0 },
      telemetry: undefined,
      expectedNodes: 2,
    })(coordination);
    store.attach(undefined);
    store.use!(api);

    return {
      async check(policy = api): Promise<Decision> {
        const answer = Promise.resolve(store.check({ policy, key: "k", cost: 1 }) as Decision);
        await settled();
        await timer.advanceMs(5);
        return answer;
      },
      usage: () => store.run({ kind: "usage", part: { policy: api, key: "k", cost: 0 } }),
      block: async (ms: number) => {
        return store.run({
          kind: "block",
          part: { policy: api, key: "k", cost: 0 },
          forUs: 1_000 * ms,
        });
      },
    };
  };

  const node = open();
  open();
  // The nodes count each other.
  await timer.advanceMs(10_000);
  return { node, api, quota, shared };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: usage names the choice of the last charge`, async () => {
    const { node, api } = await createNode(coordination);

    for (let time = 0; time < 5; time += 1) await node.check(withChoice(api, "pro"));

    assert.equal((await node.usage()).usage!.chosen, "pro");
  });
}

test("a block replaces a cached denial", async () => {
  const { node, quota } = await createNode("central");
  for (let time = 0; time < 101; time += 1) await node.check(quota);
  assert.equal((await node.check(quota)).source, "cache");

  await node.block(40 * 86_400_000);
  assert.equal((await node.check(quota)).limitName, "blocked");
});

test("the fallback keeps inactive counts, and a block that the store did not get", async () => {
  const { node, quota, shared } = await createNode("central", { onStoreFailure: "share" });
  shared.set("down");

  await node.check(quota);
  await node.check();
  // This node's share is half of the 100 units, and two of them are taken.
  assert.equal((await node.check(quota)).remaining, 48);

  await assert.rejects(node.block(4_000), { code: "STORE_UNAVAILABLE" });
  assert.partialDeepStrictEqual(await node.check(), { limitName: "blocked", source: "fallback" });
});
