// The log of claims on Envoy's quotas, for nodes that share a Redis.

import type { ThroughRedis } from "tidegate-control/redis";
import { type ClaimLog, PAGE_ENTRIES, RETENTION_MS } from "tidegate-envoy-quota";
import { EXCHANGE_CLAIMS } from "./lua/scripts.ts";

export function redisClaims(redis: ThroughRedis): ClaimLog {
  return (message, after) =>
    redis.runScript(EXCHANGE_CLAIMS, "claims", [message, after, RETENTION_MS, PAGE_ENTRIES]);
}
