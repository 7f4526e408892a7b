// Scenarios that use more of a policy than one limit: plans, overrides, costs in several units, and permits. With a
// "backend", a request reserves its estimated cost, works for the backend's latency, and then settles what it has used.
// Scenarios have three nodes, and their hourly windows do not end during a run.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { concurrency, fixedWindow } from "tidegate";
import {
  type ConfigurationOptions,
  type ConfigurationReport,
  type Scenario,
  simulate,
  validateScenario,
} from "tidegate-simulator";
import { test, vi } from "vitest";
import { sum } from "../src/world/sums.ts";

type Setting = Omit<Scenario, "name" | "configurations" | "nodes"> & { readonly count?: number };

function scenarioOf({ count = 3, ...setting }: Setting, policy: ConfigurationOptions): Scenario {
  return { name: "test", nodes: { count }, ...setting, configurations: { policy } };
}

/** Simulates one policy, and asserts that the simulator's own checks held. */
async function simulateChecked(
  setting: Setting,
  policy: ConfigurationOptions,
): Promise<ConfigurationReport> {
  const [report] = (await simulate(scenarioOf(setting, policy))).configurations;
  for (const { held, detail } of report!.verdicts) assert.ok(held, detail);
  return report!;
}

const perHour = (limit: number, unit?: string) => fixedWindow({ limit, window: "1h", unit });
const allowedByStream = ({ traffic }: ConfigurationReport) =>
  traffic.map((stream) => stream.allowedUnits);

test("a warning about the requests comes once, not for each node", async () => {
  const { mock } = vi.spyOn(process, "emitWarning").mockImplementation(() => {});

  // The override matches no limit of the plan, which causes the warning.
  const traffic = [{ rate: 50, keys: ["a"], plan: "pro" }];
  const pro = ["1m", "1d"].map((window) => ({ ...perHour(20), window }));
  const overrides = [{ key: "a", limits: [perHour(30)] }];

  await simulateChecked(
    { duration: "1s", traffic },
    { limits: [perHour(10)], plans: { pro }, overrides },
  );

  assert.equal(mock.calls.length, 1);
});

for (const coordination of ["central", "hybrid"] as const) {
  test(`${coordination}: streams choose plans, and overrides change, free and block keys`, async () => {
    const stream = (key: string) => ({ rate: 50, arrivals: "constant", keys: [key] }) as const;
    const traffic = [
      stream("a"),
      { ...stream("b"), plan: "pro" },
      ...["raised", "free", "blocked"].map(stream),
    ];
    const overrides = [
      { key: "raised", limits: [perHour(30)] },
      { key: "free", unlimited: true },
      { key: "blocked", blocked: true },
    ];
    const policy = {
      limits: [perHour(10)],
      plans: { pro: [perHour(20)] },
      overrides,
      coordination,
    };

    const report = await simulateChecked({ duration: "5s", traffic }, policy);

    // A stream's first request comes after one gap of 20 ms, so its 250th falls on the end of the run.
    const allRequests = 5 * 50 - 1;
    const expected = { byPolicy: 10, byPlan: 20, raised: 30, free: allRequests, blocked: 0 };
    assert.deepEqual(allowedByStream(report), Object.values(expected));
    assert.equal(report.allowedOverIdeal, 1);
    assert.deepEqual(
      report.timeline.streams.map((units) => sum(units)),
      allowedByStream(report),
    );
  });

  test(`${coordination}: the scarcest unit decides, and a settlement gives back the rest of an estimate`, async () => {
    const cost = { tokens: 100, cents: 2 };
    const stream = { rate: 10, arrivals: "constant", keys: ["a"], cost } as const;
    const backend = { latency: "20ms", distribution: "constant" } as const;
    const limits = [perHour(500, "tokens"), perHour(40, "cents")];

    const estimated = await simulateChecked(
      { duration: "5s", backend, traffic: [stream] },
      { limits, coordination },
    );

    // The 500 tokens run out first: after 5 requests.
    assert.deepEqual(allowedByStream(estimated), [5 * 100]);

    // With only 10 tokens used by each request, the 40 cents run out first: after 20 requests.
    const traffic = [{ ...stream, used: { tokens: 10 } }];
    const settled = await simulateChecked(
      { duration: "5s", backend, traffic },
      { limits, coordination },
    );
    assert.deepEqual(allowedByStream(settled), [20 * 10]);
  });
}

test("permits are held while the backend works, and those of a crashed node expire", async () => {
  const setting = {
    duration: "10s",
    backend: { latency: "100ms", distribution: "constant" },
    traffic: [{ rate: 300, keys: ["a"] }],
  } as const;
  const policy = { limits: [concurrency({ limit: 5, ttl: "2s" })] };

  // Five permits of 100 ms each serve at most 50 requests a second.
  const calm = await simulateChecked(setting, policy);
  assert.ok(calm.allowedUnits > 450 && calm.allowedUnits <= 505, `${calm.allowedUnits}`);

  const crashed = await simulateChecked(
    { ...setting, faults: [{ fault: "crash", at: "3s", for: "1ms" }] },
    policy,
  );

  // The crash blocks the permits for their ttl of 2 s, which costs about 100 requests.
  const missing = calm.allowedUnits - crashed.allowedUnits;
  assert.ok(missing > 70 && missing < 110, `${missing}`);
});

const PLANS = { limits: [perHour(1, "tokens")], plans: { pro: [perHour(2, "tokens")] } };
const INVALID_STREAMS = [
  { fields: { plan: "por" }, policy: PLANS, message: /^traffic\[0\].plan must be pro, got "por"/ },
  {
    fields: { cost: { token: 5 } },
    policy: PLANS,
    message: /^traffic\[0\].cost must be given in tokens/,
  },
  {
    fields: { cost: {} },
    policy: PLANS,
    message: /^traffic\[0\].cost must be a number, or a map with a unit/,
  },
  {
    fields: { used: 5 },
    policy: PLANS,
    message: /^traffic\[0\].used must be left out unless the scenario has a backend/,
  },
  {
    fields: { plan: "pro" },
    policy: { ...PLANS, coordination: "gossip" },
    message: /plans cannot be chosen by requests with gossip/,
  },
] as const;

for (const { fields, policy, message } of INVALID_STREAMS) {
  test(`a stream with ${JSON.stringify(fields)} is rejected: ${message.source}`, () => {
    const traffic = [{ rate: 1, keys: ["a"], ...fields }];
    const result = validateScenario(scenarioOf({ duration: "1s", traffic }, policy));

    assert.match("problems" in result ? result.problems[0]!.message : "valid", message);
  });
}
