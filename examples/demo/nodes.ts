// The nodes of the demo: limiters in this process, each with its own connection to one Redis.

// The store would load ioredis lazily. On a busy machine, that can use up the second that it waits for a connection.
import "ioredis";
import { createLimiter, type Limiter, type PolicyOptions, type Telemetry } from "tidegate";
import { createSystemClock } from "tidegate/internal";
import { redactUrl } from "tidegate/internal/options";
import { redisStore } from "tidegate/redis";
import { DemoError, formatDuration } from "./terminal.ts";
import { within } from "./timers.ts";

const CONNECT_TIMEOUT_MS = 3_000;
const CLOSE_TIMEOUT_MS = 3_000;
/** A faster failure is a refusal. A slower one may be due to a busy machine, and is retried. */
const MIN_RETRIED_FAILURE_MS = 400;
const ATTEMPTS = 3;

export interface NodesOptions {
  readonly redis: string;
  /** The URL for error messages, if `redis` is that of a proxy. */
  readonly shownAs?: string | undefined;
  readonly nodes: number;
}

/**
 * Opens a limiter for each node.
 * @throws DemoError if Redis does not answer in time.
 */
export async function openNodes(
  options: NodesOptions,
  policies: Readonly<Record<string, PolicyOptions>>,
  telemetryOf: (node: number) => Telemetry,
): Promise<Limiter[]> {
  const { redis, nodes, shownAs = redis } = options;
  const limiters = Array.from({ length: nodes }, (_, node) => {
    const store = redisStore({ url: redis });
    // Limiters that share a clock count as one node, so each gets a separate clock.
    const clock = createSystemClock();
    return createLimiter({
      store,
      clock,
      policies,
      telemetry: telemetryOf(node),
      expectedNodes: nodes,
    });
  });

  const failure = await findConnectionFailure(limiters);
  if (failure === undefined) return limiters;

  // The error need not wait for this.
  closeNodes(limiters);
  const remedy = /password/.test(failure)
    ? "Pass it as redis://user:password@host:6379, or without the user if Redis has none."
    : "Is Redis running there? Without --redis, the demo starts a redis-server of its own.";
  throw new DemoError(`--redis ${redactUrl(shownAs)} cannot be used: ${failure}.\n${remedy}`);
}

/** Closes the nodes, but does not wait for a store that hangs. */
export async function closeNodes(limiters: readonly Limiter[]): Promise<void> {
  const closing = Promise.allSettled(limiters.map((limiter) => limiter.close()));
  await within(CLOSE_TIMEOUT_MS, closing);
}

/** Pings Redis from all nodes, with retries. Returns the reason of the last failure, or undefined on success. */
async function findConnectionFailure(limiters: readonly Limiter[]): Promise<string | undefined> {
  for (let attempt = 1; ; attempt += 1) {
    const startedMs = performance.now();
    const failure = await pingAll(limiters);
    const wasSlow = performance.now() - startedMs >= MIN_RETRIED_FAILURE_MS;
    if (failure === undefined || !wasSlow || attempt === ATTEMPTS) return failure;
  }
}

async function pingAll(limiters: readonly Limiter[]): Promise<string | undefined> {
  const pings = Promise.all(limiters.map((limiter) => limiter.ping()));
  try {
    const isInTime = await within(CONNECT_TIMEOUT_MS, pings);
    return isInTime ? undefined : `no answer within ${formatDuration(CONNECT_TIMEOUT_MS)}`;
  } catch (error) {
    const { message } = error as Error;
    return message.includes("NOAUTH") ? "it requires a password" : message.replace(/\.+$/, "");
  }
}
