// The check of the bound of gossip, on made-up requests. A node decides before it has the latest counts of its peers,
// and their age is its "lag". So its "side", the node and the peers that it reaches, may allow at most:
//
//   with a window:   the limit + what the peers allowed within the lag
//   with a bucket:   the capacity + the refill since the start + the refill of one lag + the same units of the peers
//
// All limits are 30 a second, and the lag is 200 ms. Most cases end with a request that is one unit beyond the bound.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { validateScenario } from "tidegate-simulator";
import { describe, test } from "vitest";
import { GossipBound } from "../../src/checks/gossip-bound.ts";
import type { SimulatedNode } from "../../src/world/simulated-node.ts";

const LIMIT = 30;
const WINDOW = fixedWindow({ limit: LIMIT, window: "1s" });
const BUCKET = tokenBucket({ capacity: LIMIT, refill: `${LIMIT}/s` });
const SLIDING = slidingWindow({ limit: LIMIT, window: "1s" });

/** The check adds 1.1 intervals of 100 ms to the lag that a node reports. */
const REPORTED_LAG_MS = 90;
const LAG_MS = REPORTED_LAG_MS + 110;

const refillIn = (ms: number) => (LIMIT * ms) / 1_000;

/** A request that a node has allowed, and what the node knew at that time. */
interface Allowed {
  readonly node: "a" | "b" | "c";
  readonly atMs: number;
  readonly cost: number;
  readonly peersAre?: "reachable" | "unreachable";
  readonly peersSinceMs?: number;
  readonly clockAheadMs?: number;
}

/** Returns a node with just the clock and the gossip status that the check reads. */
function fakeNode(request: Allowed): SimulatedNode {
  const { node, atMs, peersAre = "reachable", peersSinceMs = -1_000, clockAheadMs = 0 } = request;
  const peers = ["a", "b", "c"]
    .filter((name) => name !== node)
    .map((instance) => ({
      instance,
      state: peersAre,
      lagMs: REPORTED_LAG_MS,
      sinceMs: atMs - peersSinceMs,
    }));

  return {
    clockUs: 1_000 * (atMs + clockAheadMs),
    gossip: () => ({ instance: node, region: "", peers }),
  } as unknown as SimulatedNode;
}

/** The scenario is never run. Its number of nodes only multiplies `minCredit`. */
const NODES_WITH_CREDIT = 2;

/** Returns the units beyond the bound. */
function findExcess(
  limit: Limit,
  allowed: readonly Allowed[],
  credit: { maxOvershoot?: number; minCredit?: number } = {},
): number {
  const result = validateScenario({
    name: "gossip",
    duration: "2s",
    nodes: { count: NODES_WITH_CREDIT },
    traffic: [{ rate: 1, keys: ["k"] }],
    configurations: { gossip: { limits: [limit], coordination: "gossip", ...credit } },
  });
  assert.ok("checked" in result);
  const configuration = result.checked.configurations[0]!;
  const bound = new GossipBound({ scenario: result.checked, configuration, startUs: 0 });

  const requests = allowed.map((request) => {
    const atUs = 1_000 * request.atMs;
    const origin = bound.recordOrigin(fakeNode(request), atUs);
    return { atUs, trueUs: atUs, cost: request.cost, origin };
  });
  return Math.round(
    bound.findExcess(configuration.limits[0]!, requests, configuration.policy).units,
  );
}

const wholeLimitOn = (node: Allowed["node"]): Allowed => ({ node, atMs: 0, cost: LIMIT });

