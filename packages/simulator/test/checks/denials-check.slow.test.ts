// The checks "denials" and "bound" find planted faults: the nodes run another policy than the one that was promised.

import assert from "node:assert/strict";
import { mock, test } from "node:test";
import { tokenBucket } from "tidegate";
import {
  type ConfigurationOptions,
  type Scenario,
  simulate,
  validateScenario,
} from "tidegate-simulator";
import { BoundCheck } from "../../src/checks/bound-check.ts";
import { DenialsCheck } from "../../src/checks/denials-check.ts";
import type { DecidedRequest } from "../../src/world/simulated-node.ts";

type Settings = Partial<ConfigurationOptions>;

const bucket = (capacity: number) => ({ limits: [tokenBucket({ capacity, refill: "100/h" })] });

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
  mock.method(DenialsCheck.prototype, "answered", (answer: DecidedRequest, nowUs: number) => {
    record(answer, nowUs);
    const { policy } = subject.configuration;
    bound.answered({ ...answer, parts: answer.parts.map((part) => ({ ...part, policy })) });
  });
  const report = await simulate(createScenario({ ...promised, ...planted }, requests, isSpread));
  mock.restoreAll();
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
  ["hybrid lacks one unit for a caller on one node", HYBRID, bucket(99)],
  ["hybrid withholds more than half of the limit", HYBRID, bucket(44), true],
  ["hybrid withholds more than its credit", { ...HYBRID, maxOvershoot: 0.25 }, bucket(65)],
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
