// The simulator's check "denials" fails if nodes deny more than their coordination excuses, and "bound" if they allow
// more. To show that both notice a fault, the nodes run with planted settings, while the checks expect the promised
// ones. Unless a case says otherwise, the promise is a bucket of 100 on five nodes, so a node's share is 20. The
// "ideal" is one exact limiter that gets all requests.

import assert from "node:assert/strict";
import { calendarWindow, tokenBucket } from "tidegate";
import {
  type ConfigurationOptions,
  type Scenario,
  simulate,
  validateScenario,
} from "tidegate-simulator";
import { test, vi } from "vitest";
import { BoundCheck } from "../../src/checks/bound-check.ts";
import { DenialsCheck } from "../../src/checks/denials-check.ts";
import type { DecidedRequest } from "../../src/world/simulated-node.ts";

type Settings = Partial<ConfigurationOptions>;

const bucket = (capacity: number) => ({ limits: [tokenBucket({ capacity, refill: "100/h" })] });
const quota = (limit: number) => ({ limits: [calendarWindow({ limit, per: "day" })] });

interface Burst {
  readonly requests: number;
  /** Whether the requests go to all nodes in turn, and not to one. */
  readonly isSpread?: boolean | undefined;
}

/** One key sends a burst of 80 ms, at 4 s. If the settings have `onStoreFailure`, Redis is down at that time. */
function createScenario(settings: Settings, { requests, isSpread }: Burst): Scenario {
  const arrivals = Array.from({ length: requests }, (_, index) => ({
    key: "k",
    atMs: (80 * index) / requests,
  }));
  return {
    name: "a page",
    duration: "5s",
    nodes: { count: 5 },
    traffic: [{ requests: arrivals, from: "4s", spread: isSpread ? "round-robin" : "by-key" }],
    configurations: { only: { ...bucket(100), ...settings } },
    faults: settings.onStoreFailure ? [{ fault: "store-refuses", at: "3s", for: "2s" }] : [],
  };
}

/** Runs the nodes with the `planted` settings, and checks their answers against the `promised` ones. */
async function judge(promised: Settings, planted: Settings, burst: Burst) {
  const result = validateScenario(createScenario(promised, burst));
  assert.ok("checked" in result);
  const scenario = result.checked;
  const subject = {
    scenario,
    configuration: scenario.configurations[0]!,
    startUs: 1_000 * Date.UTC(2026, 0),
  };
  const denials = new DenialsCheck(subject, () => true);
  const bound = new BoundCheck(subject);

  // The simulation's own check expects the planted settings. Divert its answers to the two checks above.
  const record = denials.answered.bind(denials);
  vi.spyOn(DenialsCheck.prototype, "answered").mockImplementation(
    (answer: DecidedRequest, nowUs: number) => {
      record(answer, nowUs);
      const { policy } = subject.configuration;
      bound.answered({ ...answer, parts: answer.parts.map((part) => ({ ...part, policy })) });
    },
  );
  const report = await simulate(createScenario({ ...promised, ...planted }, burst));
  vi.restoreAllMocks();

  const outcome = report.configurations[0]!;
  return {
    falseDenials: outcome.falseDenials,
    denials: denials.verdict(),
    bound: bound.verdict({ ...outcome, lostUnits: new Map() }),
  };
}

const HYBRID = { coordination: "hybrid" } as const;
const GOSSIP = { coordination: "gossip" } as const;
const LOCAL_IN_OUTAGE = { onStoreFailure: "local" } as const;
const SHARE_IN_OUTAGE = { onStoreFailure: "share" } as const;

interface PlantedFault {
  readonly name: string;
  readonly promised: Settings;
  readonly planted: Settings;
  /** Whether the requests go to all nodes in turn, and not to one. */
  readonly isSpread?: boolean;
}

const TOO_STRICT: PlantedFault[] = [
  // In normal operation.
  { name: "local lacks one unit", promised: { coordination: "local" }, planted: bucket(99) },
  { name: "central lacks one unit", promised: {}, planted: bucket(99), isSpread: true },
  {
    name: "hybrid lacks one unit of a quota",
    promised: { ...HYBRID, ...quota(100) },
    planted: quota(99),
    isSpread: true,
  },
  {
    name: "hybrid lacks one unit without credit",
    promised: { ...HYBRID, maxOvershoot: 0.04 },
    planted: bucket(99),
    isSpread: true,
  },
  {
    name: "hybrid denies a caller within its margin",
    promised: HYBRID,
    planted: { ...bucket(74), maxOvershoot: 0.01 },
  },
  { name: "gossip lacks one unit for a caller on one node", promised: GOSSIP, planted: bucket(99) },
  {
    name: "gossip lacks more than its rounding for a caller on all nodes",
    promised: GOSSIP,
    planted: bucket(90),
    isSpread: true,
  },
  {
    name: 'gossip with "share" lacks one unit without a partition',
    promised: { ...GOSSIP, partition: "share" },
    planted: bucket(99),
  },
  // During an outage. A bucket of 95 gives each node a share of 19.
  {
    name: '"allow" denies',
    promised: { onStoreFailure: "allow" },
    planted: { onStoreFailure: "deny" },
  },
  { name: '"local" divides the limit', promised: LOCAL_IN_OUTAGE, planted: SHARE_IN_OUTAGE },
  { name: '"local" lacks one unit', promised: LOCAL_IN_OUTAGE, planted: bucket(99) },
  { name: '"share" lacks one unit', promised: SHARE_IN_OUTAGE, planted: bucket(95) },
];

for (const { name, promised, planted, isSpread } of TOO_STRICT) {
  test(`the check "denials" fails if ${name}`, async () => {
    const { denials: withoutFault } = await judge(promised, {}, { requests: 100, isSpread });
    assert.equal(withoutFault.held, true, withoutFault.detail);

    const { denials } = await judge(promised, planted, { requests: 100, isSpread });
    assert.equal(denials.held, false);
    assert.match(denials.detail, /\d beyond the allowance; the first hit "k" on node \d/);

    // The failure is dated within the burst.
    assert.ok(denials.atMs! > 3_999 && denials.atMs! < 4_100);
  });
}

const TOO_GENEROUS: PlantedFault[] = [
  {
    name: '"local" allows one unit more than the limit',
    promised: LOCAL_IN_OUTAGE,
    planted: bucket(101),
  },
  {
    name: '"share" allows one unit more than the share',
    promised: SHARE_IN_OUTAGE,
    planted: bucket(105),
  },
];

for (const { name, promised, planted } of TOO_GENEROUS) {
  test(`the check "bound" fails if ${name}`, async () => {
    assert.equal((await judge(promised, {}, { requests: 110 })).bound.held, true);
    assert.equal((await judge(promised, planted, { requests: 110 })).bound.held, false);
  });
}

test("the report counts the denials of a key only if the ideal never denies it", async () => {
  const count = async (requests: number) =>
    (await judge(SHARE_IN_OUTAGE, {}, { requests })).falseDenials;

  // The node allows its share of 20. The ideal allows 100, so with 101 requests the key is no longer within its limit.
  assert.deepEqual(await count(20), { requests: 0, keys: 0, keysWithinLimit: 1 });
  assert.deepEqual(await count(100), { requests: 80, keys: 1, keysWithinLimit: 1 });
  assert.deepEqual(await count(101), { requests: 0, keys: 0, keysWithinLimit: 0 });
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
