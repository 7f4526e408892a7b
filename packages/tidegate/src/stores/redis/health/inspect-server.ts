// Reads the settings of a Redis server, and warns once of each one that loses counts. The call that reads them is
// timed, so that the store learns its distance to Redis without a call of its own.

import type { Clock } from "../../../ports/clock.ts";
import type { Warning } from "../../../ports/telemetry.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";

/** Calls INFO in a script, because twemproxy closes the connection on INFO itself. A forbidden section is left out. */
const READ_INFO = `
local text = ''
for _, section in ipairs(ARGV) do
  local info = redis.pcall('INFO', section)
  if type(info) == 'string' then text = text .. info end
end
return text`;

const ACTIVE_REPLICA: Warning = {
  code: "TIDEGATE_REDIS_ACTIVE_ACTIVE",
  message:
    "Redis has the role active-replica, but Tidegate does not support active-active replication: an old count from " +
    "one server overwrites a newer one on the other, so keys get several times their limit. Use one primary for " +
    "all nodes, or a separate Redis in each region.",
};

/** Inspects the server that has a key. Returns the round trip in milliseconds; undefined if the call fails. */
export type InspectServer = (key: string) => Promise<number | undefined>;

export function createInspector(
  commands: RedisCommands,
  clock: Clock,
  warn: (warning: Warning) => void,
): InspectServer {
  const reported = new Set<string>();
  const warnOnce = (warning: Warning) => {
    if (!reported.has(warning.message)) warn(warning);
    reported.add(warning.message);
  };

  return async (key) => {
    const sentAtUs = clock.now();
    const info = await readInfo(commands, key, "memory", "replication").catch(() => undefined);
    if (info === undefined) return undefined;

    for (const warning of findRiskySettings(info)) warnOnce(warning);

    const roundTripMs = Math.ceil((clock.now() - sentAtUs) / 1_000);
    return roundTripMs;
  };
}

function findRiskySettings(info: string): Warning[] {
  const warnings: Warning[] = [];
  const evictionPolicy = /^maxmemory_policy:(\S+)/m.exec(info)?.[1] ?? "noeviction";
  if (evictionPolicy !== "noeviction") warnings.push(mayEvict(evictionPolicy));
  if (/^role:active-replica/m.test(info)) warnings.push(ACTIVE_REPLICA);
  return warnings;
}

/** Returns sections of INFO from the server that has a key. */
export async function readInfo(
  commands: RedisCommands,
  key: string,
  ...sections: string[]
): Promise<string> {
  const args = ["EVAL", READ_INFO, "1", key, ...sections];
  return String(await commands.send(key, args, CALL_TIMEOUT_MS));
}

function mayEvict(policy: string): Warning {
  const message =
    `Redis has maxmemory-policy ${policy}: if its memory is full, it deletes the counts of rate-limited keys, ` +
    "which are then allowed again. Set maxmemory-policy to noeviction, on a Redis that only Tidegate uses.";
  return { code: "TIDEGATE_REDIS_EVICTS", message };
}
