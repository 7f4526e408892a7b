// Beside its count in the store, gossip keeps a record for each recent key, and these records have a memory budget. If
// there is no room for another record, one is evicted, but its count stays in the store.

import assert from "node:assert/strict";
import type { GossipStatus } from "tidegate/internal";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { CountingStore } from "../../../src/coordination/gossip/counts/counting-store.ts";
import { validateGossip } from "../../../src/coordination/gossip/gossip-options.ts";
import { GossipingStore } from "../../../src/coordination/gossip/gossiping-store.ts";
import { fixedWindow } from "../../../src/index.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { withSteady } from "../../../src/runtime/steady-clock.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";

const LIMIT = 50;
const MAX_RECENT_KEYS = 3;
/** The budget that each recent key needs. */
const BYTES_PER_KEY = 634;
const LEAST_USED = "b";

/** The four peers never answer. */
const transport = {
  address: "a:1",
  open() {},
  send() {},
  members: () => ["b:1", "c:1", "d:1", "e:1"],
  close() {},
};

/** Creates a node with room for `MAX_RECENT_KEYS`, in a cluster of five. */
function createNode() {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const random = createSeededRandom(1);
  let status!: () => GossipStatus;
  const policy = createPolicy("api", { limits: [fixedWindow({ limit: LIMIT, window: "1m" })] });
  const countedEvents: string[] = [];
  const store = new GossipingStore({
    gossip: validateGossip({ transport, secret: false }),
    store: new CountingStore({ clock, random }),
    clock: withSteady(clock),
    timer,
    random,
    instance: "00000000000000aa",
    region: "",
    maxBytes: MAX_RECENT_KEYS * BYTES_PER_KEY,
    telemetry: {
      count: (name) => void countedEvents.push(name),
      gossipWatched: (given) => {
        status = given;
      },
    },
    policyOf: () => policy,
    generation: () => 1,
    hasOverrides: () => false,
  });
  const isAllowed = (key: string, { cost = 1 } = {}) => {
    const decision = store.check({ policy, key, cost });
    return "allowed" in decision && decision.allowed;
  };
  /** Takes the other way into the store, that of lists and of checks with ids. */
  const isAllowedAsCommand = async (key: string, { cost = 1 } = {}) =>
    (await store.run({ kind: "take", parts: [{ policy, key, cost }] })).decision.allowed;

  return {
    store,
    policy,
    countedEvents,
    timer,
    status: () => status(),
    isAllowed,
    isAllowedAsCommand,
  };
}

/** Creates a node whose budget is full. Of its three keys, `LEAST_USED` has one unit. */
async function createFullNode() {
  const node = createNode();
  // The node gives up waiting for its peers after two seconds.
  await node.timer.advanceMs(3_000);
  assert.equal(node.status().joined, true);

  assert.equal(node.isAllowed("a", { cost: LIMIT }), true);
  assert.equal(node.isAllowed(LEAST_USED, { cost: 1 }), true);
  assert.equal(node.isAllowed("c", { cost: 2 }), true);
  return node;
}

test("a key beyond the budget evicts one record, and has its whole limit", async () => {
  const { store, status, countedEvents, isAllowed } = await createFullNode();

  const passed = Array.from({ length: LIMIT + 10 }, () => isAllowed("d")).filter(Boolean);

  assert.equal(passed.length, LIMIT);
  assert.equal(status().keys, MAX_RECENT_KEYS + 1);
  assert.equal(status().recentKeys, MAX_RECENT_KEYS);
  assert.deepEqual(countedEvents, ["memory_evictions"]);
  await store.detach(undefined);
});

test("a key beyond the budget has its whole limit in a command too", async () => {
  const { store, isAllowedAsCommand } = await createFullNode();

  assert.equal(await isAllowedAsCommand("e", { cost: LIMIT }), true);
  assert.equal(await isAllowedAsCommand("e"), false);
  await store.detach(undefined);
});

/** Creates a full node, on which two more keys have used up their limits. */
async function createOverfullNode() {
  const node = await createFullNode();
  for (let time = 0; time < LIMIT + 10; time += 1) node.isAllowed("d");
  await node.isAllowedAsCommand("e", { cost: LIMIT });
  await node.isAllowedAsCommand("e");
  return node;
}

test("the least used key is evicted, and keeps its count", async () => {
  const { store, countedEvents, isAllowed } = await createOverfullNode();

  assert.equal(isAllowed(LEAST_USED, { cost: LIMIT - 1 }), true);
  assert.equal(isAllowed(LEAST_USED), false);
  assert.equal(countedEvents.length, 3, "its return is the third eviction");
  await store.detach(undefined);
});

test("keys are forgotten some time after their windows have ended", async () => {
  const { store, timer, status, isAllowed } = await createOverfullNode();
  isAllowed(LEAST_USED, { cost: LIMIT - 1 });
  isAllowed(LEAST_USED);

  await timer.advanceMs(200_000);
  assert.equal(status().keys, status().recentKeys, "only records for the absent peers are left");

  await timer.advanceMs(200_000);
  assert.equal(status().keys, 0);
  assert.equal(isAllowed("d", { cost: 40 }), true);
  await store.detach(undefined);
});

test("a block is rejected, because it would hold on one node only", async () => {
  const { store, policy } = createNode();
  const block = () =>
    store.run({ kind: "block", part: { policy, key: "a", cost: 0 }, forUs: 1_000 });
  assert.throws(block, { code: "INVALID_REQUEST", message: /"gossip".*with an override/ });
  await store.detach(undefined);
});
