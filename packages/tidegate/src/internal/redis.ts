// The entry point "tidegate/internal/redis": a connection for the service's data beside the counts. No public API.

import type { LoginOptions } from "../stores/redis/connection/connectors.ts";
import { OwnConnection } from "../stores/redis/connection/own-connection.ts";
import type { RedisCommands } from "../stores/redis/redis-commands.ts";

export { addKey } from "../stores/redis/protocol/add-key.ts";
export { createKeyNames } from "../stores/redis/protocol/key.ts";
export type { RedisCommands };

/**
 * Opens a connection with the URLs, timeouts and reconnects of redisStore().
 * @throws TidegateError INVALID_OPTION if the URL or a certificate is malformed.
 */
export function connectRedis(url: string, options: LoginOptions = {}): RedisCommands {
  return new OwnConnection(url, options);
}
