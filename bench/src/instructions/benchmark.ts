// Counts the instructions that a call costs Redis, beside rate-limiter-flexible.

import { RateLimiterRedis } from "rate-limiter-flexible";
import { createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import type { Answer, Benchmark } from "../benchmark.ts";
import { FLEXIBLE, PAGE } from "../first-example/settings.ts";
import { barOf, showCost } from "../report/figures.ts";
import { type Column, type Measurement, ratio, type Section } from "../report/section.ts";
import { requireAllowed, TRIAL_LIMIT, verifyLimiter, wasAllowed } from "../verify.ts";
import { type CountedRedis, startCountedRedis } from "./callgrind.ts";
import { BUSY, createSubjects, LIMIT } from "./subjects.ts";

const KEYS = Array.from({ length: 16 }, (_, index) => `user:${index}`);
/** Calls for each key in one measurement. With a quarter as many, a result varied by 3 % between runs. */
const PASSES = 50;
const ALONE = "alone";
const AT_ONCE = "16 at once";
const GROUPS = [
  { title: ALONE, size: 1 },
  { title: AT_ONCE, size: 16 },
];

export const instructionsBenchmark: Benchmark = {
  name: "instructions",
  page: PAGE,
  async *run() {
    await verifyContenders();

    const redis = await startCountedRedis();
    // Under valgrind, Redis is about fifty times slower.
    const restoreTimeouts = extendTimeouts();
    try {
      const measurements = await runContenders(redis, LIMIT, (name, ask, busyMs) =>
        measure(name, redis, ask, busyMs),
      );
      yield {
        title: "Instructions of Redis",
        how:
          "The processor instructions that Redis runs for one check, in thousands. Less is better. The checks go " +
          `to ${KEYS.length} keys in turn, either one at a time or 16 at once. All rows but the first are ` +
          "Tidegate, and the last counts its two calls together. A *busy* key has had checks throughout its " +
          "window. Callgrind counts the instructions, without those of the kernel.",
        measurements,
        bounds: [
          {
            title: "Thousands of Redis' instructions for a busy key, alone",
            contender: BUSY,
            column: ALONE,
            atMost: 82,
          },
          {
            title: "Thousands of Redis' instructions for a busy key, 16 at once",
            contender: BUSY,
            column: AT_ONCE,
            atMost: 37,
          },
        ],
      };
    } finally {
      restoreTimeouts();
      await redis.stop();
    }
  },
  answer: ([section]) => [answerInstructions(section!)],
};

/** The trials have a Redis of their own, so that they cannot change the counted instructions. */
async function verifyContenders(): Promise<void> {
  const redis = await startRedis();
  await runContenders(redis, TRIAL_LIMIT, (name, ask) => {
    return verifyLimiter(name, (key) => wasAllowed(ask(key)));
  }).finally(() => redis.stop());
}

/** Sends a request, and rejects unless it is allowed. */
type Ask = (key: string) => Promise<unknown>;

/** Opens each contender in turn on an empty Redis, and passes it to `run`. */
async function runContenders<Result>(
  { client }: RedisServer,
  limit: number,
  run: (name: string, ask: Ask, busyMs?: number) => Promise<Result>,
): Promise<Result[]> {
  await client.flushall();
  const peer = new RateLimiterRedis({ storeClient: client, points: limit, duration: 600 });
  const results = [await run(FLEXIBLE, (key) => peer.consume(key))];

  for (const subject of createSubjects(limit)) {
    const { name, policy, busyMs, ask = (limiter, key) => limiter.check(key) } = subject;
    await client.flushall();
    const limiter = createLimiter({
      store: redisStore({ client }),
      policies: patient({ api: policy }),
    });
    try {
      results.push(
        await run(name, (key) => ask(limiter, { policy: "api", key }).then(requireAllowed), busyMs),
      );
    } finally {
      await limiter.close();
    }
  }
  return results;
}

async function measure(
  contender: string,
  redis: CountedRedis,
  ask: Ask,
  busyMs = 0,
): Promise<Measurement> {
  // The first calls load scripts, which may take longer than their timeout.
  await eventually(() => Promise.all(KEYS.map(ask)));
  const untilMs = performance.now() + busyMs;
  while (performance.now() < untilMs) await Promise.all(KEYS.map(ask));

  const columns: Column[] = [];
  for (const { title, size } of GROUPS) {
    const askAll = async () => {
      for (let from = 0; from < KEYS.length; from += size)
        await Promise.all(KEYS.slice(from, from + size).map(ask));
    };
    await eventually(askAll);
    redis.instructions();
    for (let pass = 0; pass < PASSES; pass += 1) await askAll();
    const value = Math.round(redis.instructions() / (PASSES * KEYS.length) / 1_000);
    columns.push({ title, unit: "units", value });
  }
  return { contender, unit: "units", values: [], columns };
}

function answerInstructions(section: Section): Answer {
  const names = [BUSY, "token bucket", "bucket and daily quota"];
  const formatRow = (name: string) => {
    const cells = [ALONE, AT_ONCE].map((column) =>
      showCost(ratio(section, name, FLEXIBLE, column), "as many"),
    );
    return `| ${name} | ${cells.join(" | ")} |`;
  };
  return {
    question: "How much work is a check for Redis?",
    text:
      "We count the processor instructions that Redis runs for a check, so less is better. Compared with " +
      "rate-limiter-flexible, Tidegate needs:\n\n" +
      `| limit | one check at a time | ${AT_ONCE} |\n` +
      "|---|---|---|\n" +
      `${names.map(formatRow).join("\n")}\n\n` +
      "Concurrent checks share one call to Redis, and so they share its fixed cost.",
    name: "redis-instructions",
    chart: {
      title: "Thousands of Redis' instructions for a check",
      hint: "less is better",
      groups: GROUPS.map(({ title }) => {
        return [...names, FLEXIBLE].map((name) => {
          const tone = name === FLEXIBLE ? "other" : "ours";
          return { ...barOf(section, name, title), label: `${name}, ${title}`, tone };
        });
      }),
    },
    section,
  };
}
