// Adds the counts of a key in memory to those in Redis, exactly once: docs/design/saved-counts.md.

import { addCounts, isAddable } from "../../../algorithms/add-counts.ts";
import { countsOf } from "../../../algorithms/changed-limits.ts";
import type { CompiledLimit } from "../../../algorithms/dispatch.ts";
import { entriesOf, loggedUnitsOf } from "../../../algorithms/sliding-log/arithmetic.ts";
import { EntryLog } from "../../../algorithms/state/entry-log.ts";
import {
  endOf,
  type KeyMetadata,
  type LimitCount,
  metadataOf,
  stateOfCount,
} from "../../../algorithms/state/metadata.ts";
import type { State } from "../../../algorithms/state/state.ts";
import { encodeRules } from "../../../algorithms/state/stored-rules.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";
import { escapeChoice } from "./encode-policy.ts";
import { packDoubles, readValue, unpackDoubles, writeValue } from "./stored-value.ts";

/** Both scripts get the key, its marker, and its sliding logs. Bytes travel in hex. */
const READ = `
local function hex(text) return (text:gsub('.', function(c) return string.format('%02x', c:byte()) end)) end
local values, time = redis.call('MGET', KEYS[1], KEYS[2]), redis.call('TIME')
local reply = { values[2] or '', time[1] * 1000000 + time[2], redis.call('PTTL', KEYS[1]), hex(values[1] or '') }
for i = 3, #KEYS do reply[i + 2] = hex(table.concat(redis.call('LRANGE', KEYS[i], 0, -1))) end
return reply`;

/**
 * Arguments: the expected value, the new one, the logs, the expiry, the expected marker, and the new one. A full Redis
 * rejects only the first write.
 */
const SWAP = `
local function bytes(hex) return (hex:gsub('..', function(h) return string.char(tonumber(h, 16)) end)) end
local values = redis.call('MGET', KEYS[1], KEYS[2])
if (values[2] or '') ~= ARGV[#ARGV - 1] or (values[1] or '') ~= bytes(ARGV[1]) then return 0 end
redis.call('SET', KEYS[1], bytes(ARGV[2]))
redis.call('SET', KEYS[2], ARGV[#ARGV])
for i = 3, #KEYS do
  redis.call('DEL', KEYS[i])
  for at = 1, #ARGV[i], 32 do redis.call('RPUSH', KEYS[i], bytes(ARGV[i]:sub(at, at + 31))) end
end
for i = 1, #KEYS do redis.call('PEXPIREAT', KEYS[i], ARGV[#ARGV - 2]) end
return 1`;

/** An attempt fails only if a request changes the key between the two scripts. */
const MAX_ATTEMPTS = 2_000;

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

/** The content of a marker: the counts that a key has taken from a source, by their ids. */
interface MovedCounts {
  readonly version?: number;
  readonly counts: Record<string, { numbers: number[]; log?: string }>;
  readonly blockedUntil?: number;
  readonly mergedUnits?: number;
}

type AddOutcome = "added" | "known" | "unused";
type Reply = [now: number, ttlMs: number, value: string, ...logs: string[]];

/** Adds the units that the key has not taken from this source yet. */
export async function addKey(
  redis: RedisCommands,
  source: CountSource,
  { name, limits, state }: AddedKey,
): Promise<AddOutcome> {
  const metadata = metadataOf(state);
  const counts = [...countsOf(limits, state), ...metadata.inactive];
  const ends = counts.filter(({ limit }) => isAddable(limit)).map(endOf);
  const endUs = Math.max(metadata.blockedUntil, metadata.merged.until, ...ends);
  const logs = counts.filter(isLog).map(({ id }) => `${name}:${id}`);
  const written = counts.map((count) => [
    count.id,
    { numbers: [...count.numbers], log: isLog(count) ? writeLog(count) : undefined },
  ]);
  const nextMarker = JSON.stringify({
    counts: Object.fromEntries(written),
    blockedUntil: metadata.blockedUntil,
    mergedUnits: metadata.merged.units,
    version: source.version,
  } satisfies MovedCounts);
  const keys = [name, `${name}:from:${source.id}`, ...logs];
  const run = (script: string, args: readonly string[]) =>
    redis.send(name, ["EVAL", script, String(keys.length), ...keys, ...args], CALL_TIMEOUT_MS);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const [marker, ...reply] = (await run(READ, [])) as [string, ...Reply];
    const moved: MovedCounts = marker ? JSON.parse(marker) : { counts: {} };
    if ((moved.version ?? -1) >= source.version) return "known";
    const [now] = reply;
    if (endUs <= now) return "unused";
    const args = argumentsOfSum(reply, counts, metadata, moved);
    if ((await run(SWAP, [...args, marker, nextMarker])) === 1) return "added";
  }
  throw new Error(`requests keep changing ${name}; stop the services for a moment`);
}

