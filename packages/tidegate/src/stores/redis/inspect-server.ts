// Warns once if Redis is set up in a way that loses counts.

import type { Clock } from "../../ports/clock.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { findOtherVersion } from "./data-watch.ts";
import { CALL_TIMEOUT_MS } from "./open-ioredis.ts";
import type { RedisCommands } from "./redis-commands.ts";

/** A script, because twemproxy closes the connection on INFO. A section is empty if the user may not call that. */
const INFO = `
local function read(section)
  local info = redis.pcall('INFO', section)
  return type(info) == 'string' and info or ''
end
return read('memory') .. read('replication')`;

const ACTIVE_REPLICA: Warning = {
  code: "TIDEGATE_REDIS_ACTIVE_ACTIVE",
  message:
    "Redis has the role active-replica, but Tidegate does not support active-active replication: an old count from " +
    "one server overwrites a newer one on the other, so keys get several times their limit. Use one primary for " +
    "all nodes, or a separate Redis in each region.",
};

interface Inspection {
  readonly commands: RedisCommands;
  /** Any key of the server. */
  readonly key: string;
  readonly prefix: string;
  readonly clock: Clock;
  readonly warn: (warning: Warning) => void;
}

/** Returns the round trip in milliseconds; undefined if the call fails. */
export async function inspectServer(inspection: Inspection): Promise<number | undefined> {
  const { commands, key, prefix, clock, warn } = inspection;
  const sentAt = clock.now();
  const reply = commands.send(key, ["EVAL", INFO, "1", key], CALL_TIMEOUT_MS);
  if (commands.isServerless)
    findOtherVersion(commands, prefix).then((warning) => warning && warn(warning));
  const info = await reply.then(String, () => undefined);
  if (info === undefined) return undefined;
  const policy = /^maxmemory_policy:(\S+)/m.exec(info)?.[1] ?? "noeviction";
  const message =
    `Redis has maxmemory-policy ${policy}: if its memory is full, it deletes the counts of rate-limited keys, ` +
    "which are then allowed again. Set maxmemory-policy to noeviction, on a Redis that only Tidegate uses.";
  if (policy !== "noeviction") warn({ code: "TIDEGATE_REDIS_EVICTS", message });
  if (/^role:active-replica/m.test(info)) warn(ACTIVE_REPLICA);
  return Math.ceil((clock.now() - sentAt) / 1_000);
}
