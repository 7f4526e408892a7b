// The arithmetic of add-key.ts: adds a key in memory (the *source*) to the same key in Redis (the *target*).
//
// A count is the state of one limit. A *marker* records the counts that were added from the source before, so that only
// the difference is added now: sum = target + source - marker. Binary values and logs travel to and from Redis in hex.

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
import { escapeChoice } from "./encode-policy.ts";
import {
  packDoubles,
  readValue,
  type StoredValue,
  unpackDoubles,
  writeValue,
} from "./stored-value.ts";

/** The content of a marker: the counts, by their ids, as they were when they were last added from a source. */
export interface Marker {
  readonly version?: number;
  readonly counts: Record<string, { numbers: readonly number[]; log?: string | undefined }>;
  readonly blockedUntil?: number;
  readonly mergedUnits?: number;
}

/** The counts of a key's present limits, and those of the limits that it had earlier. */
interface KeyCounts {
  readonly present: readonly LimitCount[];
  readonly inactive: readonly LimitCount[];
}

type Block = Pick<KeyMetadata, "blockedUntil" | "blockUs">;

/** The key in memory. */
interface SourceKey extends KeyCounts {
  readonly metadata: KeyMetadata;
  /** The instant at which all of it has expired. */
  readonly endUs: number;
  /** The ids of the counts that are sliding logs, whose entries have Redis keys of their own. */
  readonly logIds: readonly string[];
}

/** The key in Redis, as it was read. */
export interface TargetKey {
  /** Redis' time, in microseconds. */
  readonly now: number;
  readonly ttlMs: number;
  /** The marker and the value are also kept as they were read, for the comparison in the swap. */
  readonly markerText: string;
  readonly marker: Marker;
  readonly valueHex: string;
  /** By the id of their count. */
  readonly logsHex: ReadonlyMap<string, string>;
}

export function readSource(limits: readonly CompiledLimit[], state: State): SourceKey {
  const metadata = metadataOf(state);
  const counts = { present: countsOf(limits, state), inactive: metadata.inactive };
  const endUs = Math.max(metadata.blockedUntil, metadata.merged.until, ...endsUsOf(allOf(counts)));
  const logs = allOf(counts).filter(isLog);
  return { ...counts, metadata, endUs, logIds: logs.map(({ id }) => id) };
}

/** Returns the marker that records a version of the source as added. */
export function createMarker(source: SourceKey, version: number): Marker {
  const { metadata } = source;
  const countsById = allOf(source).map((count) => {
    const log = isLog(count) ? encodeLog(count) : undefined;
    return [count.id, { numbers: [...count.numbers], log }] as const;
  });
  return {
    counts: Object.fromEntries(countsById),
    blockedUntil: metadata.blockedUntil,
    mergedUnits: metadata.merged.units,
    version,
  };
}

/**
 * Returns the new value of the key, its logs, and the instant at which it ends. The value has the limits of the source.
 * Other stored counts become inactive, so the next request converts the key as after any change of limits.
 */
export function addToTarget(source: SourceKey, target: TargetKey) {
  const { metadata } = source;
  const stored = readValue(fromHex(target.valueHex));
  const isNewKey = target.valueHex === "";

  const { sums, untouched } = addAllCounts(source, stored, target);
  const inactive = new Map([...untouched, ...numbersById(sums.inactive)]);
  const { blockedUntil, blockUs } = chooseBlock(metadata, stored, target.marker);
  const merged = addMergedCounts(metadata, stored, target.marker);

  const storedEndUs = target.now + 1_000 * target.ttlMs;
  const endUs = Math.max(storedEndUs, blockedUntil, merged.until, ...endsUsOf(allOf(sums)));

  const value = writeValue(encodeRules(sums.present.map(({ limit }) => limit)), {
    choice: isNewKey ? escapeChoice(metadata.choice) : stored.choice,
    blockedUntil,
    blockUs,
    merged,
    present: new Map(numbersById(sums.present)),
    inactive,
    inactiveUntil: inactive.size > 0 ? endUs : merged.until,
    ledger: stored.ledger,
  });
  return { valueHex: toHex(value), logsHex: allOf(sums).filter(isLog).map(encodeLog), endUs };
}

