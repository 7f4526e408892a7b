// Lists the keys of policies that a Redis has, on all servers of a Cluster.

import { CLUSTER_SLOTS, slotOf } from "./protocol/cluster-slot.ts";
import { KEY_VERSION, parseKeyName } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";
import { CALL_TIMEOUT_MS } from "./timeouts.ts";

/** Redis needs about a millisecond for this many names. */
const PAGE_SIZE = "1000";

/**
 * Yields each key that exists from the start of the scan to its end, perhaps several times.
 * @throws if a server fails or does not allow SCAN.
 */
export async function* scanKeys(
  commands: RedisCommands,
  prefix: string,
): AsyncGenerator<{ policy: string; key: string }> {
  for (const tag of await findTagOfEachServer(commands)) {
    let cursor = "0";
    do {
      const command = ["SCAN", cursor, "MATCH", `*:${KEY_VERSION}:{*`, "COUNT", PAGE_SIZE];
      const reply = await commands.send(tag, command, CALL_TIMEOUT_MS);
      const [next, names] = reply as [string, string[]];
      if (typeof next !== "string") throw new Error("the reply to SCAN has no cursor");

      yield* names.flatMap((name) => parseKeyName(prefix, name) ?? []);
      cursor = next;
    } while (cursor !== "0");
  }
}

/** A command goes to the server of a key, so this finds one key for each server. */
async function findTagOfEachServer(commands: RedisCommands): Promise<string[]> {
  if (!commands.cluster) return [""];

  // The client has the table of slots once it is connected.
  await commands.send("", ["PING"], CALL_TIMEOUT_MS);
  const servers = Array.from({ length: CLUSTER_SLOTS }, (_, slot) => commands.nodeOf?.(slot));
  const missing = new Set(servers);
  if (!servers.every(Boolean)) throw new Error("a slot of the Cluster has no known server");

  const tags: string[] = [];
  for (let tag = 0; missing.size > 0; tag += 1) {
    if (missing.delete(servers[slotOf(`${tag}`)])) tags.push(`${tag}`);
  }
  return tags;
}
