// With `onStoreFailure: "share"`, each node applies the limit divided by the number of nodes while the store is down.
// It uses the last number that the store has reported. Units that the store has allowed come on top of the shares.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import { createManualClock } from "../../../support/manual-clock.ts";
import { settled } from "../../../support/manual-timer.ts";
import { createGuardedLimiter, type GuardedLimiter } from "../guarded-limiter.ts";

/** Takes the store of a node down. Another key opens the circuit, so the key "k" keeps its whole share. */
const cutOff = (node: GuardedLimiter) => node.goDown("api", "other");

test("limiters use the last count of nodes that the store returned, exactly", async () => {
  for (let nodes = 1; nodes <= 10; nodes += 1) {
    const policies = {
      api: { limits: [fixedWindow({ limit: 23, window: "1h" })], onStoreFailure: "share" },
    } as const;
    let allowedByAll = 0;
    for (let node = 0; node < nodes; node += 1) {
      const guarded = createGuardedLimiter(policies, { nodes });
      await settled();
      await cutOff(guarded);
      for (let time = 0; time < 30; time += 1) {
        const { allowed, source } = await guarded.limiter.check({ policy: "api", key: "k" });
        assert.equal(source, "fallback");
        if (allowed) allowedByAll += 1;
      }
    }
    assert.equal(allowedByAll, Math.floor(23 / nodes) * nodes, `${nodes} nodes`);
  }
});

test("a node that started during the outage has the expected share", async () => {
  const guarded = createGuardedLimiter(
    { api: { limits: [fixedWindow({ limit: 23, window: "1h" })], onStoreFailure: "share" } },
    { expectedNodes: 4, mode: "down" },
  );
  await settled();

  const decision = await guarded.limiter.check({ policy: "api", key: "k" });

  // 23 / 4 nodes, rounded down.
  assert.partialDeepStrictEqual(decision, { limit: 5, remaining: 4 });
});

/**
 * The rows of docs/reference/outages.md. In each step, the store reports a number of nodes, and some are then cut off.
 * `timesLimit` is what a key gets in all: 1 from the store, and 1 / `reported` from each node that is cut off.
 */
const OUTAGES = [
  { name: "one of two nodes", nodes: 2, steps: [{ reported: 2, cut: 1 }], timesLimit: 1.5 },
  { name: "two of three nodes", nodes: 3, steps: [{ reported: 3, cut: 2 }], timesLimit: 1 + 2 / 3 },
  { name: "all nodes", nodes: 3, steps: [{ reported: 3, cut: 3 }], timesLimit: 2 },
  {
    name: "one node after another",
    nodes: 3,
    steps: [
      { reported: 3, cut: 1 },
      { reported: 2, cut: 1 },
      { reported: 1, cut: 1 },
    ],
    timesLimit: 1 + 1 / 3 + 1 / 2 + 1,
  },
] as const;

const LIMIT = 60;

/** Each limiter has its own test store, so that it can be cut off alone. This gives them common counts. */
function shareCounts(limiters: readonly GuardedLimiter[]): void {
  const counts = new InMemory({ clock: createManualClock() });
  for (const { store } of limiters) {
    store.check = async (part) => {
      // This rejects if the store of this node is down.
      await store.peek(part);
      return counts.check(part);
    };
  }
}

for (const { name, nodes, steps, timesLimit } of OUTAGES) {
  test(`trap 52: a key gets the limit and one share for each node that is cut off: ${name}`, async () => {
    const limits = [fixedWindow({ limit: LIMIT, window: "1h" })];
    const policies = { api: { limits, onStoreFailure: "share" } } as const;
    const limiters = Array.from({ length: nodes }, () => createGuardedLimiter(policies, { nodes }));
    shareCounts(limiters);

    // Exactly the limit: a node would remember a denial of the store.
    const request = { policy: "api", key: "k" };
    for (let time = 0; time < LIMIT; time += 1) await limiters[0]!.limiter.check(request);

    const connected = [...limiters];
    for (const { reported, cut } of steps) {
      for (const guarded of connected) {
        guarded.store.nodes = reported;

        // A node accepts a lower count only after several seconds.
        for (let second = 0; second < 10; second += 1) await guarded.timer.advanceMs(1_000);
      }
      for (const guarded of connected.splice(0, cut)) await cutOff(guarded);
    }

    let allowed = LIMIT;
    const requestsPerNode = LIMIT + 10;
    for (let time = 0; time < requestsPerNode * nodes; time += 1) {
      const decision = await limiters[time % nodes]!.limiter.check(request);
      if (decision.allowed) allowed += 1;
    }

    assert.equal(allowed, Math.round(LIMIT * timesLimit));
  });
}
