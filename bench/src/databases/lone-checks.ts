// One check at a time on PostgreSQL, as in a small application. Both sides take turns in this process.

import { setTimeout as sleep } from "node:timers/promises";
import { RateLimiterPostgres } from "rate-limiter-flexible";
import { createLimiter, fixedWindow, type Limit, tokenBucket } from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { patient } from "tidegate-test-support/patient-policies";
import { createPool } from "tidegate-test-support/postgres-server";
import type { Effort } from "../benchmark.ts";
import type { Measurement, Section } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { requireAllowed, TRIAL_LIMIT, verifyLimiter, wasAllowed } from "../verify.ts";

interface Client {
  check(key: string): Promise<unknown>;
  close(): Promise<void>;
}

const BUCKET = tokenBucket({ capacity: 100_000, refill: "10/s" });
const TRIAL_LIMITS = [
  tokenBucket({ capacity: TRIAL_LIMIT, refill: "10/s" }),
  fixedWindow({ limit: TRIAL_LIMIT, window: "1d" }),
];
const WARM_UP_MS = 1_500;
/** The first workload also waits until V8 has compiled the code, after about 15,000 checks. */
const FIRST_WARM_UP_MS = 6_000;
const WORKLOADS = [
  { title: "one key", keys: 1 },
  { title: "100 keys, shared by three limiters", keys: 100, clients: 3 },
  { title: "100 keys, 50 checks a second", keys: 100, pauseMs: 20 },
  { title: "new keys", keys: Number.POSITIVE_INFINITY },
  { title: "one key, a daily quota", keys: 1, limit: fixedWindow({ limit: 1e9, window: "1d" }) },
];

export async function measureLoneChecks(
  url: string,
  { rounds, sliceMs }: Effort,
): Promise<Section> {
  for (const limit of TRIAL_LIMITS)
    await verify("Tidegate", openTidegate(url, "lone_trial", limit));
  await verify("rate-limiter-flexible", await openFlexible(url, "lone_trial", TRIAL_LIMIT));

  const measurements: Measurement[] = [];
  for (const { title, keys, clients = 1, pauseMs = 0, limit = BUCKET } of WORKLOADS) {
    const table = `lone_${measurements.length}`;
    const [ours, theirs] = [new Side(keys), new Side(keys)];
    for (let count = 0; count < clients; count += 1) {
      ours.clients.push(openTidegate(url, table, limit));
      theirs.clients.push(await openFlexible(url, table, 1e9));
    }
    const warmUpMs = measurements.length === 0 ? FIRST_WARM_UP_MS : WARM_UP_MS;
    for (const side of [ours, theirs]) await side.measure(warmUpMs, 0);
    for (let round = 0; round < rounds; round += 1)
      for (const side of [ours, theirs]) side.times.push(await side.measure(sliceMs, pauseMs));
    await Promise.all([...ours.clients, ...theirs.clients].map((client) => client.close()));
    measurements.push({
      contender: title,
      unit: "ratio",
      values: ours.times.map((us, round) => theirs.times[round]! / us),
      columns: [
        { title: "Tidegate", unit: "µs", value: median(ours.times) },
        { title: "rate-limiter-flexible", unit: "µs", value: median(theirs.times) },
      ],
    });
  }
  return {
    title: "PostgreSQL, one at a time, by workload",
    how:
      "The last two columns give the time of one check, so less is better. rate-limiter-flexible waits for " +
      "the disk in every row. Tidegate only does so in the row with the daily quota.",
    valuesTitle: "Tidegate's speed ÷ the other's",
    measurements,
  };
}

function verify(name: string, client: Client): Promise<void> {
  return verifyLimiter(name, (key) => wasAllowed(client.check(key))).finally(client.close);
}

class Side {
  readonly clients: Client[] = [];
  readonly times: number[] = [];
  readonly #keys: number;
  #sent = 0;

  constructor(keys: number) {
    this.#keys = keys;
  }

  /** Returns the mean time of a check, in microseconds. */
  async measure(durationMs: number, pauseMs: number): Promise<number> {
    const first = this.#sent;
    let waitedMs = 0;
    for (const end = performance.now() + durationMs; performance.now() < end; this.#sent += 1) {
      const started = performance.now();
      await this.clients[this.#sent % this.clients.length]!.check(
        `user:${this.#sent % this.#keys}`,
      );
      waitedMs += performance.now() - started;
      if (pauseMs > 0) await sleep(pauseMs);
    }
    return (1_000 * waitedMs) / (this.#sent - first);
  }
}

function openTidegate(url: string, table: string, limit: Limit): Client {
  const store = postgresStore({ url, table });
  const limiter = createLimiter({ store, policies: patient({ api: { limits: [limit] } }) });
  const check = async (key: string) => {
    requireAllowed(await limiter.check({ policy: "api", key }));
  };
  return { check, close: () => limiter.close() };
}

function openFlexible(url: string, tableName: string, points: number): Promise<Client> {
  const storeClient = createPool(url);
  const options = {
    storeClient,
    tableName,
    points,
    duration: 3_600,
    clearExpiredByTimeout: false,
  };
  return new Promise((resolve, reject) => {
    const limiter = new RateLimiterPostgres(options, (error?: Error) => {
      if (error) reject(error);
      else resolve({ check: (key) => limiter.consume(key), close: () => storeClient.end() });
    });
  });
}