/**
 * The sum has the limits of the added key. Other stored counts become inactive, so the next request converts the key as
 * after any change of limits.
 */
function argumentsOfSum(
  [now, ttlMs, before, ...logs]: Reply,
  counts: readonly LimitCount[],
  metadata: KeyMetadata,
  moved: MovedCounts,
): string[] {
  const stored = readValue(fromHex(before));
  const others = new Map([...stored.present, ...stored.inactive]);
  const sums = counts.map((count) => {
    const numbers = Float64Array.from(others.get(count.id) ?? count.numbers.map(() => 0));
    const log = isLog(count) ? readLog(logs.shift()!) : undefined;
    others.delete(count.id);
    const sum = { ...count, numbers, entries: [log] };
    // The list may be left over from a count that has ended.
    if (log && loggedUnitsOf(stateOfCount(sum, now)) === 0) log.clear();
    const earlier = moved.counts[count.id];
    const known = {
      ...count,
      numbers: count.numbers.map((_, index) => earlier?.numbers[index] ?? 0),
      entries: [readLog(earlier?.log ?? "")],
    };
    addCounts(
      count.limit,
      stateOfCount(sum, now),
      stateOfCount(count, now),
      stateOfCount(known, now),
    );
    return sum;
  });
  const { blockedUntil, blockUs } =
    metadata.blockedUntil > Math.max(stored.blockedUntil, moved.blockedUntil ?? 0)
      ? metadata
      : stored;
  const merged = {
    units: Math.max(0, metadata.merged.units - (moved.mergedUnits ?? 0)) + stored.merged.units,
    from: Math.max(metadata.merged.from, stored.merged.from),
    until: Math.max(metadata.merged.until, stored.merged.until),
  };
  const ends = sums.filter(({ limit }) => isAddable(limit)).map(endOf);
  const endUs = Math.max(now + 1_000 * ttlMs, blockedUntil, merged.until, ...ends);
  const byId = sums.map(({ id, numbers }) => [id, [...numbers]] as const);
  const inForce = counts.length - metadata.inactive.length;
  const inactive = new Map([...others, ...byId.slice(inForce)]);
  const rules = encodeRules(counts.slice(0, inForce).map(({ limit }) => limit));
  const value = writeValue(rules, {
    choice: before === "" ? escapeChoice(metadata.choice) : stored.choice,
    blockedUntil,
    blockUs,
    merged,
    present: new Map(byId.slice(0, inForce)),
    inactive,
    inactiveUntil: inactive.size > 0 ? endUs : merged.until,
    ledger: stored.ledger,
  });
  return [before, toHex(value), ...sums.filter(isLog).map(writeLog), expiryOf(endUs)];
}

const writeLog = (count: LimitCount) =>
  toHex(packDoubles(entriesOf(stateOfCount(count, 0)).flat()));

function readLog(hex: string): EntryLog {
  const log = new EntryLog();
  const numbers = unpackDoubles(fromHex(hex));
  for (let at = 0; at < numbers.length; at += 2) log.push(numbers[at]!, numbers[at + 1]!);
  return log;
}

/** As in lua/prelude.lua: rounded up to a second, and one more. */
const expiryOf = (us: number) => `${Math.ceil(us / 1e6) + 1}000`;
const isLog = ({ limit }: LimitCount) => limit.algorithm === "sliding-log";
const fromHex = (hex: string) => Buffer.from(hex, "hex").toString("latin1");
const toHex = (text: string) => Buffer.from(text, "latin1").toString("hex");
