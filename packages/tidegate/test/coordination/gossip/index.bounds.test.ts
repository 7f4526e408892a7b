// Bounds of gossip: the number of keys, the behaviour if there is no room for another, and the range of the options.

import assert from "node:assert/strict";
import type { GossipStatus } from "tidegate/internal";
import { test } from "vitest";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { CountedKeys } from "../../../src/coordination/gossip/counts/counted-keys.ts";
import { CountingStore } from "../../../src/coordination/gossip/counts/counting-store.ts";
import {
  type GossipOptions,
  validateGossip,
} from "../../../src/coordination/gossip/gossip-options.ts";
import { GossipingStore } from "../../../src/coordination/gossip/gossiping-store.ts";
import { fixedWindow } from "../../../src/index.ts";
import { createPolicy } from "../../../src/policy/policy.ts";
import { withSteady } from "../../../src/runtime/steady-clock.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer } from "../../support/manual-timer.ts";
import { nodeStateOf } from "./messages.ts";

const transport = (members: readonly string[] = []) => ({
  address: "a:1",
  open() {},
  send() {},
  members: () => members,
  close() {},
});

/** Creates a node with room for three active keys, in a cluster of five. */
function createNode() {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const random = createSeededRandom(1);
  let status!: () => GossipStatus;
  const policy = createPolicy("api", { limits: [fixedWindow({ limit: 50, window: "1m" })] });
  const counted: string[] = [];
  const store = new GossipingStore({
    gossip: validateGossip({ transport: transport(["b:1", "c:1", "d:1", "e:1"]), secret: false }),
    store: new CountingStore({ clock, random }),
    clock: withSteady(clock),
    timer,
    random,
    instance: "00000000000000aa",
    region: "",
    maxBytes: 1_902, // Three active keys.
    telemetry: {
      count: (name) => void counted.push(name),
      gossipWatched: (given) => {
        status = given;
      },
    },
    policyOf: () => policy,
    generation: () => 1,
    hasOverrides: () => false,
  });
  return { store, policy, counted, timer, status: () => status() };
}

test("a key beyond the maximum evicts the least used one, and has its whole limit in every call", async () => {
  const { store, policy, timer, status, counted } = createNode();
  await timer.advanceMs(3_000);
  assert.equal(status().joined, true);
  const allowed = (key: string, cost = 1) => {
    const decision = store.check({ policy, key, cost });
    return "allowed" in decision && decision.allowed;
  };

  for (const [key, cost] of Object.entries({ a: 50, b: 1, c: 2 }))
    assert.equal(allowed(key, cost), true);
  const passed = Array.from({ length: 60 }, () => allowed("d")).filter(Boolean);
  assert.equal(passed.length, 50);
  assert.equal(status().keys, 4);
  assert.equal(status().recentKeys, 3);
  assert.deepEqual(counted, ["memory_evictions"]);

  const take = async (key: string, cost: number) =>
    (await store.run({ kind: "take", parts: [{ policy, key, cost }] })).decision.allowed;
  assert.equal(await take("e", 50), true);
  assert.equal(await take("e", 1), false);
  assert.equal(allowed("b", 49), true);
  assert.equal(allowed("b"), false, "its count has stayed");
  assert.equal(counted.length, 3);

  // If windows have ended and no node mentions their keys, the keys are forgotten and free their room.
  await timer.advanceMs(200_000);
  assert.equal(
    status().keys,
    status().recentKeys,
    "only registers for the absent members are left",
  );

  await timer.advanceMs(200_000);
  assert.equal(status().keys, 0);
  assert.equal(allowed("d", 40), true);
  await store.detach(undefined);
});

test("keys are found by policy and name, and take memory until they have no register and are idle", () => {
  const usage = { bytes: 0 };
  const keys = new CountedKeys(10_000, usage);
  const one = keys.findOrAdd("api", "k");
  assert.equal(keys.findOrAdd("api", "k"), one);
  assert.equal(keys.find("login", "k"), undefined);

  const node = nodeStateOf("00000000000000bb");
  node.recordWrite(keys.addRegister(node, 2, one, 2), 2);
  for (const policy of [one.policyName, "login"]) keys.activate(policy, "k");
  assert.equal(keys.size, 2);
  assert.equal(keys.budget.recordsFill, usage.bytes / 10_000);

  keys.filterActive(() => false);
  assert.equal(keys.size, 1);
  assert.deepEqual(keys.find("api", "k"), one);

  keys.compact(node, 2);
  assert.equal(keys.size, 0);
  assert.equal(usage.bytes, 0);
});

function assertRejected(options: object, message: RegExp): void {
  assert.throws(
    () => validateGossip({ transport: transport(), secret: false, ...options } as GossipOptions),
    { code: "INVALID_OPTION", message },
  );
}

test("options at the ends of their ranges are accepted", () => {
  const options = { interval: 10, fanout: 16, maxMessageBytes: 4_000_000 };
  assert.doesNotThrow(() => validateGossip({ transport: transport(), secret: false, ...options }));
});

test("invalid options are rejected by name", () => {
  assertRejected({ transport: {} }, /^gossip\.transport must/);
  assertRejected({ transport: { ...transport(), address: 5 } }, /^gossip\.transport\.address must/);
  assertRejected(
    { transport: { ...transport(), address: "a".repeat(513) } },
    /^gossip\.transport\.address/,
  );
  assertRejected({ transport: { ...transport(), open: undefined } }, /^gossip\.transport must/);
  assertRejected({ transport: { ...transport(), close: 1 } }, /^gossip\.transport must/);
  assertRejected({ interval: "9ms" }, /^gossip\.interval must/);
  assertRejected({ interval: "2m" }, /^gossip\.interval must/);
  assertRejected({ interval: "5s", regionInterval: "1s" }, /^gossip\.regionInterval must/);
  assertRejected({ fanout: 17 }, /^gossip\.fanout must/);
  assertRejected({ fanout: 0 }, /^gossip\.fanout must/);
  assertRejected({ maxMessageBytes: 1_023 }, /^gossip\.maxMessageBytes must/);
  assertRejected({ maxMessageBytes: 4_000_001 }, /^gossip\.maxMessageBytes must/);
  assertRejected({ interval_ms: 5 }, /interval_ms/);
  assertRejected({ region: "eu" }, /region/);
});

test("an invalid secret is rejected, and never shown", () => {
  assertRejected(
    { secret: "short" },
    /^gossip\.secret must be a string of at least 16 characters, got 5 characters/,
  );
  for (const secret of [undefined, null, "", [], true, 0])
    assertRejected({ secret }, /^gossip\.secret must .*openssl rand.*secret: false/);
  for (const second of [undefined, "", false, "hunter2", ["hunter2"]])
    assertRejected(
      { secret: ["a secret of all nodes", second] },
      /^gossip\.secret\[1\] must (?!.*hunter2)/,
    );
  assert.throws(
    () => validateGossip({ transport: transport(), secret: "hunter2" }),
    ({ message }: Error) => !message.includes("hunter2"),
    "the error does not contain the secret",
  );
});

test("a block is rejected, because it would hold on one node only", async () => {
  const { store, policy } = createNode();
  const block = () =>
    store.run({ kind: "block", part: { policy, key: "a", cost: 0 }, forUs: 1_000 });
  assert.throws(block, { code: "INVALID_REQUEST", message: /"gossip".*with an override/ });
  await store.detach(undefined);
});
