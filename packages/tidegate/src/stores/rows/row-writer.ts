// Writes data of a memory store as pages of rows.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { EntryLog } from "../../algorithms/state/entry-log.ts";
import { type KeyMetadata, metadataOf } from "../../algorithms/state/metadata.ts";
import type { LinkedPermit, Permits } from "../../algorithms/state/permits.ts";
import type { State } from "../../algorithms/state/state.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Command, Part } from "../../ports/store.ts";
import type { KeyLedger } from "../memory/key-ledgers.ts";
import type { KeyLocation } from "../memory/key-space.ts";
import type { CountName, KeyTable } from "../memory/key-table.ts";
import type { InMemory } from "../memory/memory-store.ts";
import type { OldestWaiter } from "../memory/oldest-waiters.ts";
import { nameOfRecord, type Recorded } from "../memory/recorded-answers.ts";
import { recordName } from "../memory/records.ts";
import { writePart } from "../part-answer.ts";
import { needsRecords } from "../request-identity.ts";
import { writeLimits } from "./limit-format.ts";
import {
  type KeyRow,
  type Page,
  type PieceRow,
  packLedgerEntries,
  packNumbers,
  type SavedEntries,
  type SavedMetadata,
  type SavedPart,
  type SavedPermit,
  type SavedRow,
  splitRecordName,
  VERSION,
} from "./row-format.ts";

/** The weight of a page that takes less than a millisecond. */
const PAGE_WEIGHT = 2_000;
const PIECE_ENTRIES = 1_000;

/** A record belongs to the first part of the command that made it. */
export interface RecordLocation {
  readonly first: Part;
  readonly id: string;
}

/** The lists of a PlainKeysRow, and the slot of its last key. */
type PlainKeys = { keys: CountName[]; numbers: number[]; steps: number[]; slot: number };

/** Returns the records that a command may use. Its other rows are those of its parts. */
export function listRecords(command: Command): RecordLocation[] {
  if ("id" in command)
    return needsRecords(command) ? command.parts.map((first) => ({ first, id: command.id })) : [];
  if (command.kind !== "take" && command.kind !== "give") return [];
  const first = command.kind === "take" ? command.parts[0]! : command.part;
  const ownRecord = command.record ? [{ first, id: command.record.id }] : [];
  return command.kind === "give" && command.undoes ? [...ownRecord, command.undoes] : ownRecord;
}

/** Collects rows until pages() is called. Do not use the store in between. */
export class RowWriter {
  readonly #memory: InMemory;
  readonly #maxEntries: number;
  readonly #limits = new Map<readonly CompiledLimit[], number>();
  #rows: SavedRow[] = [];
  /** The work for the page so far. A key with one token bucket counts 1. */
  #weight = 0;
  /** They create the pieces that the rows refer to, from copies. */
  #pieces: (() => PieceRow[1])[] = [];
  /** The pages that pages() has yet to return. A later call returns them first, so that no older row comes last. */
  readonly #queue: (() => string)[] = [];

  /** @param maxEntries of a list within its page. Longer ones are written in pieces. */
  constructor(memory: InMemory, maxEntries = PIECE_ENTRIES) {
    this.#memory = memory;
    this.#maxEntries = maxEntries;
  }

  get isFull(): boolean {
    return this.#weight >= PAGE_WEIGHT;
  }

