// Saves data of a memory store as pages of rows; saved-row.ts describes them. Add rows until `isFull`, and then take
// the page. A page takes less than a millisecond, so that a large store can be saved between requests.
//
// Besides the states of keys, a store has ledgers (the refunds, holds and last reset of a key) and records (the answers
// that it repeats for a retry). The methods lookUpAndAdd…() find one of those by its name, and also save its absence.

import { metadataOf } from "../../algorithms/state/metadata.ts";
import { type State, widthOf } from "../../algorithms/state/state.ts";
import type { Policy } from "../../policy/policy.ts";
import { type LedgerData, nameOfLedger } from "../memory/key-ledgers.ts";
import type { InMemory } from "../memory/memory-store.ts";
import type { WaiterData } from "../memory/oldest-waiters.ts";
import { nameOfRecord, type RecordedAnswer } from "../memory/recorded-answers.ts";
import { splitRecordName } from "../memory/records.ts";
import { ANY_TIME, type CountName, type KeyTable } from "../memory/tables/key-table.ts";
import type { KeyLocation } from "../memory/tables/policy-tables.ts";
import { writePart } from "../part-answer.ts";
import { isTombstone } from "../tombstones.ts";
import type { RecordLocation } from "./command-records.ts";
import { encodePage } from "./row-format.ts";
import type { Limits, SavedPart, SavedRow } from "./saved-row.ts";
import { appendNumbers, countEntries, type PieceWriter, saveState } from "./saved-state.ts";

/** The relative work of writing each kind of data. A page is full when its sum reaches `fullPage`. */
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

/** Keys with the same limits and nothing but numbers, while they are collected for one row. */
interface PlainKeys {
  readonly width: number;
  readonly keys: CountName[];
  readonly numbers: number[];
  /** Each slot as its distance from the one before, which is shorter to write: 500, 501, 504 is 500, 1, 3. */
  readonly slotSteps: number[];
  lastSlot: number;
}

/** Rows refer to the store's data until their page is taken, so do not use the store in between. */
export class RowWriter {
  readonly #memory: InMemory;
  readonly #pieces: PieceWriter;
  #rows: SavedRow[] = [];
  #weight = 0;

  /** @param pieces must be given each page, which may refer to lists that it has received. */
  constructor(memory: InMemory, pieces: PieceWriter) {
    this.#memory = memory;
    this.#pieces = pieces;
  }

  get isFull(): boolean {
    return this.#weight >= WEIGHT.fullPage;
  }

  /** Returns the rows so far as one page, and begins anew. */
  takePage(): string {
    const page = encodePage({ rows: this.#rows, piecesBefore: this.#pieces.pagesBefore });
    this.#rows = [];
    this.#weight = 0;
    return page;
  }

  /** Adds the state of a key, or its absence. If the store was full, also adds the count that the key may share. */
  addKey(policy: Policy, key: string): void {
    const space = this.#memory.keys;
    const location = space.findAsStored(policy, key);
    if (location === undefined) {
      this.#add({ kind: "key", policy: policy.name, key, state: undefined });
    } else {
      this.#addState(policy.name, key, location);
    }

    // The seed is chosen when the store first looks for a shared count.
    if (space.hashSeed === undefined) return;
    const sharedName = space.sharedName(key);
    const shared = space.findAsStored(policy, sharedName);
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
      if (state.entries || state.metadata || table.mayHaveSpans) {
        this.#addState(policy, key, { table, slot });
        continue;
      }

      const plain = plainKeysFor(plainByLimits, table.limitsOf(slot));
      appendPlainKey(plain, key, slot, state);
      this.#weight += WEIGHT.plainNumber * plain.width;
    }

    this.#addPlainRows(policy, plainByLimits);
    return index;
  }

  /** Adds the ledger of a key, or its absence. */
  lookUpAndAddLedger(policy: Policy, key: string): void {
    const name = nameOfLedger(policy, key);
    const ledger = this.#ledgers.records.findEvenIfExpired(name);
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
  lookUpAndAddRecord({ first, id }: RecordLocation): void {
    const name = nameOfRecord(first, id);
    const record = this.#memory.commands.records.findEvenIfExpired(name);
    if (record === undefined || !isWorthSaving(record)) {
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
    const { initialRefundsUs } = this.#ledgers;
    this.#add({ kind: "store", hashSeed, initialRefundsUs });
  }

  get #ledgers() {
    return this.#memory.commands.steps.ledgers;
  }

  #add(row: SavedRow, weight: number = WEIGHT.row): void {
    this.#rows.push(row);
    this.#weight += weight;
  }

  #addPlainRows(policy: string, plainByLimits: ReadonlyMap<Limits, PlainKeys>): void {
    for (const [limits, { keys, numbers, slotSteps }] of plainByLimits) {
      const packed = new Float64Array(numbers);
      this.#add({ kind: "plain keys", policy, limits, keys, numbers: packed, slotSteps });
    }
  }

  #addState(policy: string, key: CountName, { table, slot }: KeyLocation): void {
    const state = table.stateWithMetadata(slot, ANY_TIME);
    const saved = saveState(table.limitsOf(slot), state, this.#pieces);
    this.#add({ kind: "key", policy, key, state: saved }, weightOfKey(state));
  }
}

/** A tombstone need not outlast a restart, because the take that it awaits was sent to the old process. */
export function isWorthSaving({ asked }: RecordedAnswer): boolean {
  return !isTombstone(asked);
}

function plainKeysFor(byLimits: Map<Limits, PlainKeys>, limits: Limits): PlainKeys {
  let plain = byLimits.get(limits);
  if (plain === undefined) {
    plain = { width: widthOf(limits), keys: [], numbers: [], slotSteps: [], lastSlot: 0 };
    byLimits.set(limits, plain);
  }
  return plain;
}

function appendPlainKey(plain: PlainKeys, key: CountName, slot: number, state: State): void {
  plain.keys.push(key);
  plain.slotSteps.push(slot - plain.lastSlot);
  plain.lastSlot = slot;
  appendNumbers(plain.numbers, state, plain.width);
}

function weightOfKey(state: State): number {
  let weight = WEIGHT.row + WEIGHT.entry * countEntries(state.entries);
  if (!state.metadata) return weight;

  weight += WEIGHT.metadata;
  for (const count of metadataOf(state).inactive) {
    weight += WEIGHT.inactiveCount + WEIGHT.entry * countEntries(count.entries);
  }
  return weight;
}
