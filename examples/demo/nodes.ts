// The nodes of the demo: limiters in this process, each with its own connection to one Redis.

import { setTimeout as sleep } from "node:timers/promises";
// Loaded here in advance. The store would load it while it connects, and on a busy machine miss its timeout for that.
import "ioredis";
import { createLimiter, type Limiter, type PolicyOptions, type Telemetry } from "tidegate";
import { createSystemClock } from "tidegate/internal";
import { redactUrl } from "tidegate/internal/options";
import { redisStore } from "tidegate/redis";
import { DemoError, formatDuration } from "./terminal.ts";
import { within } from "./timers.ts";

const CONNECT_TIMEOUT_MS = 3_000;
const CLOSE_TIMEOUT_MS = 3_000;
/** A ping that fails at once was refused, and will be again. One that takes this long may be due to a busy machine. */
const MIN_RETRIED_FAILURE_MS = 400;
const ATTEMPTS = 5;

export interface NodesOptions {
  readonly url: string;
  /** The URL for error messages, if `url` is that of a proxy. */
  readonly shownAs?: string | undefined;
  readonly nodes: number;
}

interface ConnectionFailure {
  readonly reason: string;
  readonly remedy: string;
}

const PASSWORD_REMEDY =
  "Pass it as redis://user:password@host:6379, or without the user if Redis has none.";
const ADDRESS_REMEDY =
  "Is Redis running there? Without --redis, the demo starts a redis-server of its own.";

/**
 * Opens a limiter for each node.
 * @throws DemoError if Redis does not answer in time.
 */
export async function openNodes(
  options: NodesOptions,
  policies: Readonly<Record<string, PolicyOptions>>,
  telemetryOf: (node: number) => Telemetry,
): Promise<Limiter[]> {
  const { url, nodes, shownAs = url } = options;
  const limiters = Array.from({ length: nodes }, (_, node) => {
    const store = redisStore({ url });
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

  // Each node retries by itself. A common retry would join the pings of the slower nodes, which are about to time out.
  const failures = await Promise.all(limiters.map(findConnectionFailure));
  const failure = failures.find((one) => one !== undefined);
  if (failure === undefined) return limiters;

  // The error need not wait for this.
  closeNodes(limiters);
  const { reason, remedy } = failure;
  throw new DemoError(`--redis ${redactUrl(shownAs)} cannot be used: ${reason}.\n${remedy}`);
}

/** Closes the nodes, but does not wait for a store that hangs. */
export async function closeNodes(limiters: readonly Limiter[]): Promise<void> {
  const closing = Promise.allSettled(limiters.map((limiter) => limiter.close()));
  await within(CLOSE_TIMEOUT_MS, closing);
}

/** Pings Redis, with retries. Returns the last failure, or undefined on success. */
async function findConnectionFailure(limiter: Limiter): Promise<ConnectionFailure | undefined> {
  let hasTimedOut = false;

  for (let attempt = 1; ; attempt += 1) {
    const startedMs = performance.now();
    const failure = await ping(limiter);
    const wasSlow = performance.now() - startedMs >= MIN_RETRIED_FAILURE_MS;
    hasTimedOut ||= wasSlow;
    if (failure === undefined || !hasTimedOut || attempt === ATTEMPTS) return failure;

    // After a timeout, the node opens a new connection. Until it has one, a ping fails at once.
    if (!wasSlow) await sleep(MIN_RETRIED_FAILURE_MS);
  }
}

async function ping(limiter: Limiter): Promise<ConnectionFailure | undefined> {
  try {
    const isInTime = await within(CONNECT_TIMEOUT_MS, limiter.ping());
    if (isInTime) return undefined;
    return {
      reason: `no answer within ${formatDuration(CONNECT_TIMEOUT_MS)}`,
      remedy: ADDRESS_REMEDY,
    };
  } catch (error) {
    return explainError(error as Error);
  }
}

function explainError({ message }: Error): ConnectionFailure {
  if (message.includes("NOAUTH"))
    return { reason: "it requires a password", remedy: PASSWORD_REMEDY };

  // Redis rejects a wrong password with "invalid username-password pair".
  const remedy = message.includes("password") ? PASSWORD_REMEDY : ADDRESS_REMEDY;
  return { reason: message.replace(/\.+$/, ""), remedy };
}
