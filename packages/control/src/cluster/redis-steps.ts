// Stores the steps of the history in Redis, one key for each. All nodes write to the same steps.

import type { AdminKeyspace } from "./admin-keyspace.ts";
import { READ_MEMORY, SWAP_STEP } from "./lua/scripts.ts";
import { type StepStore, type StepSwap, VERSION_LENGTH } from "./step-store.ts";

/** Above this size, no more lines are appended to a step until it is merged. */
const MAX_UNMERGED_BYTES = 2 ** 21;
/** The history adds no steps once Redis uses this percentage of `maxmemory`, to leave room for the counts. */
const MAX_MEMORY_PERCENT = 75;

export function redisSteps(keyspace: AdminKeyspace): StepStore {
  return {
    get: (names) => keyspace.get(names.map(keyNameOf)),
    swap: (name, change) => swapStep(keyspace, keyNameOf(name), change),
    requireRoom: () => requireRoom(keyspace, "head"),
  };
}

const keyNameOf = (stepName: string) => `history:${stepName}`;

async function swapStep(
  keyspace: AdminKeyspace,
  keyName: string,
  { before, after, part = "", ttlMs }: StepSwap,
): Promise<boolean> {
  if (before === null) await requireRoom(keyspace, keyName);

  const stored = before ?? "";
  // A damaged step may start with any bytes. As in the script, only hex digits count as its version.
  const version = stored.slice(0, VERSION_LENGTH).replace(/[^\da-f].*/is, "");
  const mergedLines = stored.split("\n").length;
  const args = [version, after, ttlMs, mergedLines, part, VERSION_LENGTH, MAX_UNMERGED_BYTES];
  return Number(await keyspace.runScript(SWAP_STEP, [keyName], args)) === 1;
}

/** Rejects if the server of a key is nearly full. Does nothing if the user may not call INFO. */
async function requireRoom(keyspace: AdminKeyspace, keyName: string): Promise<void> {
  const info = String(await keyspace.runScript(READ_MEMORY, [keyName], []).catch(() => ""));
  const readBytes = (field: string) => Number(new RegExp(`^${field}:(\\d+)`, "m").exec(info)?.[1]);

  const maxBytes = readBytes("maxmemory");
  if (maxBytes > 0 && 100 * readBytes("used_memory") > MAX_MEMORY_PERCENT * maxBytes) {
    throw new Error(
      `Redis uses over ${MAX_MEMORY_PERCENT} % of its maxmemory, and the rest is reserved for counts: raise ` +
        "maxmemory, or shorten history.keep",
    );
  }
}
