// The units that a node may spend between rounds: the shares of all nodes add up to one limit, whichever nodes are busy
// and however much is known.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fc } from "tidegate-test-support/fast-check";
import { Levelling } from "../../../../src/coordination/gossip/allowance/levelling.ts";
import { estimateWaitUs, Shares } from "../../../../src/coordination/gossip/allowance/shares.ts";
import { decodeDemand, encodeDemand } from "../../../../src/coordination/gossip/counts/demand.ts";
import { fixedWindow, tokenBucket } from "../../../../src/index.ts";
import { createRig } from "../rig.ts";

const bucket = tokenBucket({ capacity: 100, refill: "100/s" });
const day = fixedWindow({ limit: 100, window: "1d" });

function sharesOf(rig: ReturnType<typeof createRig>, chance = () => 0) {
  return new Shares({ ...rig.context, random: { next: chance } });
}

test("demand is encoded in a byte within 6 %, from a thousandth to six billion", () => {
  assert.equal(encodeDemand(0), 0);
  assert.equal(encodeDemand(-1), 0);
  assert.equal(decodeDemand(0), 0);
  assert.equal(encodeDemand(1e-9), 1, "little demand is not 0");
  assert.equal(encodeDemand(Number.POSITIVE_INFINITY), 255);
  assert.ok(decodeDemand(255) > 6e9 && decodeDemand(255) < 7e9);
  fc.assert(
    fc.property(fc.double({ min: 0.01, max: 6e9, noNaN: true }), (demand) => {
      const decoded = decodeDemand(encodeDemand(demand));
      assert.ok(
        Math.abs(decoded / demand - 1) < 0.06 + 0.001 / demand,
        `${demand} decoded as ${decoded}`,
      );
    }),
  );
});

test("a node without competing peers can use the whole limit", () => {
  const rig = createRig([bucket]);
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  assert.equal(rig.key.allowance.left, 100);
  assert.equal(rig.key.allowance.unitsPerUs, 100 / 1_000_000);
});

test("nodes that are aware of each other split the limit by demand", () => {
  fc.assert(
    fc.property(
      fc.array(fc.double({ min: 2, max: 1e6, noNaN: true }), { minLength: 2, maxLength: 20 }),
      (demands) => {
        let sum = 0;
        let rate = 0;
        for (const [index, own] of demands.entries()) {
          const rig = createRig([bucket]);
          rig.key.demand.unitsPerSecond = own;
          for (const [at, demand] of demands.entries()) if (at !== index) rig.other(demand);
          sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
          sum += rig.key.allowance.left;
          rate += rig.key.allowance.unitsPerUs;
        }
        // Demands are sent with a precision of 6 %.
        assert.ok(sum <= 106.5 && sum >= 93.5, `${sum}`);
        assert.ok(rate <= 106.5 / 1e6 && rate >= 93.5 / 1e6, `${rate}`);
      },
    ),
  );
});

test("until all peers have answered since the first request, a node has at most an equal share", () => {
  const rig = createRig([bucket]);
  Object.assign(rig.cluster, { reachable: 5, nodes: 5, fresh: 5, reachableAsOf: 1_000 });
  rig.key.demand.since = 2_000;
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  assert.equal(rig.key.allowance.left, 20);
  rig.cluster.reachableAsOf = 102_000;
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  assert.equal(rig.key.allowance.left, 20, "also if the counts do not cover the first round");
  rig.cluster.reachableAsOf = 102_001;
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  assert.equal(rig.key.allowance.left, 100);
  Object.assign(rig.cluster, { hasJoined: false, reachableAsOf: Number.POSITIVE_INFINITY });
  rig.key.allowance.revoke();
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  assert.equal(rig.key.allowance.left, 20, "also if this node has not joined");
});

test('with "share", a cold key allows its first request, for any number of nodes and any cost', () => {
  const rig = createRig([day], { partition: "share" });
  Object.assign(rig.cluster, { reachable: 500, nodes: 500, fresh: 500, allAsOf: 0 });
  rig.key.demand.since = 1;
  sharesOf(rig).setAllowance(rig.key, rig.policy, 7, rig.steady());
  assert.equal(rig.key.allowance.left, 7);
});

test("if there are more nodes than units, each allows by chance, and all together the limit", () => {
  const rig = createRig([fixedWindow({ limit: 20, window: "1d" })], { partition: "share" });
  rig.key.demand.unitsPerSecond = 100;
  for (let node = 0; node < 99; node += 1) rig.other(100);
  const shares = sharesOf(rig, () => rig.random.next());
  let allowed = 0;
  for (let time = 0; time < 20_000; time += 1) {
    rig.key.allowance.revoke();
    shares.setAllowance(rig.key, rig.policy, 1, rig.steady());
    allowed += Math.floor(rig.key.allowance.left);
  }
  assert.ok(Math.abs((allowed * 100) / 20_000 - 20) < 2, `${(allowed * 100) / 20_000} of 20`);
});

test('stopped nodes have no demand; unavailable ones have none under "full", and their share under "share"', () => {
  for (const partition of ["full", "share"] as const) {
    const rig = createRig([day], { partition });
    rig.key.demand.unitsPerSecond = 100;
    rig.other(1_000).node.isObsolete = true;
    const unreachable = rig.other(300).node;
    unreachable.isUnreachable = true;
    unreachable.isStale = true;
    Object.assign(rig.cluster, { nodes: 2, reachable: 1, fresh: 1, freshChangedAt: 5 });
    Object.assign(rig.cluster, { allAsOf: Number.POSITIVE_INFINITY });
    const shares = sharesOf(rig);
    shares.setAllowance(rig.key, rig.policy, 1, rig.steady());
    assert.equal(rig.key.partition.share > 0.7, partition === "share");
    if (partition === "full") assert.equal(rig.key.allowance.left, 100);
  }
});

