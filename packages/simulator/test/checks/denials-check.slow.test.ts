// The simulator's check "denials" fails if nodes deny more than their coordination excuses, and "bound" if they allow
// more. To show that both notice a fault, the nodes run with planted settings, while the checks expect the promised
// ones. Unless a case says otherwise, the promise is a bucket of 100 on five nodes, so a node's share is 20. The
// "ideal" is one exact limiter that gets all requests.

import assert from "node:assert/strict";
import { calendarWindow, tokenBucket } from "tidegate";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";
import { BURST_FROM_MS, bucket, CAPACITY, judge, NODES, type Trial } from "./planted-settings.ts";

const quota = (limit: number) => ({ limits: [calendarWindow({ limit, per: "day" })] });

const HYBRID = { coordination: "hybrid" } as const;
const GOSSIP = { coordination: "gossip" } as const;
const LOCAL_IN_OUTAGE = { promised: { onStoreFailure: "local" }, isStoreDown: true } as const;
const SHARE_IN_OUTAGE = { promised: { onStoreFailure: "share" }, isStoreDown: true } as const;

const ONE_UNIT_LESS = bucket(CAPACITY - 1);

type PlantedFault = Omit<Trial, "requests">;

const TOO_STRICT: Record<string, PlantedFault> = {
  "local lacks one unit": { promised: { coordination: "local" }, planted: ONE_UNIT_LESS },
  "central lacks one unit": { promised: {}, planted: ONE_UNIT_LESS, spread: "round-robin" },
  "hybrid lacks one unit of a quota": {
    promised: { ...HYBRID, ...quota(CAPACITY) },
    planted: quota(CAPACITY - 1),
    spread: "round-robin",
  },
  "hybrid lacks one unit, with an overshoot too small to give each node a unit of credit": {
    promised: { ...HYBRID, maxOvershoot: (NODES - 1) / CAPACITY },
    planted: ONE_UNIT_LESS,
    spread: "round-robin",
  },
  "hybrid lacks one unit more than its default overshoot of a quarter": {
    promised: HYBRID,
    planted: { ...bucket(CAPACITY - CAPACITY / 4 - 1), maxOvershoot: 0.01 },
  },
  "gossip lacks one unit for a caller on one node": { promised: GOSSIP, planted: ONE_UNIT_LESS },
  "gossip lacks two units per node, which is more than its rounding, for a caller on all nodes": {
    promised: GOSSIP,
    planted: bucket(CAPACITY - 2 * NODES),
    spread: "round-robin",
  },
  'gossip with "share" lacks one unit without a partition': {
    promised: { ...GOSSIP, partition: "share" },
    planted: ONE_UNIT_LESS,
  },
  '"allow" denies in an outage': {
    promised: { onStoreFailure: "allow" },
    planted: { onStoreFailure: "deny" },
    isStoreDown: true,
  },
  '"local" divides the limit in an outage': {
    ...LOCAL_IN_OUTAGE,
    planted: { onStoreFailure: "share" },
  },
  '"local" lacks one unit in an outage': { ...LOCAL_IN_OUTAGE, planted: ONE_UNIT_LESS },
  '"share" lacks one unit per node in an outage': {
    ...SHARE_IN_OUTAGE,
    planted: bucket(CAPACITY - NODES),
  },
};

for (const [name, fault] of Object.entries(TOO_STRICT)) {
  test(`the check "denials" fails if ${name}`, async () => {
    const trial = { ...fault, requests: CAPACITY };
    const { denials: withoutFault } = await judge({ ...trial, planted: {} });
    assert.equal(withoutFault.held, true, withoutFault.detail);

    const { denials } = await judge(trial);
    assert.equal(denials.held, false);
    assert.match(denials.detail, /\d beyond the allowance; the first hit "k" on node \d/);

    const afterMs = denials.atMs! - BURST_FROM_MS;
    assert.ok(afterMs > -1 && afterMs < 100, "the failure is dated within the burst");
  });
}

const TOO_GENEROUS: Record<string, PlantedFault> = {
  '"local" allows one unit more than the limit': {
    ...LOCAL_IN_OUTAGE,
    planted: bucket(CAPACITY + 1),
  },
  '"share" allows one unit more than the share': {
    ...SHARE_IN_OUTAGE,
    planted: bucket(CAPACITY + NODES),
  },
};

for (const [name, fault] of Object.entries(TOO_GENEROUS)) {
  test(`the check "bound" fails if ${name}`, async () => {
    const trial = { ...fault, requests: CAPACITY + 10 };

    assert.equal((await judge({ ...trial, planted: {} })).bound.held, true);
    assert.equal((await judge(trial)).bound.held, false);
  });
}

test("the report counts the denials of a key only if the ideal never denies it", async () => {
  const share = CAPACITY / NODES;
  const falseDenialsOf = async (requests: number) =>
    (await judge({ ...SHARE_IN_OUTAGE, requests })).falseDenials;

  assert.deepEqual(await falseDenialsOf(share), { requests: 0, keys: 0, keysWithinLimit: 1 });
  assert.deepEqual(await falseDenialsOf(CAPACITY), {
    requests: CAPACITY - share,
    keys: 1,
    keysWithinLimit: 1,
  });
  assert.deepEqual(await falseDenialsOf(CAPACITY + 1), {
    requests: 0,
    keys: 0,
    keysWithinLimit: 0,
  });
});

test("requests that are charged in the background can explain a denial", async () => {
  const limits = [tokenBucket({ capacity: 20, refill: "200/s" })];
  const { configurations } = await simulate({
    name: "a slow store freezes",
    duration: "2s",
    nodes: { count: 1 },
    network: { latencyMs: 5 },
    traffic: [{ rate: 150, keys: ["k"], arrivals: "constant" }],
    configurations: {
      hybrid: { ...HYBRID, limits, maxOvershoot: 0.01, timeout: 5, onStoreFailure: "allow" },
    },
    faults: [{ fault: "store-freezes", at: "1s", for: 400 }],
  });

  const { falseDenials, verdicts } = configurations[0]!;
  assert.ok(falseDenials.requests > 0);
  for (const { held, detail } of verdicts) assert.ok(held, detail);
});
