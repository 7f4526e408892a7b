// Finds the limit of a key in the policies that are in force. Blocks are in the store, and a quota cannot wait for it.
// So each key peeks in the background, and uses the last answer.

import { hash } from "node:crypto";
import type { CompiledPolicy } from "tidegate/internal/options";
import { BLOCKED, type QuotaKey, quotaLimits, UNLIMITED } from "tidegate-envoy-quota";
import type { FrontendContext } from "../../frontend.ts";

/** Returns a function that creates the key for the node `nodeName`. */
export function createQuotaKeys(
  { node, timers, limiter }: FrontendContext,
  nodeName: string,
): (policy: string, key: string) => QuotaKey {
  const { policies } = node.control;
  const { region = "" } = node.configuration;
  const buckets = new WeakMap<CompiledPolicy, ReturnType<typeof quotaLimits>>();
  const nowUs = () => 1_000 * node.sharedClock.nowMs();
  const limitOf = (policy: string, key: string) => {
    const compiled = policies.byName.get(policy)?.compiled;
    if (compiled === undefined) return UNLIMITED;
    if (!buckets.has(compiled)) buckets.set(compiled, quotaLimits(compiled));
    // Only overrides need the time.
    return buckets.get(compiled)!(key, compiled.overrides.size > 0 ? nowUs() : 0);
  };
  let peeksThisSecond = 0;
  let secondEndsMs = 0;
  return (policy, key) => {
    const live = policies.byName.get(policy);
    // Nodes share the quota of equal ids, so a limit for one node or region has that name in its id.
    const scope = live?.coordination === "local" ? nodeName : live?.definition.regions && region;
    const id = hash("sha256", JSON.stringify([scope, policy, key]), "base64url").slice(0, 20);
    let nextPeekMs = 0;
    let blockedUntilMs = 0;
    const peek = async () => {
      const nowMs = timers.now();
      if (nowMs >= secondEndsMs) {
        peeksThisSecond = 0;
        secondEndsMs = nowMs + 1_000;
      }
      // Each earlier peek in this second postpones the next by a millisecond, so that many keys do not flood the store.
      nextPeekMs = nowMs + peeksThisSecond++;
      // Only a blocked key is denied a cost of 0.
      const status = await limiter.peek({ policy, key, cost: 0 }).catch(() => undefined);
      blockedUntilMs = status?.allowed === false ? timers.now() + (status.retryAfterMs ?? 0) : 0;
    };
    const limit = () => {
      if (timers.now() >= nextPeekMs) void peek();
      return timers.now() < blockedUntilMs ? BLOCKED : limitOf(policy, key);
    };
    return { id, limit };
  };
}