describe("nodes that reach each other", () => {
  test("a single node may not exceed the limit", () => {
    const excess = findExcess(BUCKET, [wholeLimitOn("a"), { node: "a", atMs: 0, cost: 1 }]);
    assert.equal(excess, 1);
  });

  test("a node may miss the units that a peer allowed within the lag", () => {
    const excess = findExcess(WINDOW, [
      wholeLimitOn("a"),
      { node: "b", atMs: LAG_MS - 1, cost: LIMIT },
    ]);
    assert.equal(excess, 0);
  });

  test("a node must count the units that a peer allowed before the lag", () => {
    const excess = findExcess(WINDOW, [
      wholeLimitOn("a"),
      { node: "b", atMs: LAG_MS + 1, cost: 1 },
    ]);
    assert.equal(excess, 1);
  });

  test("a bucket may allow the refill of one lag on top of its own", () => {
    const cost = refillIn(500) + refillIn(LAG_MS) + 1;
    assert.equal(findExcess(BUCKET, [wholeLimitOn("a"), { node: "b", atMs: 500, cost }]), 1);
  });

  test("after two nodes have each allowed a full bucket, a second of refill goes to the debt", () => {
    const bursts = [wholeLimitOn("a"), wholeLimitOn("b")];
    const cost = refillIn(LAG_MS) + 1;
    assert.equal(findExcess(BUCKET, [...bursts, { node: "a", atMs: 1_000, cost }]), 1);
  });

  test("after three nodes have each allowed a full bucket, two seconds of refill go to the debt", () => {
    const bursts = [wholeLimitOn("a"), wholeLimitOn("b"), wholeLimitOn("c")];
    const cost = refillIn(LAG_MS) + 1;
    assert.equal(findExcess(BUCKET, [...bursts, { node: "a", atMs: 2_000, cost }]), 1);
  });

  test("a sliding window carries all of its excess into the next window", () => {
    const bursts = [wholeLimitOn("a"), wholeLimitOn("b"), wholeLimitOn("c")];

    // At 1.9 s, a tenth of the first window still counts.
    const cost = LIMIT - (3 * LIMIT) / 10 + 1;
    assert.equal(findExcess(SLIDING, [...bursts, { node: "a", atMs: 1_900, cost }]), 1);
  });
});

describe("partitions and clocks", () => {
  test("during a partition, each side has the whole limit", () => {
    const cutOff: Allowed = { node: "b", atMs: 500, cost: LIMIT + 1, peersAre: "unreachable" };
    assert.equal(findExcess(WINDOW, [wholeLimitOn("a"), cutOff]), 1);
  });

  test("after a partition, a bucket may ignore what the other side allowed", () => {
    const healed: Allowed = { node: "b", atMs: 500, cost: LIMIT + 1, peersSinceMs: 400 };
    assert.equal(findExcess(BUCKET, [wholeLimitOn("a"), healed]), 1);
  });

  test("after a partition, a window must count what the other side allowed", () => {
    const healed: Allowed = { node: "b", atMs: 500, cost: 1, peersSinceMs: 400 };
    assert.equal(findExcess(WINDOW, [wholeLimitOn("a"), healed]), 1);
  });

  test("a window must count what a peer allowed while that peer was cut off", () => {
    const cutOff: Allowed = { node: "b", atMs: 0, cost: 20, peersAre: "unreachable" };
    assert.equal(findExcess(WINDOW, [cutOff, { node: "a", atMs: 500, cost: LIMIT - 20 + 1 }]), 1);
  });

  test("a window may miss the units that a peer's clock puts into the window before", () => {
    const late: Allowed = { ...wholeLimitOn("b"), clockAheadMs: -1 };
    assert.equal(findExcess(WINDOW, [late, { node: "a", atMs: 500, cost: LIMIT + 1 }]), 1);
  });
});

describe("credit comes on top of the bound", () => {
  const maxOvershoot = 0.2;
  const maxDebt = maxOvershoot * LIMIT;

  test("a window may allow the debt, and the overshoot of its limit", () => {
    const cost = maxDebt + maxOvershoot * LIMIT + 1;
    const allowed: Allowed[] = [wholeLimitOn("a"), { node: "b", atMs: 500, cost }];
    assert.equal(findExcess(WINDOW, allowed, { maxOvershoot }), 1);
  });

  test("minCredit raises the debt that each node may have", () => {
    const minCredit = 5;
    const cost = NODES_WITH_CREDIT * minCredit + maxOvershoot * LIMIT + 1;
    const allowed: Allowed[] = [wholeLimitOn("a"), { node: "b", atMs: 500, cost }];
    assert.equal(findExcess(WINDOW, allowed, { maxOvershoot, minCredit }), 1);
  });

  test("a bucket may allow the debt, and the overshoot of its refill", () => {
    const cost = refillIn(500) + refillIn(LAG_MS) + maxDebt + maxOvershoot * refillIn(500) + 1;
    const allowed: Allowed[] = [wholeLimitOn("a"), { node: "b", atMs: 500, cost }];
    assert.equal(findExcess(BUCKET, allowed, { maxOvershoot }), 1);
  });
});
