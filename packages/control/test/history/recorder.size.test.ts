// The room that the history of traffic takes in Redis. The history keeps the traffic in steps. Each request is counted
// in one step of each tier: 10 seconds, a minute, 10 minutes and an hour. A week of 100 busy policies must stay within
// a bound, and the history must never fill a Redis that also holds the counts. To save time, only an hour is recorded,
// and its steps are copied to fill the week.

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { connectRedis } from "tidegate/internal/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { decisionWith } from "../../../server/test/service-support.ts";
import { HISTORY_DEFAULTS } from "../../src/cluster/shared-history-settings.ts";
import { ThroughRedis } from "../../src/cluster/through-redis.ts";
import { Recorder } from "../../src/history/recorder.ts";
import { nameOf, TIERS } from "../../src/history/step.ts";
import { unpack } from "../../src/history/step-codec.ts";
import { collectPolicyFacts } from "../../src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../src/traffic/service-telemetry.ts";
import { at, createClock } from "./support.ts";

const POLICIES = Array.from({ length: 100 }, (_, index) => `policy-${index}`);
const HEALTHY = { ready: true, draining: false, store: "reachable" as const, circuits: [] };
const MAX_BYTES_OF_WEEK = 87e6;
/** Its multiples are spread evenly between 0 and 1, so they stand in for random numbers. */
const GOLDEN_FRACTION = 0.618_034;

/** Sends 1,000 requests to each policy, by Zipf's law over 5,000 keys. The three busiest keys get half denied. */
function sendTraffic(telemetry: ServiceTelemetry, round: number): void {
  for (const [index, policy] of POLICIES.entries()) {
    for (let count = 0; count < 1_000; count += 1) {
      // Each policy has its own run of 12 rounds * 1,000 serial numbers. Rank 0 is the busiest key.
      const serial = round * 1_000 + count + index * 12_000;
      const rank = Math.floor(5_000 ** ((serial * GOLDEN_FRACTION) % 1)) - 1;
      const key = `user:${hash("sha1", `${index} ${rank}`).slice(0, 8)}`;
      telemetry.onDecision(decisionWith({ policy, key, allowed: rank > 2 || count % 2 === 0 }));
    }
  }
}

test("a Redis that is nearly full gets no new step, and keeps room for the counts", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis({ args: ["--maxmemory", "8mb"] });
  const { timers } = createClock(at("03:00"));
  const cluster = new ThroughRedis(connectRedis(redis.url), "t", { name: "a" } as never, timers);
  context.onTestFinished(() => cluster.close().then(redis.stop));
  // Wait for the connection.
  await eventually(() => cluster.steps.get(["1-0"]));
  const step = { before: null, after: "x".repeat(100_000), ttlMs: 60_000 };

  // 100 steps of 100 kB would not fit into 8 MB. "1-0", "1-1" and so on are names of steps.
  await assert.rejects(async () => {
    for (let minute = 0; minute < 100; minute += 1) await cluster.steps.swap(`1-${minute}`, step);
  }, /over 75 % of its maxmemory/);
  // Other data still fits.
  await redis.client.set("counts", "x".repeat(300_000));

  // Without a bound, steps are written again.
  await redis.client.config("SET", "maxmemory", "0");
  assert.ok(await cluster.steps.swap("1-100", step));
});

test("a week of 100 busy policies is within the bound", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  const { timers, jump } = createClock(at("03:00"));
  const cluster = new ThroughRedis(connectRedis(redis.url), "t", { name: "a" } as never, timers);
  context.onTestFinished(() => cluster.close().then(redis.stop));
  const facts = collectPolicyFacts({ limits: [] }, "local");
  const telemetry = new ServiceTelemetry(Object.fromEntries(POLICIES.map((name) => [name, facts])));
  const settings = HISTORY_DEFAULTS;
  const readiness = { check: () => HEALTHY };
  const recorder = new Recorder({
    node: "a",
    settings,
    store: cluster.steps,
    telemetry,
    readiness,
    logger: console,
    timers,
  });

  // Record an hour, in twelve rounds of five minutes.
  for (let round = 0; round < 12; round += 1) {
    sendTraffic(telemetry, round);
    jump(300_000);
    telemetry.rotate();
    await recorder.flush();
  }

  // Copy the first step of each tier until that tier is full.
  const usedBytes = async () =>
    Number(/used_memory:(\d+)/.exec(await redis.client.info("memory"))![1]);
  const packedSteps = await cluster.steps.get(
    TIERS.map(({ stepMs }) => nameOf(stepMs, Date.parse(at("03:00")))),
  );
  const bytesBefore = await usedBytes();
  for (const [index, { stepMs, keepMs }] of TIERS.entries()) {
    const { tallies, isCut } = await unpack(packedSteps[index]!);
    assert.equal(tallies.length, 100);
    assert.equal(isCut, false);
    for (const { keys } of tallies) assert.equal(keys.filter((key) => key.denied > 0).length, 3);
    context.annotate(
      `${stepMs} ms: ${packedSteps[index]!.length} bytes, ${tallies[0]!.keys.length} keys per policy`,
    );
    for (let atMs = 0; atMs <= keepMs; atMs += stepMs) {
      await cluster.steps.swap(nameOf(stepMs, atMs), {
        before: null,
        after: packedSteps[index]!,
        ttlMs: keepMs,
      });
    }
  }

  const bytes = (await usedBytes()) - bytesBefore;
  context.annotate(`${(bytes / 1e6).toFixed(1)} MB`);
  assert.ok(bytes < MAX_BYTES_OF_WEEK);
});
