// Saves data of a memory store as pages of rows; saved-row.ts describes them. Add rows until `isFull`, and then take
// the pages. A page takes less than a millisecond, so that a large store can be saved between requests.

import { EntryLog } from "../../algorithms/state/entry-log.ts";
import { type KeyMetadata, metadataOf } from "../../algorithms/state/metadata.ts";
import type { Permits } from "../../algorithms/state/permits.ts";
import { type KeyEntries, type State, widthOf } from "../../algorithms/state/state.ts";
import type { Policy } from "../../policy/policy.ts";
import { type LedgerData, nameOfLedger } from "../memory/key-ledgers.ts";
import { ANY_TIME, type CountName, type KeyTable } from "../memory/key-table.ts";
import type { InMemory } from "../memory/memory-store.ts";
import type { WaiterData } from "../memory/oldest-waiters.ts";
import type { KeyLocation } from "../memory/policy-tables.ts";
import { nameOfRecord, type RecordedAnswer } from "../memory/recorded-answers.ts";
import { splitRecordName } from "../memory/records.ts";
import { writePart } from "../part-answer.ts";
import type { RecordLocation } from "./command-records.ts";
import { encodePage } from "./row-format.ts";
import type {
  EntryList,
  Limits,
  PieceRange,
  SavedEntries,
  SavedMetadata,
  SavedPart,
  SavedPermit,
  SavedRow,
} from "./saved-row.ts";

/** The relative work of writing each kind of data. */
const WEIGHT = {
  fullPage: 2_000,
  row: 4,
  plainNumber: 0.5,
  entry: 2,
  metadata: 1,
  inactiveCount: 4,
  ledger: 8,
  recordPart: 12,
} as const;

/** A log or a list of permits with more entries is split into pieces of this size, each on a page of its own. */
const PIECE_ENTRIES = 1_000;

/** Keys with the same limits and nothing but numbers, while they are collected for one row. */
interface PlainKeys {
  readonly width: number;
  readonly keys: CountName[];
  readonly numbers: number[];
  readonly slotSteps: number[];
  lastSlot: number;
}

/** Rows refer to the store's data until their page is taken, so do not use the store in between. */
export class RowWriter {
  readonly #memory: InMemory;
  readonly #splitsLongLists: boolean;
  #rows: SavedRow[] = [];
  #weight = 0;
  /** Each function creates one piece from a copy of its list, so that this work is spread over the pages too. */
  #pieces: (() => EntryList)[] = [];
  /** If a caller stops between two pages, the next call returns the rest first: no older row may come last. */
  readonly #unsentPages: (() => string)[] = [];

  constructor(memory: InMemory, { splitsLongLists }: { splitsLongLists: boolean }) {
    this.#memory = memory;
    this.#splitsLongLists = splitsLongLists;
  }

  get isFull(): boolean {
    return this.#weight >= WEIGHT.fullPage;
  }

