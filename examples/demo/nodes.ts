// The nodes of the demo: limiters in this process, each with its own connection to one Redis.

// Loaded now: on a busy machine that can take the whole second that a store waits for its first connection.
import "ioredis";
import { createLimiter, type Limiter, type PolicyOptions, type Telemetry } from "tidegate";
import { createSystemClock } from "tidegate/internal";
import { redactUrl } from "tidegate/internal/options";
import { redisStore } from "tidegate/redis";
import { DemoError, formatDuration } from "./terminal.ts";
import { within } from "./timers.ts";

const CONNECT_TIMEOUT_MS = 3_000;
/** A faster failure is a refusal. A slower one may be due to a busy machine, and is retried. */
const TIMEOUT_MS_MIN = 400;
const ATTEMPTS = 3;

export interface NodesOptions {
  readonly redis: string;
  /** The address for error messages, if the user gave another one. */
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
    // Without clocks of their own, the limiters of a process would be one node.
    const clock = createSystemClock();
    return createLimiter({
      store,
      clock,
      policies,
      telemetry: telemetryOf(node),
      expectedNodes: nodes,
    });
  });
  let failure = "";
  for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
    const startedMs = performance.now();
    const pings = Promise.all(limiters.map((limiter) => limiter.ping()));
    try {
      if (await within(CONNECT_TIMEOUT_MS, pings)) return limiters;
      failure = `no answer within ${formatDuration(CONNECT_TIMEOUT_MS)}`;
    } catch (error) {
      failure = describeFailure((error as Error).message);
    }
    if (performance.now() - startedMs < TIMEOUT_MS_MIN) break;
  }
  closeNodes(limiters);
  const remedy = /password/.test(failure)
    ? "Pass it as redis://user:password@host:6379, or without the user if Redis has none."
    : "Is Redis running there? Without --redis, the demo starts a redis-server of its own.";
  throw new DemoError(`--redis ${redactUrl(shownAs)} cannot be used: ${failure}.\n${remedy}`);
}

/** Closes the nodes, but does not wait for a store that hangs. */
export async function closeNodes(limiters: readonly Limiter[]): Promise<void> {
  const closing = Promise.allSettled(limiters.map((limiter) => limiter.close()));
  await within(CONNECT_TIMEOUT_MS, closing);
}

function describeFailure(message: string): string {
  if (message.includes("NOAUTH")) return "it requires a password";
  return message.replace(/\.+$/, "");
}
