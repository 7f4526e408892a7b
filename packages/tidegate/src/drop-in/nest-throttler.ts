// A storage for @nestjs/throttler. Like its own storage, it counts the allowed hits of a sliding window.

import { isCounted } from "../decisions/decision.ts";
import { MAX_UNITS, optionError } from "../options/options.ts";
import { nodeModule } from "../platform/node-module.ts";
import { Counter } from "./counter.ts";
import { type HitRule, MAX_LOGGED_HITS } from "./hit-rule.ts";
import { type DropInOptions, readLibraryNumber } from "./options.ts";

const UPGRADE_ADVICE = 'with an older throttler than version 6, upgrade it or use "tidegate/nest"';

/** The arguments of `increment`. `ttl` is the window. Times are in milliseconds. */
type Hit = [key: string, ttl: number, limit: number, blockDuration: number, throttlerName: string];

type ThrottlerRule = Required<Omit<HitRule, "cost">>;

/** The `ThrottlerStorage` of @nestjs/throttler. */
export interface NestThrottlerStorage {
  /** The times of the result are in seconds. Only `isBlocked` denies. */
  increment(...hit: Hit): Promise<{
    totalHits: number;
    timeToExpire: number;
    isBlocked: boolean;
    timeToBlockExpire: number;
  }>;
  /** Nest calls these. The connection closes with the last application, and opens again for the next one. */
  onModuleInit(): void;
  onApplicationShutdown(): Promise<void>;
}

/**
 * Creates the option `storage` of @nestjs/throttler 6. A denial blocks its key for `blockDuration`, on all nodes.
 * @throws TidegateError INVALID_OPTION
 * @example
 * const storage = nestThrottlerStorage({ store: redisStore({ url }) });
 * const imports = [ThrottlerModule.forRoot({ throttlers: [{ ttl: 60_000, limit: 100 }], storage })];
 */
export function nestThrottlerStorage(options: DropInOptions): NestThrottlerStorage {
  rejectOldThrottler();
  const counter = new Counter("nest-throttler", options);
  counter.claims.registerLimiter();
  let runningApplications = 0;

  return {
    async increment(key, ttl, givenLimit, blockDuration, throttlerName) {
      const windowMs = readLibraryNumber("ttl", ttl);
      const limit = readLibraryNumber("limit", givenLimit, UPGRADE_ADVICE);
      const blockMs = readLibraryNumber("blockDuration", blockDuration);

      const rule = { windowMs, limit, blockMs, slides: true };
      const [{ allowed, hits, waitMs }, { resetAfterMs }] = await Promise.all([
        countHit(counter, [throttlerName, key], rule),
        runResetTimer(counter, [throttlerName, key], windowMs),
      ]);
      return {
        // We do not count denied hits, but the throttler expects a denial to exceed the limit.
        totalHits: allowed ? hits : limit + 1,
        timeToExpire: Math.ceil(resetAfterMs / 1_000),
        isBlocked: !allowed,
        timeToBlockExpire: Math.ceil(waitMs / 1_000),
      };
    },

    onModuleInit() {
      runningApplications += 1;
      counter.reopen();
    },

    async onApplicationShutdown() {
      runningApplications = Math.max(runningApplications - 1, 0);
      if (runningApplications === 0) await counter.close();
    },
  };
}

/**
 * Counts a hit. The throttler starts a new count after a block, whereas our hits stay for their whole window. With a
 * window of 60 s and a block of 10 s, the key would still be full after its block. So the denial that starts such a
 * short block also removes the hits.
 */
async function countHit(
  counter: Counter,
  key: readonly string[],
  rule: ThrottlerRule,
): Promise<{ allowed: boolean; hits: number; waitMs: number }> {
  const { limit, windowMs, blockMs } = rule;
  const decision = await counter.call("check", key, rule);
  const { allowed, hits, retryAfterMs } = decision;
  const result = { allowed, hits, waitMs: retryAfterMs ?? (blockMs || windowMs) };

  const isDeniedByCount = !allowed && isCounted(decision);
  if (!isDeniedByCount || !startsShortBlock(rule, result.waitMs)) return result;

  // A limit this large is counted approximately, and its denial may have started no block. To find out, peek with a
  // cost of 0, which only a block denies.
  if (limit > MAX_LOGGED_HITS) {
    const probe = await counter.call("peek", key, { ...rule, cost: 0 });
    if (probe.allowed) return result;
  }

  const allHits = Math.min(Math.floor(limit), MAX_UNITS);
  await counter.call("refund", key, { ...rule, cost: allHits });
  return { ...result, waitMs: blockMs };
}

/**
 * Whether a denial with this wait has started a block that is shorter than the window. A decision does not show that
 * directly. But the first denial waits at least for the whole block, and later ones only for the rest of it.
 */
function startsShortBlock({ blockMs, windowMs }: ThrottlerRule, waitMs: number): boolean {
  const hasShortBlocks = blockMs > 0 && blockMs < windowMs;
  return hasShortBlocks && waitMs >= blockMs;
}

/**
 * The throttler expects its reset to count down from a first hit, which a sliding window does not record. So a second
 * count, a fixed window with a limit of 1, serves as that timer. It is cheap, because a cache answers most denials.
 */
function runResetTimer(
  counter: Counter,
  key: readonly string[],
  windowMs: number,
): Promise<{ resetAfterMs: number }> {
  return counter.call("check", [...key, "reset"], { windowMs, limit: 1 });
}

/** Versions 4 and 5 pass only a `ttl`, one in seconds and the other in milliseconds. */
function rejectOldThrottler(): void {
  const version = installedVersion("@nestjs/throttler");
  if (version !== undefined && Number.parseInt(version, 10) < 6) {
    throw optionError("@nestjs/throttler", "version 6 or later", version, UPGRADE_ADVICE);
  }
}

/** Undefined in a bundle, which has no packages beside it. */
function installedVersion(name: string): string | undefined {
  try {
    return nodeModule("module")?.createRequire(import.meta.url)(`${name}/package.json`).version;
  } catch {
    return undefined;
  }
}
