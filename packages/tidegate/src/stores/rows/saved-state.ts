// Converts the state of one key between its form in memory and its form in a saved row. A state has numbers, and may
// have entries (a log or permits, by limit) and metadata. The metadata includes the inactive counts: those of limits
// that are no longer in force, each with its own numbers and entries. A long list of entries may be saved in
// pieces, apart from its key; see piece-pages.ts.

import { type CompiledLimit, createEntries } from "../../algorithms/dispatch.ts";
import { EntryLog } from "../../algorithms/state/entry-log.ts";
import { type KeyMetadata, metadataOf } from "../../algorithms/state/metadata.ts";
import { Permits } from "../../algorithms/state/permits.ts";
import { briefState, type KeyEntries, type State, widthOf } from "../../algorithms/state/state.ts";
import { PIECE_ENTRIES, type PiecePages } from "./piece-pages.ts";
import type {
  EntryList,
  Limits,
  PieceRange,
  SavedEntries,
  SavedMetadata,
  SavedPermit,
  SavedState,
} from "./saved-row.ts";

// Saving

/** @param pieces receives each long list, and the result only refers to it. Without it, no list is split. */
export function saveState(
  limits: Limits,
  state: State,
  pieces: PiecePages | undefined,
): SavedState {
  const numbers: number[] = [];
  appendNumbers(numbers, state, widthOf(limits));

  const entries = saveEntries(state.entries, pieces);
  const metadata = state.metadata ? saveMetadata(metadataOf(state), pieces) : undefined;
  return { limits, numbers, entries, metadata };
}

function saveMetadata(metadata: KeyMetadata, pieces: PiecePages | undefined): SavedMetadata {
  const inactive = metadata.inactive.map(({ id, limit, numbers, entries }) => {
    return { id, limit, numbers: [...numbers], entries: saveEntries(entries, pieces) };
  });
  return { ...metadata, inactive };
}

function saveEntries(
  entriesByLimit: KeyEntries | undefined,
  pieces: PiecePages | undefined,
): SavedEntries | undefined {
  if (entriesByLimit === undefined) return undefined;

  return Array.from(entriesByLimit, (entries) => {
    if (entries === undefined) return undefined;
    return entries instanceof EntryLog ? saveLog(entries, pieces) : savePermits(entries, pieces);
  });
}

function saveLog(log: EntryLog, pieces: PiecePages | undefined): EntryList | PieceRange {
  if (pieces === undefined || log.size <= PIECE_ENTRIES) return sliceLog(log, 0, log.size);

  const copy = log.copy();
  return pieces.add(copy.size, (from, to) => sliceLog(copy, from, to));
}

function savePermits({ list }: Permits, pieces: PiecePages | undefined): EntryList | PieceRange {
  // The list is in the order of expiry, in which the reader can add them fastest.
  const permits: SavedPermit[] = [];
  for (let permit = list.first; permit !== undefined; permit = permit.after) {
    permits.push(permit);
  }

  if (pieces === undefined || permits.length <= PIECE_ENTRIES) return { kind: "permits", permits };
  return pieces.add(permits.length, (from, to) => {
    return { kind: "permits", permits: permits.slice(from, to) };
  });
}

export function appendNumbers(target: number[], { numbers, at }: State, width: number): void {
  for (let index = at; index < at + width; index += 1) {
    target.push(numbers[index]!);
  }
}

/** Only the first slice of a log begins with its `movedUs`, so that the slices can simply be joined. */
function sliceLog(log: EntryLog, from: number, to: number): EntryList {
  const numbers = from === 0 ? [log.movedUs] : [];
  for (let index = from; index < to; index += 1) {
    numbers.push(log.timeAt(index), log.unitsAt(index));
  }
  return { kind: "log", numbers };
}

export function countEntries(entriesByLimit: KeyEntries | undefined): number {
  if (entriesByLimit === undefined) return 0;

  let count = 0;
  for (const entries of entriesByLimit) {
    if (entries === undefined) continue;
    count += entries instanceof EntryLog ? entries.size : entries.held.size;
  }
  return count;
}

// Restoring

/** @param pieces those on the pages before the key's own. */
export function restoreState(saved: SavedState, pieces: readonly EntryList[], now: number): State {
  const entries = restoreEntries(saved.limits, saved.entries, pieces);
  const state = briefState(widthOf(saved.limits), now, entries);
  state.numbers.set(saved.numbers, state.at);
  if (saved.metadata === undefined) return state;
  return { ...state, metadata: restoreMetadata(saved.metadata, pieces) };
}

function restoreMetadata(saved: SavedMetadata, pieces: readonly EntryList[]): KeyMetadata {
  const inactive = saved.inactive.map(({ id, limit, numbers, entries }) => ({
    id,
    limit,
    numbers: Float64Array.from(numbers),
    entries: restoreEntries([limit], entries, pieces),
  }));
  return { ...saved, inactive };
}

function restoreEntries(
  limits: Limits,
  savedByLimit: SavedEntries | undefined,
  pieces: readonly EntryList[],
): KeyEntries | undefined {
  return savedByLimit?.map((saved, index) => {
    if (saved === undefined) return undefined;
    const lists = saved.kind === "pieces" ? pieces.slice(saved.from, saved.to) : [saved];
    return joinEntries(limits[index]!, lists);
  });
}

/** Builds the log or the permits of a limit, from one saved list or from its pieces. */
function joinEntries(limit: CompiledLimit, lists: readonly EntryList[]): KeyEntries[number] {
  const entries = createEntries(limit);

  if (entries instanceof EntryLog) {
    // The layout is [movedUs, time, units, time, units, ...].
    const numbers = lists.flatMap((list) => (list.kind === "log" ? list.numbers : []));
    entries.movedUs = numbers[0]!;
    for (let index = 1; index < numbers.length; index += 2) {
      entries.push(numbers[index]!, numbers[index + 1]!);
    }
  } else if (entries instanceof Permits) {
    const permits = lists.flatMap((list) => (list.kind === "permits" ? list.permits : []));
    for (const { id, units, expiresAt } of permits) {
      entries.add(id, units, expiresAt);
    }
  }
  return entries;
}