test("the limits of a region are shared only by its nodes", () => {
  const rig = createRig([bucket], { coordination: "gossip", regions: { "": 1 } });
  rig.key.demand.unitsPerSecond = 100;
  rig.other(900).node.region = "us";
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  assert.equal(rig.key.allowance.left, 100);
});

/**
 * Creates a node that has recent data of all near nodes, and none for a second of the far ones. There are two of each.
 */
function createFarRig() {
  const rig = createRig([day]);
  const { cluster, key, policy } = rig;
  Object.assign(cluster, { nodes: 4, reachable: 4, fresh: 4, lagUs: 700_000, reachableAsOf: 0 });
  Object.assign(cluster.near, { nodes: 2, reachable: 2, fresh: 2, lagUs: 100_000 });
  cluster.near.freshAsOf = 0;
  const shares = sharesOf(rig);
  const setAllowance = (cost: number) => {
    shares.setAllowance(key, policy, cost, rig.steady());
    return key.allowance.left;
  };
  const spend = (units: number) => {
    rig.store.decide(policy, "k", units, true);
    key.allowance.left -= units;
  };
  return { ...rig, setAllowance, spend };
}

test("allowed units are reserved until distant nodes have received them, and briefly for near ones", () => {
  const { key, cluster, other, setAllowance, spend } = createFarRig();
  key.demand.unitsPerSecond = decodeDemand(encodeDemand(100));
  key.demand.since = Number.NEGATIVE_INFINITY;
  other(100);
  for (const demand of [100, 100]) other(demand).node.region = "us";
  const near = (allowance: number, expected: number) => {
    assert.ok(Math.abs(allowance - expected) < 0.01, `${allowance}, not ${expected}`);
  };
  near(setAllowance(1), 25);
  spend(20);
  near(setAllowance(1), 80 / 4 - 0.75 * 20);
  cluster.near.freshAsOf = 2_000_000;
  near(setAllowance(1), 80 / 4 - 0.5 * 20);
  // Twice their own lag, which is a second.
  cluster.reachableAsOf = 2_000_000;
  near(setAllowance(1), 80 / 4 - (0.5 * 20) / Math.E);
});

test("distant nodes with unknown demand count as many nodes as they are", () => {
  const { cluster, setAllowance, spend } = createFarRig();
  assert.equal(setAllowance(1), 25);
  spend(20);
  cluster.near.freshAsOf = 2_000_000;
  assert.equal(setAllowance(30), 80 / 4 - 0.5 * 20, "also until far nodes have reported the key");
  cluster.reachableAsOf = 20_000_000;
  assert.equal(setAllowance(30), 80 / 4);
});

test("refilled units belong to a node as they return, and the wait for them is reported", () => {
  const rig = createRig([bucket]);
  rig.key.demand.unitsPerSecond = 100;
  rig.other(100);
  sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
  rig.cluster.nextRoundAt = rig.steady() + 100_000;
  rig.key.allowance.grant(0, rig.steady());
  const wait = estimateWaitUs(rig.key, 1, rig.context);
  assert.ok(Math.abs(wait - 20_000) < 1_500, `${wait} us at half of 100/s`);
  assert.equal(estimateWaitUs(rig.key, 50, rig.context), 100_000);
  rig.clock.advanceMs(40);
  rig.key.allowance.addRefill(rig.steady());
  assert.ok(Math.abs(rig.key.allowance.left - 2) < 0.15);
  rig.key.allowance.addRefill(rig.steady() - 10_000);
  assert.ok(rig.key.allowance.left < 2.15, "a clock that stands still adds no refill");
});

test("nodes converge to the mean of their bucket levels; windows and silent nodes are excluded", () => {
  const rig = createRig([bucket, day]);
  const levelling = new Levelling({ ...rig.context, random: { next: () => 0 } });
  const own = rig.other(1, { levels: new Uint8Array([60, 50]) });
  rig.key.own = own;
  rig.key.counted.registers = [];
  const level = () => levelling.level(rig.key, rig.policy, rig.steady());
  assert.equal(level(), false);
  rig.other(1, { levels: new Uint8Array([140, 100]) });
  assert.equal(level(), true);
  assert.equal(rig.store.decide(rig.policy, "k", 0, false).remaining, 96, "a tenth of 40");
  const stale = rig.other(1, { levels: new Uint8Array([255, 255]) });
  stale.node.isStale = true;
  rig.key.counted.registers = rig.key.counted.registers.slice(1);
  assert.equal(level(), false);
  rig.clock.advanceMs(500);
  rig.other(1, { levels: new Uint8Array([100, 100]) });
  assert.equal(level(), false, "the published level of this node is too old");
});

test("assumed but unused units are refunded, but not to a later window", () => {
  const window = { start: Number.POSITIVE_INFINITY, base: 0, baseBefore: 0 };
  for (const [limits, remaining, change] of [
    [[bucket], 70, {}],
    [[day], 70, {}],
    [[bucket, day], 70, {}],
    [[bucket, day], 55, { presumedBefore: 15 }],
    [[bucket, day], 50, { start: 0 }],
  ] as const) {
    const rig = createRig(limits, { coordination: "gossip", partition: "share" });
    rig.store.addRemoteUnits(rig.policy, rig.key.counted, {
      present: new Float64Array([50, 50]),
      before: new Float64Array(2),
    });
    rig.key.partition.presumed = 20;
    rig.key.windows = [{ ...window, ...change }];
    sharesOf(rig).setAllowance(rig.key, rig.policy, 1, rig.steady());
    assert.equal(rig.remaining(), remaining);
    assert.equal(rig.key.partition.presumed, 0);
  }
});
