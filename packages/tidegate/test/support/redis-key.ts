import { slotOf } from "../../src/stores/redis/protocol/cluster-slot.ts";
import { createKeyNames } from "../../src/stores/redis/protocol/key.ts";

/** Returns the Redis key of a policy key, for a store without `hashTag`. */
export function redisKey(prefix: string, policy: string, key: string): string {
  return createKeyNames(prefix, undefined)(policy, key);
}

/** Returns the Cluster slot of a policy key. */
export function slotOfKey(policy: string, key: string): number {
  return slotOf(redisKey("tidegate", policy, key));
}
