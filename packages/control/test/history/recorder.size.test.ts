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
/** The bound that docs/reference/admin.md promises. */
const MAX_BYTES_OF_WEEK = 87e6;
/** Its multiples are spread evenly between 0 and 1, so they stand in for random numbers. */
const GOLDEN_FRACTION = 0.618_034;

const ROUNDS = 12;
const REQUESTS_PER_ROUND = 1_000;
const KEYS_PER_POLICY = 5_000;
const DENIED_KEYS = 3;

/** Picks a key for a request by Zipf's law: rank 0 is the busiest, and rank N gets about 1/N of its requests. */
function rankOf(serial: number): number {
  const evenlySpread = (serial * GOLDEN_FRACTION) % 1;
  return Math.floor(KEYS_PER_POLICY ** evenlySpread) - 1;
}

/** Sends a round of requests to each policy. The busiest keys have every other request denied. */
function sendTraffic(telemetry: ServiceTelemetry, round: number): void {
  for (const [index, policy] of POLICIES.entries()) {
    const firstSerial = (index * ROUNDS + round) * REQUESTS_PER_ROUND;
    for (let count = 0; count < REQUESTS_PER_ROUND; count += 1) {
      const rank = rankOf(firstSerial + count);
      const key = `user:${hash("sha1", `${index} ${rank}`).slice(0, 8)}`;
      const allowed = rank >= DENIED_KEYS || count % 2 === 0;
      telemetry.onDecision(decisionWith({ policy, key, allowed }));
    }
  }
}

/** Asserts that a step has all policies and their denied keys, so that its size is that of a full one. */
async function assertComplete(packed: string) {
  const { tallies, isCut } = await unpack(packed);
  assert.equal(tallies.length, POLICIES.length);
  assert.equal(isCut, false);
  for (const { keys } of tallies)
    assert.equal(keys.filter((key) => key.denied > 0).length, DENIED_KEYS);
  return { keysPerPolicy: tallies[0]!.keys.length };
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
  tags: "release",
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
  for (let round = 0; round < ROUNDS; round += 1) {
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
    const packed = packedSteps[index]!;
    const { keysPerPolicy } = await assertComplete(packed);
    context.annotate(`${stepMs} ms: ${packed.length} bytes, ${keysPerPolicy} keys per policy`);

    for (let atMs = 0; atMs <= keepMs; atMs += stepMs) {
      await cluster.steps.swap(nameOf(stepMs, atMs), {
        before: null,
        after: packed,
        ttlMs: keepMs,
      });
    }
  }

  const bytes = (await usedBytes()) - bytesBefore;
  context.annotate(`${(bytes / 1e6).toFixed(1)} MB`);
  assert.ok(bytes < MAX_BYTES_OF_WEEK);
});
