// Warns if Redis deletes keys when its memory is full.

import type { Warning } from "../../ports/telemetry.ts";
import type { RedisCommands } from "./client.ts";
import { CALL_TIMEOUT_MS } from "./open-ioredis.ts";

/** A script, because twemproxy closes the connection on INFO. */
const MEMORY = "return redis.call('INFO', 'memory')";

/** Asks the server of `key`. Does nothing if the user may not call INFO. */
export async function findEviction(
  commands: RedisCommands,
  key: string,
  warn: (warning: Warning) => void,
): Promise<void> {
  const info = commands.send(key, ["EVAL", MEMORY, "1", key], CALL_TIMEOUT_MS);
  const text = String(await info.catch(() => ""));
  const policy = /^maxmemory_policy:(\S+)/m.exec(text)?.[1] ?? "noeviction";
  if (policy === "noeviction") return;
  const message =
    `Redis has maxmemory-policy ${policy}: if its memory is full, it deletes the counts of rate-limited keys, ` +
    "which are then allowed again. Set maxmemory-policy to noeviction, on a Redis that only Tidegate uses.";
  warn({ code: "TIDEGATE_REDIS_EVICTS", message });
}
