// Lists the keys of policies that a Redis has, on all servers of a Cluster.

import type { ListOptions, StoredKey } from "../../ports/stored-keys.ts";
import { CLUSTER_SLOTS, slotOf } from "./protocol/cluster-slot.ts";
import { KEY_VERSION, parseKeyName } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";
import { CALL_TIMEOUT_MS } from "./timeouts.ts";

/** Redis needs about a millisecond for this many names. */
const PAGE_SIZE = "1000";
/** A function would repeat the whole scan at each cold start, and pay for each command. */
const MAX_SERVERLESS_PAGES = 5;

const RESHARDING = "the Cluster is moving slots between its servers; try again afterwards";

/**
 * See KeyLister.
 * @throws if a server fails or does not allow SCAN, or if a list that must be complete may not be.
 */
export async function* scanKeys(
  commands: RedisCommands,
  { prefix, start, mustBeComplete }: ListOptions & { prefix: string; start: string },
): AsyncGenerator<StoredKey> {
  // The application's own client may put a `keyPrefix` before each name.
  const mayAddPrefix = commands.close === undefined;
  const pattern = `*${prefix}:${KEY_VERSION}:*{${start}*`;

  // A Cluster's client has the table of slots once it is connected.
  const ping = async () => {
    await commands.send("", ["PING"], CALL_TIMEOUT_MS);
  };
  await commands.whenReady?.(ping);

  const tags = findTagOfEachServer(commands);
  const slotsBefore = mustBeComplete && (await describeSlots(commands, tags));

  for (const tag of tags) {
    let cursor = "0";
    let pages = 0;
    do {
      pages += 1;
      if (commands.isServerless && pages > MAX_SERVERLESS_PAGES) {
        throw new Error("ERR too many keys for a scan without a connection");
      }

      const command = ["SCAN", cursor, "MATCH", pattern, "COUNT", PAGE_SIZE];
      const reply = await commands.send(tag, command, CALL_TIMEOUT_MS);
      const [next, names, ...ofOtherShards] = reply as [string | number, string[], ...unknown[]];
      if (mustBeComplete && ofOtherShards.length > 0) {
        throw new Error("a proxy, such as Envoy, has answered SCAN for several servers at once");
      }
      if (!Array.isArray(names)) throw new Error("the reply to SCAN has no names");

      for (const name of names) {
        const ownName = mayAddPrefix ? name.slice(name.indexOf(`${prefix}:${KEY_VERSION}:`)) : name;
        const stored = parseKeyName(prefix, ownName);
        if (stored?.policy.startsWith(start)) yield stored;
      }
      cursor = String(next);
    } while (cursor !== "0");
  }

  if (mustBeComplete && (await describeSlots(commands, tags)) !== slotsBefore) {
    throw new Error(RESHARDING);
  }
}

/**
 * A scan misses a key that moves to a server which it has passed. So this returns the slots that each server of a
 * Cluster claims, to compare them before and after.
 * @throws if a slot is moving, or is on none of these servers.
 */
async function describeSlots(commands: RedisCommands, tags: readonly string[]): Promise<string> {
  if (!commands.cluster) return "";

  const claims = [];
  let slots = 0;
  for (const tag of tags) {
    const nodes = String(await commands.send(tag, ["CLUSTER", "NODES"], CALL_TIMEOUT_MS));
    const ownLine = nodes.split("\n").find((line) => / myself\b/.test(line)) ?? "";
    const [id, _address, _flags, _primary, _ping, _pong, epoch, _link, ...ranges] =
      ownLine.split(" ");
    claims.push(id, epoch, ...ranges);

    for (const range of ranges) {
      if (range.startsWith("[")) throw new Error(RESHARDING);
      const [first, last = first] = range.split("-").map(Number) as [number, number?];
      slots += last - first + 1;
    }
  }
  if (slots !== CLUSTER_SLOTS) throw new Error(RESHARDING);
  return claims.join();
}

/** A command goes to the server of a key, so this finds one key for each server. */
function findTagOfEachServer(commands: RedisCommands): string[] {
  if (!commands.cluster) return [""];

  const servers = Array.from({ length: CLUSTER_SLOTS }, (_, slot) => commands.nodeOf?.(slot));
  const missing = new Set(servers);
  if (!servers.every(Boolean)) throw new Error("a slot of the Cluster has no known server");

  const tags: string[] = [];
  for (let tag = 0; missing.size > 0; tag += 1) {
    if (missing.delete(servers[slotOf(`${tag}`)])) tags.push(`${tag}`);
  }
  return tags;
}
