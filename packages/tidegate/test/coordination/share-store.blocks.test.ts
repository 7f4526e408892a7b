// Blocks, peeks and changed limits through the stores around a shared store: guarded, credit, and the fallback.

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

async function createNodes(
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
      async check(policy = api, consume = true): Promise<Decision> {
        const answer = Promise.resolve(
          store[consume ? "check" : "peek"]({ policy, key: "k", cost: 1 }) as Decision,
        );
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
  const [a, b] = [open(), open()];
  // The nodes count each other.
  await timer.advanceMs(10_000);
  return { a, b, api, quota, shared, timer };
}

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: usage names the choice of the last charge`, async () => {
    const { a, api } = await createNodes(coordination);
    for (let time = 0; time < 5; time += 1) await a.check(withChoice(api, "pro"));
    assert.equal((await a.usage()).usage!.chosen, "pro");
  });
}

test("a block replaces a cached denial", async () => {
  const { a, quota } = await createNodes("central");
  for (let time = 0; time < 101; time += 1) await a.check(quota);
  assert.equal((await a.check(quota)).source, "cache");
  await a.block(40 * 86_400_000);
  assert.equal((await a.check(quota)).limitName, "blocked");
});

test("the fallback keeps inactive counts, and a block that the store did not get", async () => {
  const { a, quota, shared } = await createNodes("central", { onStoreFailure: "share" });
  shared.set("down");
  await a.check(quota);
  await a.check();
  assert.equal((await a.check(quota)).remaining, 48);
  await assert.rejects(a.block(4_000), { code: "STORE_UNAVAILABLE" });
  const { limitName, source } = await a.check();
  assert.deepEqual([limitName, source], ["blocked", "fallback"]);
});
