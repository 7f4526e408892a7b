// Adaptive limits in front of a backend with ten workers and one queue, on a manual clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  adaptive,
  createLimiter,
  type Limiter,
  manualClock,
  type Reservation,
  type Warning,
} from "tidegate";
import type { InternalTelemetry } from "tidegate/internal";
import { isLong } from "tidegate-test-support/size";

const WORKERS = 10;
const TARGET_MS = 60;
/** Service times are log-normal. Their 99th percentile is this multiple of their mean. */
const SIGMA = 0.5;
const P99 = Math.exp(2.326 * SIGMA - SIGMA ** 2 / 2);

interface Scenario {
  readonly nodes: number;
  /** All requests, and those with high priority, as multiples of the capacity. */
  readonly load: number;
  readonly high?: number;
  readonly meanMs?: number;
  /** The second half is measured. */
  readonly seconds: number;
}

async function run({ nodes, load, high = 0, meanMs = 20, seconds }: Scenario) {
  let seed = 32;
  const random = () => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647;
  };
  const clock = manualClock();
  const startUs = clock.now();
  const setMs = (ms: number) => clock.setUs(startUs + Math.round(1_000 * ms));
  const warnings: Warning[] = [];
  const telemetry = { onWarning: (warning: Warning) => void warnings.push(warning) };
  const policies = { api: { limits: [adaptive({ target: TARGET_MS })] } };
  const limiters = Array.from({ length: nodes }, () =>
    createLimiter<string>({ policies, clock, telemetry }),
  );
  const freeAt = Array<number>(WORKERS).fill(0);
  const running: { limiter: Limiter; held: Reservation; endMs: number }[] = [];
  const latencies: number[] = [];
  const denied = { normal: 0, high: 0 };
  const halfMs = 500 * seconds;
  for (let ms = 0; ms < 2 * halfMs; ms += (-Math.log(random()) * meanMs) / (WORKERS * load)) {
    while (running.length > 0 && running[0]!.endMs <= ms) {
      const { limiter, held, endMs } = running.shift()!;
      setMs(endMs);
      await limiter.settle(held);
    }
    setMs(ms);
    const limiter = limiters[Math.floor(random() ** 2 * nodes)]!;
    const priority = random() * load < high ? "high" : "normal";
    const held = await limiter.reserve({ policy: "api", key: "backend", priority });
    if (!held.allowed) {
      if (ms > halfMs) denied[priority] += 1;
      continue;
    }
    const normal = Math.sqrt(-2 * Math.log(random())) * Math.cos(2 * Math.PI * random());
    const worker = freeAt.indexOf(Math.min(...freeAt));
    const endMs =
      Math.max(freeAt[worker]!, ms) + meanMs * Math.exp(SIGMA * normal - SIGMA ** 2 / 2);
    freeAt[worker] = endMs;
    running.splice(running.findLastIndex((one) => one.endMs <= endMs) + 1, 0, {
      limiter,
      held,
      endMs,
    });
    if (ms > halfMs) latencies.push(endMs - ms);
  }
  const capacity = (WORKERS * halfMs) / meanMs;
  const p99 =
    latencies.sort((a, b) => a - b)[Math.floor(0.99 * latencies.length)]! / (P99 * meanMs);
  return {
    goodput: latencies.length / capacity,
    p99,
    denied,
    highDenied: denied.high / (high * capacity),
    warnings,
  };
}

for (const nodes of isLong ? [1, 5, 50] : [5]) {
  const seconds = nodes === 50 ? 60 : 8;

  test(`${nodes} nodes deny nothing at half load`, async () => {
    assert.deepEqual((await run({ nodes, load: 0.5, seconds })).denied, { normal: 0, high: 0 });
  });

  for (const load of [3, 10]) {
    test(`${nodes} nodes keep goodput, latency and high priority at ${load} times the capacity`, async () => {
      const result = await run({ nodes, load, high: 0.3, seconds });
      const { goodput, p99, highDenied, warnings } = result;
      assert.ok(goodput >= 0.9 && p99 <= 3 && highDenied <= 0.01, JSON.stringify(result));
      assert.deepEqual(warnings, []);
    });
  }

  test(`${nodes} nodes do not take the queue of high priority for a slow backend`, async () => {
    const { p99, warnings } = await run({
      nodes,
      load: 3,
      high: 2,
      seconds: Math.max(seconds, 20),
    });
    assert.ok(p99 <= 3, String(p99));
    // High priority does starve normal priority here.
    assert.deepEqual(
      warnings.filter(({ code }) => code !== "TIDEGATE_STARVED"),
      [],
    );
  });

  for (const meanMs of [90, 200]) {
    test(`${nodes} nodes warn, and keep a backend busy that takes ${meanMs} ms without load`, async () => {
      // Longer than the period after which the latency is measured anew.
      const { goodput, p99, warnings } = await run({ nodes, load: 2, meanMs, seconds: 400 });
      assert.ok(goodput >= 0.8 && p99 <= 5, `${goodput} ${p99}`);
      assert.equal(warnings.length, nodes);
      assert.equal(warnings[0]!.code, "TIDEGATE_TARGET_TOO_LOW");
      assert.match(warnings[0]!.message, /takes \d+ ms .* set target to about "\d+ms"/);
    });
  }
}

for (const [meanMs, high] of [
  [64, 0],
  [110, 0.3],
] as const) {
  test(`nodes warn if ${meanMs} ms without load starve normal priority, beside ${high} of high`, async () => {
    const { warnings } = await run({ nodes: 5, load: 2, high, meanMs, seconds: 120 });
    assert.ok(warnings.some(({ code }) => code === "TIDEGATE_STARVED"));
  });
}

test("an absurd latency leaves the target a number", async () => {
  const targets: number[] = [];
  const limiter = createLimiter({
    policies: { api: { limits: [adaptive({ target: TARGET_MS, floor: 8 })] } },
    telemetry: {
      adapted: (_policy, _key, { targetMs }) => targets.push(targetMs),
      onWarning() {},
    } as InternalTelemetry,
  });
  for (let count = 0; count < 5; count += 1) {
    const held = await limiter.reserve({ policy: "api", key: "backend" });
    await limiter.settle(held, undefined, { latencyMs: Number.MAX_VALUE });
  }
  assert.deepEqual(targets.map(Number.isFinite), Array(5).fill(true));
});

test("a warning of starvation does not hide that of a target that is too low", async () => {
  const { warnings } = await run({ nodes: 1, load: 2, high: 0.3, meanMs: 110, seconds: 200 });
  assert.deepEqual(
    warnings.map(({ code }) => code),
    ["TIDEGATE_STARVED", "TIDEGATE_TARGET_TOO_LOW"],
  );
});

test("schedule passes on an error whose fields are not strings", async () => {
  const limiter = createLimiter({ policies: { api: { limits: [adaptive({ target: 60 })] } } });
  const error = { code: Symbol(), name: Object.create(null), status: Symbol() };
  await assert.rejects(
    limiter.schedule({ policy: "api", key: "backend" }, () => Promise.reject(error)),
    (thrown) => thrown === error,
  );
});
