// Proves that a limit is kept exactly: sends concurrent gRPC requests to two service processes on one Redis, and
// compares the allowed units with the units that the limit allows by the clock of Redis. The integration test and the
// benchmark share this file and differ only in size.

import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import type { Client } from "@grpc/grpc-js";
import { eventually } from "./eventually.ts";
import { type RedisServer, startRedis } from "./redis-server.ts";
import { startTidegate } from "./tidegate-process.ts";

const PROTO = fileURLToPath(
  new URL("../../packages/server/proto/tidegate/v1/rate_limiter.proto", import.meta.url),
);
const KEY = "exact";
const LIMIT = 1_000;
const WINDOW_US = 60_000_000;
/** The bucket refills at 10/s: so slowly that checks one after another empty it, even on a busy machine. */
const PERIOD_US = 100_000;
/** The cost of the first check of the bucket. */
const OPENING_COST = 900;
const CONFIGURATION = `
coordination: central
policies:
  window:
    timeout: 1s
    onStoreFailure: deny
    limits:
      - { algorithm: fixed-window, limit: ${LIMIT}, window: 1m }
  bucket:
    timeout: 1s
    onStoreFailure: deny
    limits:
      - { algorithm: token-bucket, capacity: ${LIMIT}, refill: 10/s }
`;

/** Size of a run. */
export interface ExactnessOptions {
  /** Number of requests, over both processes. */
  readonly requests: number;
  /** Requests in flight, over both processes. */
  readonly concurrency: number;
  /**
   * The run starts only if this much of the current minute is left, in milliseconds; else it waits for the next minute.
   */
  readonly roomMs: number;
}

/**
 * Results of a run, in units. The limit was exact if `allowed` equals `expected`. If requests timed out, as
 * on a busy machine, Redis may have allowed some of the `unanswered` ones too.
 */
export interface ExactnessResult {
  readonly limit: "fixed window" | "token bucket";
  readonly requests: number;
  readonly errors: number;
  readonly allowed: number;
  readonly unanswered: number;
  readonly expected: number;
  /** Units that Redis has recorded: in the current window, or since the start in the bucket. Equals `allowed`. */
  readonly recorded: number;
  readonly seconds: number;
}

/** Resolves to whether the request was allowed; undefined if Redis timed out. */
type Check = (policy: string, key: string, cost?: number) => Promise<boolean | undefined>;

/** Access to the two processes and their Redis. */
interface World {
  /** Checks a cost (default 1) through the processes in turn. */
  readonly check: Check;
  /** Time of Redis, in microseconds. */
  nowUs(): Promise<number>;
  /** The two numbers that Redis stores for a key. */
  state(policy: string, key: string): Promise<readonly [number, number]>;
}

/** Starts Redis and two services, runs both limits, and stops everything. */
export async function showExactness(
  options: ExactnessOptions,
): Promise<readonly ExactnessResult[]> {
  const redis = await startRedis();
  const stops: (() => Promise<void> | void)[] = [() => redis.stop()];
  try {
    const checks: Check[] = [];
    for (let index = 0; index < 2; index += 1) {
      const service = await startTidegate(`store: ${redis.url}\n${CONFIGURATION}`);
      stops.unshift(() => service.stop());
      const client = openClient(service.grpcPort);
      stops.unshift(() => client.close());
      checks.push(client.check);
    }

    const world = createWorld(redis, checks);
    return [await showWindow(world, options), await showBucket(world, options)];
  } finally {
    for (const stop of stops) await stop();
  }
}

function createWorld(redis: RedisServer, checks: readonly Check[]): World {
  let turn = 0;
  return {
    check(policy, key, cost) {
      turn += 1;
      return checks[turn % checks.length]!(policy, key, cost);
    },
    async nowUs() {
      const [seconds, microseconds] = await redis.client.time();
      return Number(seconds) * 1_000_000 + Number(microseconds);
    },
    async state(policy, key) {
      const value = await redis.client.getBuffer(`tidegate:v3:{${policy}:${key}}`);
      if (value === null) throw new Error(`Redis holds nothing for ${policy}:${key}`);
      // The numbers are doubles of 8 bytes, and follow the text of the rule.
      const at = value.indexOf("|") + 1;
      return [value.readDoubleLE(at), value.readDoubleLE(at + 8)];
    },
  };
}

/**
 * A window allows LIMIT units in each minute of Redis' clock if more are requested. The run starts with room in its
 * minute. If it still crosses into the next one, that minute's count is read from Redis.
 */
