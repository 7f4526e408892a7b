// Gossip keeps a record for each recent key, beside its count in the store, and these records have a memory budget. A
// key is "active" while it gets requests on this node; its registers are the running totals that the nodes exchange. If
// there is no room for another active key, one is evicted, but its count stays in the store.

import assert from "node:assert/strict";
import type { GossipStatus } from "tidegate/internal";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { CountedKeys } from "../../../src/coordination/gossip/counts/counted-keys.ts";
import { CountingStore } from "../../../src/coordination/gossip/counts/counting-store.ts";
import { validateGossip } from "../../../src/coordination/gossip/gossip-options.ts";
import { GossipingStore } from "../../../src/coordination/gossip/gossiping-store.ts";
import { fixedWindow } from "../../../src/index.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { withSteady } from "../../../src/runtime/steady-clock.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";
import { nodeStateOf } from "./messages.ts";

const LIMIT = 50;

/** The four peers never answer. */
const transport = {
  address: "a:1",
  open() {},
  send() {},
  members: () => ["b:1", "c:1", "d:1", "e:1"],
  close() {},
};

/** Creates a node with room for three active keys, in a cluster of five. */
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
    maxBytes: 1_902, // Three active keys.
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
  return { store, policy, countedEvents, timer, status: () => status() };
}

test("a key beyond the maximum evicts the least used one, and has its whole limit in every call", async () => {
  const { store, policy, timer, status, countedEvents } = createNode();
  // The node gives up waiting for its peers after two seconds.
  await timer.advanceMs(3_000);
  assert.equal(status().joined, true);
  const isAllowed = (key: string, cost = 1) => {
    const decision = store.check({ policy, key, cost });
    return "allowed" in decision && decision.allowed;
  };

  for (const [key, cost] of Object.entries({ a: LIMIT, b: 1, c: 2 }))
    assert.equal(isAllowed(key, cost), true);
  // The fourth key evicts "b", which has the fewest units.
  const passed = Array.from({ length: 60 }, () => isAllowed("d")).filter(Boolean);
  assert.equal(passed.length, LIMIT);
  assert.equal(status().keys, 4);
  assert.equal(status().recentKeys, 3);
  assert.deepEqual(countedEvents, ["memory_evictions"]);

  const take = async (key: string, cost: number) =>
    (await store.run({ kind: "take", parts: [{ policy, key, cost }] })).decision.allowed;
  assert.equal(await take("e", LIMIT), true);
  assert.equal(await take("e", 1), false);
  assert.equal(isAllowed("b", LIMIT - 1), true);
  assert.equal(isAllowed("b"), false, "its count has stayed");
  // "d", "e" and the return of "b" have each evicted a key.
  assert.equal(countedEvents.length, 3);

  // If windows have ended and no node mentions their keys, the keys are forgotten and free their room.
  await timer.advanceMs(200_000);
  assert.equal(
    status().keys,
    status().recentKeys,
    "only registers for the absent members are left",
  );

  await timer.advanceMs(200_000);
  assert.equal(status().keys, 0);
  assert.equal(isAllowed("d", 40), true);
  await store.detach(undefined);
});

test("keys are found by policy and name, and take memory until they have no register and are idle", () => {
  const usage = { bytes: 0 };
  const keys = new CountedKeys(10_000, usage);
  const apiKey = keys.findOrAdd("api", "k");
  assert.equal(keys.findOrAdd("api", "k"), apiKey);
  assert.equal(keys.find("login", "k"), undefined);

  // One key gets a register of a peer, and both become active.
  const node = nodeStateOf("00000000000000bb");
  node.recordWrite(keys.addRegister(node, 2, apiKey, 2), 2);
  for (const policy of [apiKey.policyName, "login"]) keys.activate(policy, "k");
  assert.equal(keys.size, 2);
  assert.equal(keys.budget.recordsFill, usage.bytes / 10_000);

  // Both become idle. Only the one with a register stays, until that is compacted.
  keys.filterActive(() => false);
  assert.equal(keys.size, 1);
  assert.deepEqual(keys.find("api", "k"), apiKey);

  keys.compact(node, 2);
  assert.equal(keys.size, 0);
  assert.equal(usage.bytes, 0);
});

test("a block is rejected, because it would hold on one node only", async () => {
  const { store, policy } = createNode();
  const block = () =>
    store.run({ kind: "block", part: { policy, key: "a", cost: 0 }, forUs: 1_000 });
  assert.throws(block, { code: "INVALID_REQUEST", message: /"gossip".*with an override/ });
  await store.detach(undefined);
});
