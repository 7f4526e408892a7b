// The nodes of the demo: limiters that share their counts, in one memory or one Redis.

import {
  createLimiter,
  type Limiter,
  memoryStore,
  type PolicyOptions,
  type Store,
  type Telemetry,
} from "tidegate";
import { optionError, redactRedisUrl } from "tidegate/validation";
import { redactText } from "../config/redact.ts";
import { validateRedisUrl } from "../config/validators.ts";
import { type Timers, within } from "../runtime/timers.ts";
import { sayDuration } from "../words.ts";
import { CommandError } from "./context.ts";

const CONNECT_DEADLINE_MS = 3_000;

export interface NodesOptions {
  /** The address of a Redis. If left out, the nodes share this process' memory. */
  readonly redis?: string;
  /** The address for error messages, if the user gave another one. */
  readonly shownAs?: string | undefined;
  readonly nodes: number;
}

/**
 * Opens a limiter for each node: all on one memory, or each on its own connection to a Redis.
 * @throws TidegateError INVALID_OPTION for a wrong address, CommandError if Redis does not answer in time.
 */
export async function openNodes(
  options: NodesOptions,
  policies: Readonly<Record<string, PolicyOptions>>,
  timers: Timers,
  telemetryOf: (node: number) => Telemetry = () => ({}),
): Promise<Limiter[]> {
  const { redis, nodes, shownAs = redis ?? "" } = options;
  const createStore = redis === undefined ? shareMemory() : await connectTo(redis);
  const limiters = Array.from({ length: nodes }, (_, node) => {
    const telemetry = telemetryOf(node);
    const store = createStore();
    const shared = store.open === undefined ? {} : { expectedNodes: nodes };
    return createLimiter({ store, policies, telemetry, ...shared });
  });
  const pings = Promise.all(limiters.map((limiter) => limiter.ping()));
  const failure = await within(CONNECT_DEADLINE_MS, timers, pings).then(
    (done) => (done ? undefined : `no answer within ${sayDuration(CONNECT_DEADLINE_MS)}`),
    (error: Error) => sayFailure(error.message),
  );
  if (failure === undefined) return limiters;
  closeNodes(limiters, timers);
  const remedy = /password/.test(failure)
    ? "Pass it as redis://user:password@host:6379, or without the user if Redis has none."
    : "Is Redis running there? Without --redis, the demo runs in memory.";
  throw new CommandError(
    `--redis ${redactRedisUrl(shownAs)} cannot be used: ${failure}.\n${remedy}`,
  );
}

/** Closes the nodes, but does not wait for a store that hangs. */
export async function closeNodes(limiters: readonly Limiter[], timers: Timers): Promise<void> {
  const closing = Promise.allSettled(limiters.map((limiter) => limiter.close()));
  await within(CONNECT_DEADLINE_MS, timers, closing);
}

function sayFailure(message: string): string {
  if (message.includes("NOAUTH")) return "it requires a password";
  return redactText(message).replace(/\.+$/, "");
}

function shareMemory(): () => Store {
  const memory = memoryStore();
  return () => memory;
}

/** @throws TidegateError INVALID_OPTION if `url` is not the address of a Redis. */
export function validateRedis(url: string): void {
  if (url === "memory") throw optionError("--redis", "the address of a Redis, or left out", url);
  validateRedisUrl("--redis", url);
}

async function connectTo(url: string): Promise<() => Store> {
  validateRedis(url);
  const { redisStore } = await import("tidegate/redis");
  return () => redisStore({ url });
}
