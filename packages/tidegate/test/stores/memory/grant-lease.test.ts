// Leases in the memory store that are returned too late to be told apart from the units of others.

import assert from "node:assert/strict";
import { test } from "node:test";
import { tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { createPolicy } from "../../../src/policy/policy.ts";
import type { LeaseBack, LeaseRequest, Outcome } from "../../../src/ports/store.ts";
import { createManualClock } from "../../support/manual-clock.ts";

test("a lease returns no units to a bucket after the records of earlier refunds were dropped", () => {
  const clock = createManualClock();
  const store = new InMemory({ clock });
  const policy = createPolicy("api", { limits: [tokenBucket({ capacity: 100, refill: "1/s" })] });
  const part = { policy, key: "k", cost: 1 };
  const lease = (node: string, want: number, backs: LeaseBack[] = []): Outcome => {
    const ask: LeaseRequest = { node, want, spare: 0, keepUs: 2_000_000, backs };
    return store.run({ kind: "lease", part, ask });
  };
  const backOf = ({ at, receipts }: Outcome): LeaseBack => {
    return { units: 25, takenAt: at, receipt: receipts[0]! };
  };
  const first = lease("a", 25);
  const second = lease("b", 25);
  clock.advanceMs(1_000);
  // Those of the second return 24 s earlier for it.
  lease("a", 0, [backOf(first)]);
  assert.equal(store.decide(policy, "k", 75, true).allowed, true);
  clock.advanceMs(19_000);
  const remaining = () => store.decide(policy, "k", 0, false).remaining;
  const before = remaining();
  lease("b", 0, [backOf(second)]);
  assert.equal(remaining(), before);
});