  /** Returns the rows so far as strings without line breaks, and begins anew. The store may be used between two. */
  *pages(): Generator<string, void> {
    for (const [index, create] of this.#pieces.entries())
      this.#queue.push(() =>
        JSON.stringify([VERSION, [], [["e", create()]], index] satisfies Page),
      );
    const page = this.page();
    this.#queue.push(() => JSON.stringify(page));
    while (this.#queue.length > 0) yield this.#queue.shift()!();
  }

  /** Returns the rows so far without their pieces, and begins anew. It takes a fraction of the time of pages(). */
  page(): Page {
    const page: Page = [VERSION, [], this.#rows, this.#pieces.length];
    for (const limits of this.#limits.keys()) page[1].push(writeLimits(limits));
    this.#limits.clear();
    this.#rows = [];
    this.#pieces = [];
    this.#weight = 0;
    return page;
  }

  /** Adds the state of a key, or its absence. Also adds the count that it shares if the store is full. */
  key(policy: Policy, key: string): void {
    const { keys } = this.#memory;
    const location = keys.findAnywhere(policy, key);
    if (location === undefined) this.#add(["k", policy.name, key]);
    else this.#key(policy.name, key, location);
    if (keys.hashStart === undefined) return;
    const name = keys.sharedName(key);
    const shared = keys.findAnywhere(policy, name);
    if (shared !== undefined) this.#key(policy.name, name, shared);
  }

  /** Adds the keys in some slots of a table, from `slots[from]` on, until the page is full. Returns the next index. */
  slots(policy: string, table: KeyTable, slots: readonly number[], from: number): number {
    const plain = new Map<readonly CompiledLimit[], PlainKeys>();
    let next = from;
    for (; next < slots.length && !this.isFull; next += 1) {
      const slot = slots[next]!;
      const key = table.keys[slot];
      if (key === undefined) continue;
      const state = table.wholeOf(slot, 0);
      if (state.entries || state.metadata) {
        this.#key(policy, key, { table, slot });
        continue;
      }
      const limits = table.limitsOf(slot);
      if (!plain.has(limits)) plain.set(limits, { keys: [], numbers: [], steps: [], slot: 0 });
      const group = plain.get(limits)!;
      group.keys.push(key);
      group.steps.push(slot - group.slot);
      group.slot = slot;
      this.#weight += pushNumbers(group.numbers, limits, state) / 2;
    }
    for (const [limits, { keys, numbers, steps }] of plain)
      this.#add(["p", policy, keys, this.#internLimits(limits), packNumbers(numbers), steps]);
    return next;
  }

  #key(policy: string, key: CountName, { table, slot }: KeyLocation): void {
    const limits = table.limitsOf(slot);
    const state = table.wholeOf(slot, 0);
    const numbers: number[] = [];
    pushNumbers(numbers, limits, state);
    const row: KeyRow = ["k", policy, key, this.#internLimits(limits), numbers];
    if (state.entries || state.metadata) row.push(0, this.#entries(state.entries));
    if (state.metadata) row[7] = this.#metadata(metadataOf(state));
    this.#add(row);
  }

  /** Adds the ledger of a key, or its absence. */
  addLedger(policy: Policy, key: string): void {
    const name = recordName(policy.name, key, "");
    const ledger = this.#memory.commands.keys.ledgers.records.find(name, 0);
    if (ledger === undefined) this.#add(["h", name]);
    else this.ledger(ledger);
  }

  ledger(ledger: KeyLedger): void {
    const { name, expiresAt, resetAt, rules, refunds } = ledger;
    this.#add(["h", name, [expiresAt, resetAt, rules, refunds, packLedgerEntries(ledger)]], 8);
  }

  /** Adds a record, or its absence. */
  recordAt({ first, id }: RecordLocation, now: number): void {
    const { commands } = this.#memory;
    // An expired record counts again after a step back of the clock.
    const record = commands.findRecord(first, id, now) ?? commands.findRecord(first, id, 0);
    if (record === undefined) this.#add(["r", nameOfRecord(first, id)]);
    else this.record(record);
  }

  record(record: Recorded): void {
    const { name, status, at, ttlUs, expiresAt, asked } = record;
    const [firstKey] = splitRecordName(name);
    const parts = record.parts(firstKey);
    const saved = parts.map(({ policy, key, cost, answer }): SavedPart => {
      const numbers: number[] = [];
      writePart(numbers, policy, answer);
      const limits = this.#internLimits(policy.limits);
      return [[policy.name, limits, policy.identity, policy.choice], key, cost, numbers];
    });
    const times: [number, number, number] = [at, ttlUs, expiresAt];
    this.#add(["r", name, [status, times, asked, saved]], 12 * parts.length);
  }

  waiter({ name, id, since, headStartUs, expiresAt }: OldestWaiter): void {
    this.#add(["w", name, id, since, headStartUs, expiresAt]);
  }

  store(): void {
    const { keys, commands } = this.#memory;
    this.#add(["s", keys.hashStart ?? null, commands.keys.ledgers.noRefundsUs]);
  }

  #add(row: SavedRow, weight = 4): void {
    this.#rows.push(row);
    this.#weight += weight;
  }

  #internLimits(limits: readonly CompiledLimit[]): number {
    return this.#limits.get(limits) ?? this.#limits.set(limits, this.#limits.size).size - 1;
  }

  #entries(entries: State["entries"]): SavedEntries {
    if (entries === undefined) return null;
    return Array.from(entries, (stored) => {
      if (stored === undefined) return null;
      const size = stored instanceof EntryLog ? stored.size : stored.held.size;
      this.#weight += 2 * size;
      if (size <= this.#maxEntries)
        return stored instanceof EntryLog
          ? writeLog(stored, 0, size)
          : listPermits(stored).map(writePermit);
      const copy = stored instanceof EntryLog ? stored.copy() : listPermits(stored);
      const from = this.#pieces.length;
      for (let at = 0; at < size; at += PIECE_ENTRIES)
        this.#pieces.push(() =>
          copy instanceof EntryLog
            ? packNumbers(writeLog(copy, at))
            : copy.slice(at, at + PIECE_ENTRIES).map(writePermit),
        );
      return { from, to: this.#pieces.length };
    });
  }

  #metadata({
    choice,
    blockedUntil,
    blockUs,
    merged,
    inactiveUntil,
    inactive,
  }: KeyMetadata): SavedMetadata {
    this.#weight += 1 + 4 * inactive.length;
    return [
      choice,
      [blockedUntil, blockUs],
      [merged.units, merged.from, merged.until],
      inactiveUntil,
      inactive.map(({ id, limit, numbers, entries }) => {
        return [id, this.#internLimits([limit]), [...numbers], this.#entries(entries)];
      }),
    ];
  }
}

/** Returns how many numbers the key has. */
function pushNumbers(into: number[], limits: readonly CompiledLimit[], keyState: State): number {
  let { at } = keyState;
  for (const { width } of limits)
    for (const end = at + width; at < end; at += 1) into.push(keyState.numbers[at]!);
  return at - keyState.at;
}

/** Returns the entries of one piece. */
function writeLog(log: EntryLog, from: number, count = PIECE_ENTRIES): number[] {
  const numbers = from === 0 ? [log.movedUs] : [];
  for (let index = from; index < Math.min(from + count, log.size); index += 1)
    numbers.push(log.timeAt(index), log.unitsAt(index));
  return numbers;
}

/** In the order of their expiry, in which they are added fastest. */
function listPermits({ list }: Permits): LinkedPermit[] {
  const permits: LinkedPermit[] = [];
  for (let permit = list.first; permit; permit = permit.after) permits.push(permit);
  return permits;
}

function writePermit({ id, units, expiresAt }: LinkedPermit): SavedPermit {
  return [id, units, expiresAt];
}
