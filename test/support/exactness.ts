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
const DOUBLE_BYTES = 8;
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

/** A request is unanswered if Redis timed out. */
type Verdict = "allowed" | "denied" | "unanswered";
type Check = (policy: string, key: string, cost?: number) => Promise<Verdict>;
type Tally = Record<Verdict | "errors", number>;

/** Access to the two processes and their Redis. */
interface World {
  /** Checks a cost (default 1) through the processes in turn. */
  readonly check: Check;
  /** Time of Redis, in microseconds. */
  nowUs(): Promise<number>;
  /** The latest window that Redis has counted in. */
  readWindow(): Promise<{ startUs: number; count: number }>;
  /** The instant at which the bucket is full again. */
  readBucketFullAtUs(): Promise<number>;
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
    return [await measureWindow(world, options), await measureBucket(world, options)];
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
    async readWindow() {
      const state = await readState(redis, "window");
      return { startUs: state.readDoubleLE(0), count: state.readDoubleLE(DOUBLE_BYTES) };
    },
    async readBucketFullAtUs() {
      return (await readState(redis, "bucket")).readDoubleLE(0);
    },
  };
}

/** Returns the stored numbers of a policy's limit. They follow the text of its rule, and a "|". */
async function readState(redis: RedisServer, policy: string): Promise<Buffer> {
  const value = await redis.client.getBuffer(`tidegate:v3:{${policy}:${KEY}}`);
  if (value === null) throw new Error(`Redis holds nothing for ${policy}:${KEY}`);
  return value.subarray(value.indexOf("|") + 1);
}

/**
 * A window allows LIMIT units in each minute of Redis' clock if more are requested. The run starts with room in its
 * minute. If it still crosses into the next one, that minute's count is read from Redis.
 */
async function measureWindow(world: World, options: ExactnessOptions): Promise<ExactnessResult> {
  const twoWindowsMs = (2 * WINDOW_US) / 1_000;
  await eventually(async () => {
    const leftUs = WINDOW_US - ((await world.nowUs()) % WINDOW_US);
    if (leftUs < options.roomMs * 1_000) throw new Error("the minute never had room");
  }, twoWindowsMs);

  const firstWindow = Math.floor((await world.nowUs()) / WINDOW_US);
  const { tally, seconds } = await sendRequests(world, "window", options);

  const lastWindow = await world.readWindow();
  const endedWindows = lastWindow.startUs / WINDOW_US - firstWindow;
  const recorded = endedWindows * LIMIT + lastWindow.count;
  return {
    limit: "fixed window",
    requests: countRequests(tally),
    errors: tally.errors,
    allowed: tally.allowed,
    unanswered: tally.unanswered,
    seconds,
    expected: endedWindows === 0 ? LIMIT : recorded,
    recorded,
  };
}

/** A bucket that never fills up allows LIMIT units, and one for each refill between its first check and a denial. */
async function measureBucket(world: World, options: ExactnessOptions): Promise<ExactnessResult> {
  const startUs = await openBucket(world);
  const requests = options.requests - 1;
  const { tally, seconds } = await sendRequests(world, "bucket", { ...options, requests });
  const refills = await emptyBucket(world, startUs, tally);

  return {
    limit: "token bucket",
    errors: tally.errors,
    seconds,
    requests: 1 + countRequests(tally),
    allowed: OPENING_COST + tally.allowed,
    unanswered: tally.unanswered,
    expected: LIMIT + refills,
    recorded: ((await world.readBucketFullAtUs()) - startUs) / PERIOD_US,
  };
}

/** Takes so many units that the bucket cannot be full before the other checks arrive. Returns the instant of that. */
async function openBucket(world: World): Promise<number> {
  const verdict = await world.check("bucket", KEY, OPENING_COST);
  if (verdict !== "allowed") throw new Error("a full bucket denied");
  return (await world.readBucketFullAtUs()) - OPENING_COST * PERIOD_US;
}

/**
 * Checks until a denial, and returns the refills up to it. No response has its instant, so the denial must lie between
 * two readings of the clock with the same number of refills. Adds its checks to the tally.
 */
async function emptyBucket(world: World, startUs: number, tally: Tally): Promise<number> {
  const countRefills = async () => Math.floor(((await world.nowUs()) - startUs) / PERIOD_US);
  while (true) {
    const refillsBefore = await countRefills();
    const verdict = await world.check("bucket", KEY);
    const refillsAfter = await countRefills();

    tally[verdict] += 1;
    if (verdict === "denied" && refillsBefore === refillsAfter) return refillsBefore;
  }
}

/** Sends all requests of a run, and counts their verdicts. */
async function sendRequests(world: World, policy: string, options: ExactnessOptions) {
  const tally: Tally = { allowed: 0, denied: 0, unanswered: 0, errors: 0 };
  const startedMs = performance.now();
  let sent = 0;

  async function worker(): Promise<void> {
    while (sent < options.requests) {
      sent += 1;
      const outcome = await world.check(policy, KEY).catch(() => "errors" as const);
      tally[outcome] += 1;
    }
  }

  await Promise.all(Array.from({ length: options.concurrency }, worker));
  return { tally, seconds: (performance.now() - startedMs) / 1_000 };
}

function countRequests({ allowed, denied, unanswered, errors }: Tally): number {
  return allowed + denied + unanswered + errors;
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
    check(policy: string, key: string, cost = 1): Promise<Verdict> {
      return new Promise((resolve, reject) => {
        client.CheckLimit({ policy, key, cost }, (error, response) => {
          if (error !== null) reject(error);
          else if (response?.source === "fail-closed") resolve("unanswered");
          else resolve(response?.allowed ? "allowed" : "denied");
        });
      });
    },
    close: () => client.close(),
  };
}
