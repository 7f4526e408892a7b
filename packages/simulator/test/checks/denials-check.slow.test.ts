// The checks "denials" and "bound" find planted faults: the nodes run another policy than the one that was promised.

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

/** One key sends requests within 80 ms to five nodes, with a limit of 100. With `onStoreFailure`, Redis is down. */
function createScenario(settings: Settings, requests: number, isSpread: boolean): Scenario {
  const page = Array.from({ length: requests }, (_, index) => ({
    key: "k",
    atMs: (80 * index) / requests,
  }));
  return {
    name: "a page",
    duration: "5s",
    nodes: { count: 5 },
    traffic: [{ requests: page, from: "4s", spread: isSpread ? "round-robin" : "by-key" }],
    configurations: { only: { ...bucket(100), ...settings } },
    faults: settings.onStoreFailure ? [{ fault: "store-refuses", at: "3s", for: "2s" }] : [],
  };
}

async function judge(promised: Settings, planted: Settings, requests: number, isSpread = false) {
  const result = validateScenario(createScenario(promised, requests, isSpread));
  assert.ok("checked" in result);
  const scenario = result.checked;
  const subject = {
    scenario,
    configuration: scenario.configurations[0]!,
    startUs: 1_000 * Date.UTC(2026, 0),
  };
  const denials = new DenialsCheck(subject, () => true);
  const bound = new BoundCheck(subject);
  const record = denials.answered.bind(denials);
  vi.spyOn(DenialsCheck.prototype, "answered").mockImplementation(
    (answer: DecidedRequest, nowUs: number) => {
      record(answer, nowUs);
      const { policy } = subject.configuration;
      bound.answered({ ...answer, parts: answer.parts.map((part) => ({ ...part, policy })) });
    },
  );
  const report = await simulate(createScenario({ ...promised, ...planted }, requests, isSpread));
  vi.restoreAllMocks();
  const run = report.configurations[0]!;
  return {
    run,
    denials: denials.verdict(),
    bound: bound.verdict({ ...run, lostUnits: new Map() }),
  };
}

const HYBRID = { coordination: "hybrid" } as const;
const GOSSIP = { coordination: "gossip" } as const;
const LOCAL = { onStoreFailure: "local" } as const;
const SHARE = { onStoreFailure: "share" } as const;

for (const [name, promised, planted, isSpread] of [
  ["local lacks one unit", { coordination: "local" }, bucket(99)],
  ["central lacks one unit", {}, bucket(99), true],
  ["hybrid lacks one unit of a quota", { ...HYBRID, ...quota(100) }, quota(99), true],
  ["hybrid lacks one unit without credit", { ...HYBRID, maxOvershoot: 0.04 }, bucket(99), true],
  ["hybrid denies a caller within its margin", HYBRID, { ...bucket(74), maxOvershoot: 0.01 }],
  ["gossip lacks one unit for a caller on one node", GOSSIP, bucket(99)],
  ["gossip lacks more than its rounding for a caller on all nodes", GOSSIP, bucket(90), true],
  [
    'gossip with "share" lacks one unit without a partition',
    { ...GOSSIP, partition: "share" },
    bucket(99),
  ],
  ['"allow" denies', { onStoreFailure: "allow" }, { onStoreFailure: "deny" }],
  ['"local" divides the limit', LOCAL, SHARE],
  ['"local" lacks one unit', LOCAL, bucket(99)],
  ['"share" lacks one unit', SHARE, bucket(95)],
] satisfies [string, Settings, Settings, boolean?][]) {
  test(`the check "denials" fails if ${name}`, async () => {
    const { denials: sound } = await judge(promised, {}, 100, isSpread);
    assert.equal(sound.held, true, sound.detail);
    const { denials } = await judge(promised, planted, 100, isSpread);
    assert.equal(denials.held, false);
    assert.match(denials.detail, /\d beyond the allowance; the first hit "k" on node \d/);
    assert.ok(denials.atMs! > 3_999 && denials.atMs! < 4_100);
  });
}

for (const [name, promised, planted] of [
  ['"local" allows one unit more than the limit', LOCAL, bucket(101)],
  ['"share" allows one unit more than the share', SHARE, bucket(105)],
] as const) {
  test(`the check "bound" fails if ${name}`, async () => {
    assert.equal((await judge(promised, {}, 110)).bound.held, true);
    assert.equal((await judge(promised, planted, 110)).bound.held, false);
  });
}

test("the report counts the denials of a key only if the ideal never denies it", async () => {
  const count = async (requests: number) => (await judge(SHARE, {}, requests)).run.falseDenials;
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
