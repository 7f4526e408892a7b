// A storage for @nestjs/throttler. Like its own storage, it counts the allowed hits of a sliding window.

import { isCounted } from "../decisions/decision.ts";
import { MAX_UNITS, optionError } from "../options/options.ts";
import { nodeModule } from "../platform/node-module.ts";
import { Counter } from "./counter.ts";
import { type HitRule, MAX_LOGGED_HITS } from "./hit-rule.ts";
import { type DropInOptions, readLibraryNumber } from "./options.ts";

const OLD_VERSION = 'with an older throttler than version 6, upgrade it or use "tidegate/nest"';

/** Times are in milliseconds. */
type Hit = [key: string, ttl: number, limit: number, blockDuration: number, throttlerName: string];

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
  counter.claims.claim();
  let runningApplications = 0;

  return {
    async increment(key, ttl, givenLimit, blockDuration, throttlerName) {
      const windowMs = readLibraryNumber("ttl", ttl);
      const limit = readLibraryNumber("limit", givenLimit, OLD_VERSION);
      const blockMs = readLibraryNumber("blockDuration", blockDuration);

      const counting = countHit(counter, [throttlerName, key], {
        windowMs,
        limit,
        blockMs,
        slides: true,
      });

      // The throttler expects its reset to count down from a first hit, which a sliding window does not record. So a
      // second count with a limit of 1 serves as that timer. It is cheap, because a cache answers most of its denials.
      const timing = counter.call("check", [throttlerName, key, "reset"], { windowMs, limit: 1 });

      const [{ allowed, hits, waitMs }, { resetAfterMs }] = await Promise.all([counting, timing]);
      return {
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
 * Counts a hit. The throttler starts a new count after a block, whereas our hits stay for their whole window. So if a
 * denial starts a block that is shorter than the window, we remove the hits.
 */
async function countHit(
  counter: Counter,
  key: readonly string[],
  rule: Required<Omit<HitRule, "cost">>,
): Promise<{ allowed: boolean; hits: number; waitMs: number }> {
  const { limit, windowMs, blockMs } = rule;
  const decision = await counter.call("check", key, rule);
  const { allowed, hits, retryAfterMs } = decision;
  const waitMs = retryAfterMs ?? (blockMs || windowMs);

  // During an earlier block, the wait is only the rest of it, and so less than `blockMs`.
  const hasShortBlocks = blockMs > 0 && blockMs < windowMs;
  const startsShortBlock = !allowed && hasShortBlocks && waitMs >= blockMs;
  if (!startsShortBlock || !isCounted(decision)) return { allowed, hits, waitMs };

  // With a large limit, a denial may rest on an estimate, and start no block. Only a block denies a cost of 0.
  if (limit > MAX_LOGGED_HITS) {
    const probe = await counter.call("peek", key, { ...rule, cost: 0 });
    if (probe.allowed) return { allowed, hits, waitMs };
  }

  await counter.call("refund", key, { ...rule, cost: Math.min(Math.floor(limit), MAX_UNITS) });
  return { allowed, hits, waitMs: blockMs };
}

/** Versions 4 and 5 pass only a `ttl`, one in seconds and the other in milliseconds. */
function rejectOldThrottler(): void {
  const version = installedVersion("@nestjs/throttler");
  if (version !== undefined && Number.parseInt(version, 10) < 6) {
    throw optionError("@nestjs/throttler", "version 6 or later", version, OLD_VERSION);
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
