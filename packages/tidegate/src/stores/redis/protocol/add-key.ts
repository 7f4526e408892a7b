// Adds the counts of a key in memory to those in Redis, for `tidegate migrate`. See docs/design/saved-counts.md.
//
// A count is the state of one limit. Requests may be using the key meanwhile, so the sum is calculated here and written
// by compare-and-swap. A marker beside the key records the counts that were added from this source. A repetition thus
// adds nothing, and a later version of the source adds only its difference. Say Redis has 10 units, and the source 3:
// Redis then has 13, and the marker 3. If the source comes again with 5, only 2 are added.

import type { CompiledLimit } from "../../../algorithms/dispatch.ts";
import type { State } from "../../../algorithms/state/state.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";
import { READ_KEY, SWAP_KEY } from "./add-key-scripts.ts";
import { addToTarget, createMarker, type Marker, readSource, type TargetKey } from "./key-sum.ts";

/** An attempt fails only if a request changes the key between the read and the swap. */
const MAX_ATTEMPTS = 2_000;
/** Below all versions: the key has no marker of this source yet. */
const NO_VERSION = -1;

export interface AddedKey {
  /** Its name in Redis. */
  readonly name: string;
  readonly limits: readonly CompiledLimit[];
  readonly state: State;
}

/** The origin of counts. Its version grows if it goes on counting. */
interface CountSource {
  readonly id: string;
  readonly version: number;
}

/** "known" if this version of the source was added before; "unused" if all its counts have expired. */
type AddOutcome = "added" | "known" | "unused";

/** Adds the units that the key has not received from this source yet. */
export async function addKey(
  redis: RedisCommands,
  source: CountSource,
  { name, limits, state }: AddedKey,
): Promise<AddOutcome> {
  const sourceKey = readSource(limits, state);
  const { logIds } = sourceKey;
  const newMarker = JSON.stringify(createMarker(sourceKey, source.version));

  const keys = [name, `${name}:from:${source.id}`, ...logIds.map((id) => `${name}:${id}`)];
  const run = (script: string, args: readonly string[]) =>
    redis.send(name, ["EVAL", script, String(keys.length), ...keys, ...args], CALL_TIMEOUT_MS);

  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const target = decodeTarget(await run(READ_KEY, []), logIds);
    const addedVersion = target.marker.version ?? NO_VERSION;
    if (addedVersion >= source.version) return "known";
    if (sourceKey.endUs <= target.now) return "unused";

    const sum = addToTarget(sourceKey, target);
    const swapped = await run(SWAP_KEY, [
      target.valueHex,
      sum.valueHex,
      ...sum.logsHex,
      expiryMsOf(sum.endUs),
      target.markerText,
      newMarker,
    ]);
    if (swapped === 1) return "added";
  }
  throw new Error(`requests keep changing ${name}; stop the services for a moment`);
}

function decodeTarget(reply: unknown, logIds: readonly string[]): TargetKey {
  const [markerText, now, ttlMs, valueHex, ...logs] = reply as [
    string,
    number,
    number,
    string,
    ...string[],
  ];
  const marker: Marker = markerText ? JSON.parse(markerText) : { counts: {} };
  const logsHex = new Map(logIds.map((id, index) => [id, logs[index] ?? ""]));
  return { now, ttlMs, markerText, marker, valueHex, logsHex };
}

/** Returns an expiry in milliseconds, as lua/expiry.lua sets it: rounded up to a second, and one more. */
const expiryMsOf = (endUs: number) => `${Math.ceil(endUs / 1e6) + 1}000`;