async function showWindow(world: World, options: ExactnessOptions): Promise<ExactnessResult> {
  const twoWindowsMs = (2 * WINDOW_US) / 1_000;
  await eventually(async () => {
    const leftUs = WINDOW_US - ((await world.nowUs()) % WINDOW_US);
    if (leftUs < options.roomMs * 1_000) throw new Error("the minute never had room");
  }, twoWindowsMs);

  const firstWindow = Math.floor((await world.nowUs()) / WINDOW_US);
  const run = await sendRequests(world, "window", KEY, options);

  const [lastStartUs, lastCount] = await world.state("window", KEY);
  const endedWindows = lastStartUs / WINDOW_US - firstWindow;
  const recorded = endedWindows * LIMIT + lastCount;
  return {
    limit: "fixed window",
    ...run,
    expected: endedWindows === 0 ? LIMIT : recorded,
    recorded,
  };
}

/**
 * A bucket that never fills up allows LIMIT + floor((t - t0) / PERIOD_US) units between its first check at t0 and a
 * denial at t. The first check takes OPENING_COST units, so that the bucket cannot be full before the others arrive; t0
 * is then in Redis. No response contains t, but it lies between two readings of the clock. So the run ends with checks
 * until one is denied between two readings of the same period.
 */
async function showBucket(world: World, options: ExactnessOptions): Promise<ExactnessResult> {
  const isOpened = await world.check("bucket", KEY, OPENING_COST);
  if (!isOpened) throw new Error("a full bucket denied");
  // Redis stores the instant at which the bucket is full again.
  const [firstFullAtUs] = await world.state("bucket", KEY);
  const startUs = firstFullAtUs - OPENING_COST * PERIOD_US;

  const run = await sendRequests(world, "bucket", KEY, {
    ...options,
    requests: options.requests - 1,
  });
  let requests = run.requests + 1;
  let allowed = run.allowed + OPENING_COST;
  let unanswered = run.unanswered;

  const countRefills = async () => Math.floor(((await world.nowUs()) - startUs) / PERIOD_US);
  let expected: number | undefined;
  while (expected === undefined) {
    const refillsBefore = await countRefills();
    const taken = await world.check("bucket", KEY);
    const refillsAfter = await countRefills();

    requests += 1;
    if (taken === undefined) unanswered += 1;
    else if (taken) allowed += 1;
    else if (refillsBefore === refillsAfter) expected = LIMIT + refillsBefore;
  }

  const [fullAtUs] = await world.state("bucket", KEY);
  return {
    limit: "token bucket",
    errors: run.errors,
    seconds: run.seconds,
    requests,
    allowed,
    unanswered,
    expected,
    recorded: (fullAtUs - startUs) / PERIOD_US,
  };
}

/** Sends all requests of a run, and counts their outcomes. */
async function sendRequests(
  world: World,
  policy: string,
  key: string,
  options: ExactnessOptions,
): Promise<Pick<ExactnessResult, "requests" | "errors" | "allowed" | "unanswered" | "seconds">> {
  let sent = 0;
  let allowed = 0;
  let unanswered = 0;
  let errors = 0;
  const started = performance.now();

  async function worker(): Promise<void> {
    while (sent < options.requests) {
      sent += 1;
      try {
        const taken = await world.check(policy, key);
        if (taken === undefined) unanswered += 1;
        else if (taken) allowed += 1;
      } catch {
        errors += 1;
      }
    }
  }

  await Promise.all(Array.from({ length: options.concurrency }, worker));
  const seconds = (performance.now() - started) / 1_000;
  return { requests: sent, errors, allowed, unanswered, seconds };
}

interface RateLimiterClient extends Client {
  CheckLimit(
    request: { policy: string; key: string; cost: number },
    callback: (error: Error | null, response?: { allowed: boolean; source: string }) => void,
  ): void;
}

/** Opens a client from the published proto file, as any language would. */
function openClient(port: number) {
  // Use the server's own gRPC packages.
  const require = createRequire(new URL("../../packages/server/package.json", import.meta.url));
  const grpc = require("@grpc/grpc-js") as typeof import("@grpc/grpc-js");
  const loader = require("@grpc/proto-loader") as typeof import("@grpc/proto-loader");
  const proto = grpc.loadPackageDefinition(loader.loadSync(PROTO, { defaults: true }));
  const { RateLimiter } = (proto.tidegate as { v1: { RateLimiter: unknown } }).v1 as {
    RateLimiter: new (address: string, credentials: unknown) => RateLimiterClient;
  };

  const client = new RateLimiter(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  return {
    check(policy: string, key: string, cost = 1): Promise<boolean | undefined> {
      return new Promise((resolve, reject) => {
        client.CheckLimit({ policy, key, cost }, (error, response) => {
          if (error !== null) reject(error);
          else resolve(response?.source === "fail-closed" ? undefined : response?.allowed === true);
        });
      });
    },
    close: () => client.close(),
  };
}
