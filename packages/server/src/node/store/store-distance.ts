// Finds out whether Redis is too far away for the policies. By default, the service waits only 50 ms, and then counts
// in its own memory. So with a Redis in another region, it would seem healthy, but each node would count alone.

import { compilePolicy, needsStore, suggestTimeoutMs } from "tidegate/internal/options";
import type { Timers } from "tidegate-control/base";
import { listFirstNames } from "../../base/words.ts";
import type { LimiterSettings } from "../policy-settings.ts";
import { coordinationOf } from "./store-settings.ts";

/** A busy machine delays some pings. Only if this many in a row are slow do we blame the distance. */
const MAX_PINGS = 10;

/**
 * Measures the round trip to Redis. Returns a warning if a policy's timeout leaves too little room for a slow answer.
 * A near Redis gets only one ping.
 * @throws the error of a ping that fails.
 */
export async function checkDistance(
  settings: LimiterSettings,
  redis: { ping(): Promise<void> | void },
  timers: Timers,
): Promise<string | undefined> {
  let tooShort = listTimeouts(settings);
  let roundTripMs = Number.POSITIVE_INFINITY;

  for (let pings = 0; pings < MAX_PINGS && tooShort.length > 0; pings += 1) {
    const sentMs = timers.now();
    await redis.ping();
    roundTripMs = Math.min(roundTripMs, Math.round(timers.now() - sentMs));
    tooShort = tooShort.filter(({ timeoutMs }) => timeoutMs < suggestTimeoutMs(roundTripMs));
  }
  if (tooShort.length === 0) return undefined;

  const policies = tooShort.map(({ name, timeoutMs }) => `${name} (${timeoutMs} ms)`);
  return (
    `Redis is ${roundTripMs} ms away, which is too far for the timeout of ${listFirstNames(policies)}. After a ` +
    "timeout, onStoreFailure decides, and by default each node counts alone. Use a closer Redis, or set " +
    `timeout: ${suggestTimeoutMs(roundTripMs)}ms in each policy, and let your callers wait longer than that`
  );
}

/** Returns the policies that wait for Redis, each with its timeout. */
function listTimeouts(settings: LimiterSettings): { name: string; timeoutMs: number }[] {
  return Object.entries(settings.policies).flatMap(([name, policy]) => {
    const coordination = coordinationOf(settings, policy);
    // A policy from Envoy's files follows the timeout that Envoy sends with each call, unless it has its own.
    const followsEnvoy = settings.sources?.[name]?.isImported && policy.timeout === undefined;
    if (!needsStore(coordination) || followsEnvoy) return [];

    const node = { coordination, region: settings.region ?? "" };
    const { limits } = compilePolicy(name, { ...policy, overrides: [] }, node);
    return { name, timeoutMs: limits.policies[0]!.timeoutMs };
  });
}