/** Adds each count of the source to the stored one with its id. Also returns the stored counts that have no partner. */
function addAllCounts(source: KeyCounts, stored: StoredValue, target: TargetKey) {
  const storedById = new Map([...stored.present, ...stored.inactive]);
  const add = (count: LimitCount) => addCount(count, storedById.get(count.id), target);
  const sums: KeyCounts = { present: source.present.map(add), inactive: source.inactive.map(add) };

  const sourceIds = new Set(allOf(source).map(({ id }) => id));
  const untouched = [...storedById].filter(([id]) => !sourceIds.has(id));
  return { sums, untouched };
}

/** Returns the stored count plus the units of `count`, less those that the marker has recorded. */
function addCount(
  count: LimitCount,
  storedNumbers: readonly number[] | undefined,
  { now, marker, logsHex }: TargetKey,
): LimitCount {
  const numbers = Float64Array.from(storedNumbers ?? count.numbers.map(() => 0));
  const log = isLog(count) ? decodeLog(logsHex.get(count.id) ?? "") : undefined;
  const sum = { ...count, numbers, entries: [log] };
  // A sliding log has its entries in a Redis list. If the count has ended, that list may be left over.
  if (log && loggedUnitsOf(stateOfCount(sum, now)) === 0) log.clear();

  const recorded = marker.counts[count.id];
  const addedBefore = {
    ...count,
    numbers: count.numbers.map((_, index) => recorded?.numbers[index] ?? 0),
    entries: [decodeLog(recorded?.log ?? "")],
  };

  // A state is a view of its count's numbers and entries. So adding to this one changes `sum`.
  const viewOfSum = stateOfCount(sum, now);
  addCounts(count.limit, viewOfSum, stateOfCount(count, now), stateOfCount(addedBefore, now));
  return sum;
}

/** The later block wins. A block that was added before is not added again, since it may have been lifted. */
function chooseBlock(metadata: Block, stored: Block, marker: Marker): Block {
  const isNew = metadata.blockedUntil > Math.max(stored.blockedUntil, marker.blockedUntil ?? 0);
  return isNew ? metadata : stored;
}

/** A key keeps only so many inactive counts. Further ones are merged into one count, which is their upper bound. */
function addMergedCounts({ merged }: KeyMetadata, stored: StoredValue, marker: Marker) {
  const newUnits = Math.max(0, merged.units - (marker.mergedUnits ?? 0));
  return {
    units: newUnits + stored.merged.units,
    from: Math.max(merged.from, stored.merged.from),
    until: Math.max(merged.until, stored.merged.until),
  };
}

function allOf({ present, inactive }: KeyCounts): LimitCount[] {
  return [...present, ...inactive];
}

function numbersById(counts: readonly LimitCount[]) {
  return counts.map(({ id, numbers }) => [id, [...numbers]] as const);
}

function endsUsOf(counts: readonly LimitCount[]): number[] {
  return counts.filter(({ limit }) => isAddable(limit)).map(endOf);
}

/** A log travels as the hex of its doubles: the instant and the units of each entry. */
function encodeLog(count: LimitCount): string {
  const entries = entriesOf(stateOfCount(count, 0));
  return toHex(packDoubles(entries.flat()));
}

function decodeLog(hex: string): EntryLog {
  const numbers = unpackDoubles(fromHex(hex));
  const log = new EntryLog();
  for (let index = 0; index < numbers.length; index += 2) {
    log.push(numbers[index]!, numbers[index + 1]!);
  }
  return log;
}

const isLog = ({ limit }: LimitCount) => limit.algorithm === "sliding-log";
const fromHex = (hex: string) => Buffer.from(hex, "hex").toString("latin1");
const toHex = (text: string) => Buffer.from(text, "latin1").toString("hex");
