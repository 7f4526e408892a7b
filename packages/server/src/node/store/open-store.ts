// Opens the store of a node, and logs its state.

import type { Store } from "tidegate";
import { messageOf, redactRedisUrl } from "tidegate/validation";
import type { Logger } from "../../telemetry/logger.ts";
import type { StoreSettings } from "./store-settings.ts";
import type { StoreState } from "./store-watch.ts";

export interface NamedStore {
  /** Undefined for "memory": the limiter creates that store itself. */
  readonly store: Store | undefined;
  /** Without its password. */
  readonly name: string;
}

export async function openStore({ store: url, redis }: StoreSettings): Promise<NamedStore> {
  if (url === "memory") return { store: undefined, name: url };
  const { redisStore } = await import("tidegate/redis");
  return { store: redisStore({ ...redis, url }), name: redactRedisUrl(url) };
}

export function logStoreState(logger: Logger, state: StoreState, cause: unknown): void {
  if (state === "reachable") logger.info({ store: state }, "the store answers");
  else logger.warn({ store: state, reason: messageOf(cause) }, "the store does not answer");
}
