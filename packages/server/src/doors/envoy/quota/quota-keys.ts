// Finds the limit of a key in the policies that are in force.

import { hash } from "node:crypto";
import type { PolicyOptions } from "tidegate";
import { BLOCKED, type QuotaKey, quotaLimits, UNLIMITED } from "tidegate-quota";
import { toMs } from "../../../base/dates.ts";
import type { DoorContext } from "../../door.ts";

/** Returns a function that creates the key for the node `nodeName`. */
export function createQuotaKeys(
  { node, timers, limiter }: DoorContext,
  nodeName: string,
): (policy: string, key: string) => QuotaKey {
  const { policies } = node.control;
  const { region = "" } = node.configuration;
  const compiled = new WeakMap<PolicyOptions, ReturnType<typeof quotaLimits>>();
  const nowUs = () => 1_000 * toMs(timers.timestamp());
  const limitOf = (policy: string, key: string) => {
    const options = policies.byName.get(policy)?.options;
    if (options === undefined) return UNLIMITED;
    if (!compiled.has(options)) compiled.set(options, quotaLimits(policy, options, region));
    // Only overrides need the date.
    return compiled.get(options)!(key, options.overrides?.length ? nowUs() : 0);
  };
  let looks = 0;
  let secondEndsMs = 0;
  return (policy, key) => {
    const options = policies.byName.get(policy)?.options;
    const isLocal = options !== undefined && policies.coordinationOf(options) === "local";
    const scope = isLocal ? nodeName : options?.regions && region;
    const id = hash("sha256", JSON.stringify([scope, policy, key]), "base64url").slice(0, 20);
    let lookAtMs = 0;
    let blockedUntilMs = 0;
    const look = async () => {
      const nowMs = timers.now();
      if (nowMs >= secondEndsMs) [looks, secondEndsMs] = [0, nowMs + 1_000];
      // Each earlier look in this second postpones the next by a millisecond, so that many keys do not flood the store.
      lookAtMs = nowMs + looks++;
      // Only a blocked key is denied a cost of 0.
      const status = await limiter.peek({ policy, key, cost: 0 }).catch(() => undefined);
      blockedUntilMs = status?.allowed === false ? timers.now() + (status.retryAfterMs ?? 0) : 0;
    };
    const limit = () => {
      if (timers.now() >= lookAtMs) void look();
      return timers.now() < blockedUntilMs ? BLOCKED : limitOf(policy, key);
    };
    return { id, limit };
  };
}
