// The recorder of the history with many keys and many nodes. The history keeps the traffic in steps. Each request is
// counted in one step of each tier: 10 seconds, a minute, 10 minutes and an hour. All nodes write to the same steps,
// with `swap`. The clock is manual, and the traffic is at 03:00.
// @module-tag release

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test, vi } from "vitest";
import { stepsInMemory } from "../../../server/src/node/history/own-steps.ts";
import { createManualTimers, decisionWith } from "../../../server/test/service-support.ts";
import type { Timers } from "../../src/base/timers.ts";
import { HISTORY_DEFAULTS } from "../../src/cluster/shared-history-settings.ts";
import type { StepStore } from "../../src/cluster/step-store.ts";
import { ThroughRedis } from "../../src/cluster/through-redis.ts";
import { Recorder } from "../../src/history/recorder.ts";
import { nameOf, TIERS } from "../../src/history/step.ts";
import { unpack } from "../../src/history/step-codec.ts";
import { collectPolicyFacts } from "../../src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../src/traffic/service-telemetry.ts";
import { createRecorder, neverExpires } from "./bare-recorder.ts";
import { at, createClock, startRecording } from "./support.ts";

/** The names of the steps that contain 03:00, one for each tier. */
const STEPS_AT_THREE = TIERS.map(({ stepMs }) => nameOf(stepMs, Date.parse(at("03:00"))));

type Redis = Awaited<ReturnType<typeof startRedis>>;

function stepsInRedis(redis: Redis, prefix: string, timers: Timers): StepStore {
  const send = (_: string, [command, ...args]: string[]) => redis.client.call(command!, args);
  return new ThroughRedis({ send, cluster: false, ordered: false }, prefix, {} as never, timers)
    .steps;
}

/** Starts the recorder of a node, and writes ten seconds with one denial for each of the `keys`. */
function recordDenials(
  store: StepStore,
  { node, keys }: { node: string; keys: readonly string[] },
) {
  const { deny, rotate } = createRecorder(store, node);
  for (const key of keys) deny(key);
  return rotate();
}

/** Ways to make a key from random bytes, so that the keys hardly compress. */
const KEY_SHAPES = {
  "an IP and a mail address": (bytes: Buffer) =>
    `${bytes.subarray(0, 4).join(".")} ${bytes.toString("hex", 4, 10)}@example.com`,
  "32 random digits": (bytes: Buffer) => bytes.toString("hex", 0, 16),
};

for (const [name, keyOf] of Object.entries(KEY_SHAPES))
  test(`500 denied keys with ${name} keep their true counts`, async (t) => {
    const store = stepsInMemory(neverExpires);
    const { deny, rotate } = createRecorder(store);
    const seeds = Array.from({ length: 500 }, (_, index) => hash("sha256", `${index}`, "buffer"));
    const counts = new Map<string, number>();

    for (let round = 0; round < 6; round += 1) {
      for (const seed of seeds) {
        // The key is made from the first bytes of its seed. A later byte gives it 0 to 11 denials in this round.
        const key = keyOf(seed);
        const times = seed.subarray(20)[round]! % 12;
        deny(key, { times });
        counts.set(key, (counts.get(key) ?? 0) + times);
      }
      await rotate();
    }

    const [text] = await store.get([nameOf(60_000, Date.parse(at("03:00")))]);
    t.annotate(`${text!.length} bytes`);
    const { keys } = (await unpack(text!)).tallies[0]!;
    assert.equal(keys.length, 500);
    assert.deepEqual(new Map(keys.map(({ key, denied }) => [key, denied])), counts);
  });

test("80 nodes that write at once lose nothing, and hardly retry", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const { timers } = createClock(at("03:00"));
  const steps = stepsInRedis(redis, "t", timers);
  const swap = vi.spyOn(steps, "swap");

  await Promise.all(
    Array.from({ length: 80 }, (_, node) =>
      recordDenials(steps, { node: `${node}`, keys: ["eve"] }),
    ),
  );

  t.annotate(`${swap.mock.calls.length} swaps`);
  // On average, at most two attempts for each node and tier.
  assert.ok(swap.mock.calls.length <= 2 * 80 * TIERS.length);
  // A stored step has a line for each write that has not been merged with the others yet.
  assert.doesNotMatch((await steps.get(STEPS_AT_THREE)).join(), /\n/);

  // A write that had timed out arrives after all.
  await steps.swap(...swap.mock.calls[0]!);
  for (const text of await steps.get(STEPS_AT_THREE))
    assert.equal((await unpack(text)).tallies[0]!.denied, 80);
});

test("a node that stops writing leaves a visible gap", { skip: withoutRedis }, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const { timers, jump } = createClock(at("03:00"));
  const node = await startRecording(t, { store: redis.url }, timers);
  const steps = stepsInRedis(redis, "tidegate", timers);
  await recordDenials(steps, { node: "starved", keys: ["eve", "eve"] });
  const explainEve = () => node.explain({ policy: "api", key: "eve", to: "now" });

  assert.match((await explainEve()).recent!.summary, /^2 requests were denied/);

  jump(at("03:05"));
  const { gaps, recent } = await explainEve();
  assert.match(gaps!.join(), /Requests may be missing: starved crashed/);
  assert.match(recent!.summary, /^At least 2 requests/);
});

test("a node that sees an outage still waits for its last write if the store answers", async () => {
  const timers = createManualTimers();
  const steps = stepsInMemory(neverExpires);
  let writes = 0;
  const swap: StepStore["swap"] = async (name, change) => {
    // Each write is slow, but succeeds.
    timers.advance(300);
    writes += 1;
    return steps.swap(name, change);
  };
  const recorder = new Recorder({
    node: "a",
    settings: HISTORY_DEFAULTS,
    store: { ...steps, swap },
    telemetry: new ServiceTelemetry({}),
    readiness: { check: () => ({ store: "unavailable", reason: "no answer", circuits: [] }) },
    timers,
    logger: console,
  });

  timers.advance(1_000);
  await recorder.close();

  assert.equal(writes, TIERS.length);
});

test("an hour of short jobs leaves no gap, and displaces no other process", async () => {
  // With one every 15 s, they all end within the step of 03:00.
  const jobCount = 210;
  const store = stepsInMemory(neverExpires);
  const { timers, jump } = createClock(at("02:59"));
  const readiness = { check: () => ({ store: "reachable" as const, circuits: [] }) };
  const shared = { settings: HISTORY_DEFAULTS, store, readiness, timers, logger: console };
  const start = (node: string) => {
    const telemetry = new ServiceTelemetry({ api: collectPolicyFacts({ limits: [] }, "local") });
    telemetry.onDecision(decisionWith({ key: "eve", allowed: false }));
    return { telemetry, recorder: new Recorder({ ...shared, node, telemetry }) };
  };

  // This process records a denial before 03:00, and stays alive while the jobs come and go.
  const earlier = start("earlier");
  jump(at("03:00"));
  earlier.telemetry.rotate();
  for (let job = 0; job < jobCount; job += 1) {
    await start(`job@host:${job}`).recorder.close();
    jump(15_000);
  }
  await earlier.recorder.close();
  await recordDenials(store, { node: "running", keys: [] });

  // The last tier is that of an hour. Its spans are the lifetimes of the processes.
  const { isCut, tallies, spans } = await unpack((await store.get(STEPS_AT_THREE)).at(-1)!);
  assert.equal(isCut, false);
  assert.equal(tallies[0]!.denied, jobCount);
  const others = spans.map(({ node }) => node).filter((node) => !node.startsWith("job@"));
  assert.deepEqual(others, ["earlier", "running"]);
});
