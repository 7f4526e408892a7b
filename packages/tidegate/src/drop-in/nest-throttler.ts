// A storage for @nestjs/throttler. Like its own storage, it counts the allowed hits of a sliding window.

import { isCounted } from "../decisions/decision.ts";
import { MAX_UNITS, optionError } from "../options/options.ts";
import { nodeModule } from "../platform/node-module.ts";
import { Counter, type DropInOptions, type HitRule, hostNumber, MAX_LOGGED } from "./counter.ts";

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
  // Versions 4 and 5 pass only a `ttl`, one in seconds and the other in milliseconds.
  const version = installedVersion("@nestjs/throttler");
  if (version !== undefined && Number.parseInt(version, 10) < 6)
    throw optionError("@nestjs/throttler", "version 6 or later", version, OLD_VERSION);
  const counter = new Counter("nest-throttler", options);
  counter.claim();
  let applications = 0;

  async function count(key: readonly string[], rule: Required<Omit<HitRule, "cost">>) {
    const { limit, windowMs, blockMs } = rule;
    const decision = await counter.call("check", key, rule);
    const { allowed, hits, retryAfterMs } = decision;
    const waitMs = retryAfterMs ?? (blockMs || windowMs);
    const startsShortBlock = !allowed && blockMs > 0 && blockMs < windowMs && waitMs >= blockMs;
    if (!startsShortBlock || !isCounted(decision)) return { allowed, hits, waitMs };
    // Above that limit, a denial may rest on an estimate, and start no block. Only a block denies a cost of 0.
    if (limit > MAX_LOGGED && (await counter.call("peek", key, { ...rule, cost: 0 })).allowed)
      return { allowed, hits, waitMs };
    // The throttler starts a new count after a block. The hits would outlast this one.
    await counter.call("refund", key, { ...rule, cost: Math.min(Math.floor(limit), MAX_UNITS) });
    return { allowed, hits, waitMs: blockMs };
  }

  return {
    async increment(key, ttl, givenLimit, blockDuration, throttlerName) {
      const windowMs = hostNumber("ttl", ttl);
      const limit = hostNumber("limit", givenLimit, OLD_VERSION);
      const blockMs = hostNumber("blockDuration", blockDuration);
      const [{ allowed, hits, waitMs }, { resetAfterMs }] = await Promise.all([
        count([throttlerName, key], { windowMs, limit, blockMs, slides: true }),
        // The throttler's reset counts down from a first hit. After that hit, the cache of denials mostly answers.
        counter.call("check", [throttlerName, key, "reset"], { windowMs, limit: 1 }),
      ]);
      return {
        totalHits: allowed ? hits : limit + 1,
        timeToExpire: Math.ceil(resetAfterMs / 1_000),
        isBlocked: !allowed,
        timeToBlockExpire: Math.ceil(waitMs / 1_000),
      };
    },
    onModuleInit() {
      applications += 1;
      counter.open();
    },
    async onApplicationShutdown() {
      applications = Math.max(applications - 1, 0);
      if (applications === 0) await counter.close();
    },
  };
}

/** Undefined in a bundle, which has no packages beside it. */
function installedVersion(name: string): string | undefined {
  try {
    return nodeModule("module")?.createRequire(import.meta.url)(`${name}/package.json`).version;
  } catch {
    return undefined;
  }
}