  /** Returns a page for each piece, and then one with the rows so far. The store may be used between two pages. */
  *takePages(): Generator<string, void> {
    for (const [piecesBefore, createList] of this.#pieces.entries()) {
      this.#unsentPages.push(() => {
        return encodePage({ rows: [{ kind: "piece", list: createList() }], piecesBefore });
      });
    }
    const lastPage = this.takePage();
    this.#unsentPages.push(() => lastPage);

    while (this.#unsentPages.length > 0) {
      const createPage = this.#unsentPages.shift()!;
      yield createPage();
    }
  }

  /** Returns the rows so far as one page, and begins anew. If lists are split, use takePages() instead. */
  takePage(): string {
    const page = encodePage({ rows: this.#rows, piecesBefore: this.#pieces.length });
    this.#rows = [];
    this.#pieces = [];
    this.#weight = 0;
    return page;
  }

  /** Adds the state of a key, or its absence. If the store was full, also adds the count that the key may share. */
  addKey(policy: Policy, key: string): void {
    const { keys } = this.#memory;
    const location = keys.findAsStored(policy, key);
    if (location === undefined) {
      this.#add({ kind: "key", policy: policy.name, key, state: undefined });
    } else {
      this.#addState(policy.name, key, location);
    }

    if (keys.hashSeed === undefined) return;
    const sharedName = keys.sharedName(key);
    const shared = keys.findAsStored(policy, sharedName);
    if (shared !== undefined) this.#addState(policy.name, sharedName, shared);
  }

  /** Adds the keys in some slots of a table, from `slots[from]` on, until the page is full. Returns the next index. */
  addSlots(policy: string, table: KeyTable, slots: readonly number[], from: number): number {
    const plainByLimits = new Map<Limits, PlainKeys>();

    let index = from;
    for (; index < slots.length && !this.isFull; index += 1) {
      const slot = slots[index]!;
      const key = table.keys[slot];
      if (key === undefined) continue;

      const state = table.stateWithMetadata(slot, ANY_TIME);
      if (state.entries || state.metadata) {
        this.#addState(policy, key, { table, slot });
        continue;
      }

      const limits = table.limitsOf(slot);
      let plain = plainByLimits.get(limits);
      if (plain === undefined) {
        plain = { width: widthOf(limits), keys: [], numbers: [], slotSteps: [], lastSlot: 0 };
        plainByLimits.set(limits, plain);
      }
      plain.keys.push(key);
      plain.slotSteps.push(slot - plain.lastSlot);
      plain.lastSlot = slot;
      appendNumbers(plain.numbers, state, plain.width);
      this.#weight += WEIGHT.plainNumber * plain.width;
    }

    for (const [limits, { keys, numbers, slotSteps }] of plainByLimits) {
      const packed = new Float64Array(numbers);
      this.#add({ kind: "plain keys", policy, limits, keys, numbers: packed, slotSteps });
    }
    return index;
  }

  /** Adds the ledger of a key, or its absence. */
  addLedgerOf(policy: Policy, key: string): void {
    const name = nameOfLedger(policy, key);
    const ledger = this.#memory.commands.steps.ledgers.records.findEvenIfExpired(name);
    if (ledger === undefined) {
      this.#add({ kind: "ledger", name, ledger: undefined });
    } else {
      this.addLedger(ledger);
    }
  }

  addLedger(ledger: LedgerData): void {
    this.#add({ kind: "ledger", name: ledger.name, ledger }, WEIGHT.ledger);
  }

  /** Adds a record, or its absence. An expired record is saved too: it counts again if the clock steps back. */
  addRecordAt({ first, id }: RecordLocation): void {
    const name = nameOfRecord(first, id);
    const record = this.#memory.commands.records.findEvenIfExpired(name);
    if (record === undefined) {
      this.#add({ kind: "record", name, record: undefined });
    } else {
      this.addRecord(record);
    }
  }

  addRecord(recorded: RecordedAnswer): void {
    const { name, status, at, ttlUs, expiresAt, asked } = recorded;
    const firstKey = splitRecordName(name).key;
    const parts = recorded.parts(firstKey).map(({ policy, key, cost, answer }): SavedPart => {
      const numbers: number[] = [];
      writePart(numbers, policy, answer);
      return { policy, key, cost, answer: numbers };
    });

    const record = { status, at, ttlUs, expiresAt, asked, parts };
    this.#add({ kind: "record", name, record }, WEIGHT.recordPart * parts.length);
  }

  addWaiter(waiter: WaiterData): void {
    this.#add({ kind: "waiter", waiter });
  }

  /** Adds the numbers that belong to the whole store. */
  addStoreRow(): void {
    const { hashSeed } = this.#memory.keys;
    const { initialRefundsUs } = this.#memory.commands.steps.ledgers;
    this.#add({ kind: "store", hashSeed, initialRefundsUs });
  }

  #add(row: SavedRow, weight: number = WEIGHT.row): void {
    this.#rows.push(row);
    this.#weight += weight;
  }

  #addState(policy: string, key: CountName, { table, slot }: KeyLocation): void {
    const limits = table.limitsOf(slot);
    const state = table.stateWithMetadata(slot, ANY_TIME);
    const numbers: number[] = [];
    appendNumbers(numbers, state, widthOf(limits));

    const entries = this.#saveEntries(state.entries);
    const metadata = state.metadata ? this.#saveMetadata(metadataOf(state)) : undefined;
    this.#add({ kind: "key", policy, key, state: { limits, numbers, entries, metadata } });
  }

  #saveMetadata(metadata: KeyMetadata): SavedMetadata {
    this.#weight += WEIGHT.metadata + WEIGHT.inactiveCount * metadata.inactive.length;
    const inactive = metadata.inactive.map(({ id, limit, numbers, entries }) => {
      return { id, limit, numbers: [...numbers], entries: this.#saveEntries(entries) };
    });
    return { ...metadata, inactive };
  }

  #saveEntries(entriesByLimit: KeyEntries | undefined): SavedEntries | undefined {
    if (entriesByLimit === undefined) return undefined;

    return Array.from(entriesByLimit, (entries) => {
      if (entries === undefined) return undefined;
      return entries instanceof EntryLog ? this.#saveLog(entries) : this.#savePermits(entries);
    });
  }

  #saveLog(log: EntryLog): EntryList | PieceRange {
    this.#weight += WEIGHT.entry * log.size;
    if (!this.#needsPieces(log.size)) return sliceLog(log, 0, log.size);

    const copy = log.copy();
    return this.#addPieces(copy.size, (from, to) => sliceLog(copy, from, to));
  }

  #savePermits({ list }: Permits): EntryList | PieceRange {
    // The list is in the order of expiry, in which the reader can add them fastest.
    const permits: SavedPermit[] = [];
    for (let permit = list.first; permit !== undefined; permit = permit.after) {
      permits.push(permit);
    }

    this.#weight += WEIGHT.entry * permits.length;
    if (!this.#needsPieces(permits.length)) return { kind: "permits", permits };
    return this.#addPieces(permits.length, (from, to) => {
      return { kind: "permits", permits: permits.slice(from, to) };
    });
  }

  #needsPieces(entries: number): boolean {
    return this.#splitsLongLists && entries > PIECE_ENTRIES;
  }

  #addPieces(entries: number, slice: (from: number, to: number) => EntryList): PieceRange {
    const firstPiece = this.#pieces.length;
    for (let from = 0; from < entries; from += PIECE_ENTRIES) {
      const to = Math.min(from + PIECE_ENTRIES, entries);
      this.#pieces.push(() => slice(from, to));
    }
    return { kind: "pieces", from: firstPiece, to: this.#pieces.length };
  }
}

function appendNumbers(target: number[], { numbers, at }: State, width: number): void {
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
