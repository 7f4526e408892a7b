// Restores a memory store from pages of saved rows; saved-row.ts describes them. The last row of a key wins.
//
// The limits may have changed since a row was written. Its state is restored under the old limits, and the store
// converts it at the key's next request, as after any change of limits.

import { type CompiledLimit, createEntries } from "../../algorithms/dispatch.ts";
import { EntryLog } from "../../algorithms/state/entry-log.ts";
import type { KeyMetadata } from "../../algorithms/state/metadata.ts";
import { Permits } from "../../algorithms/state/permits.ts";
import { briefState, type KeyEntries, type State } from "../../algorithms/state/state.ts";
import { encodeRules } from "../../algorithms/state/stored-rules.ts";
import { getOrCreate } from "../../platform/collections.ts";
import type { Policy } from "../../policy/policy.ts";
import { type CountName, type KeyTable, NO_SLOT } from "../memory/key-table.ts";
import type { InMemory } from "../memory/memory-store.ts";
import { RecordedAnswer, type RecordedPart } from "../memory/recorded-answers.ts";
import { splitRecordName } from "../memory/records.ts";
import { readPart } from "../part-answer.ts";
import { storedPolicy } from "./limit-format.ts";
import { RestoreRoom } from "./restore-room.ts";
import { decodePage } from "./row-format.ts";
import type {
  EntryList,
  KeyRow,
  LedgerRow,
  Limits,
  PlainKeysRow,
  RecordRow,
  SavedEntries,
  SavedMetadata,
  SavedPart,
  SavedRow,
  SavedState,
} from "./saved-row.ts";

const NEW_KEY = { isNew: true };

/** Reads pages in the order in which they were written. */
export class RowReader {
  readonly #memory: InMemory;
  readonly #room: RestoreRoom;
  readonly #limitsByText: Map<string, Limits>;
  /** Lets all records under one policy share one object. */
  readonly #policiesByIdentity = new Map<string, Policy>();
  /** Maps the writer's slots to ours. Without these hints, key lookups take half of the recovery from a crash. */
  readonly #slotHints = new Map<KeyTable, Int32Array>();
  /** A long log or list of permits is saved in pieces, on the pages before its key. They wait here for that key. */
  #pieces: EntryList[] = [];

  /** @param limitsByText a cache of parsed limits, which several readers can share. */
  constructor(memory: InMemory, limitsByText = new Map<string, Limits>()) {
    this.#memory = memory;
    this.#room = new RestoreRoom(memory.keys);
    this.#limitsByText = limitsByText;
  }

  /** @throws Error if the text is not a page of this version. */
  read(text: string): void {
    const { piecesBefore, rows } = decodePage(text, this.#limitsByText);
    if (piecesBefore === 0) {
      this.#pieces = [];
    } else if (piecesBefore !== this.#pieces.length) {
      // One of the pieces was damaged. Skip the page rather than restore a list with a gap.
      return;
    }

    const now = this.#memory.now();
    for (const row of rows) {
      this.#restoreRow(row, now);
    }
  }

  #restoreRow(row: SavedRow, now: number): void {
    const { ledgers, waiters } = this.#memory.commands.steps;
    switch (row.kind) {
      case "key":
        this.#restoreKey(row, now);
        break;
      case "plain keys":
        this.#restorePlainKeys(row, now);
        break;
      case "piece":
        this.#pieces.push(row.list);
        break;
      case "ledger":
        this.#restoreLedger(row);
        break;
      case "record":
        this.#restoreRecord(row);
        break;
      case "waiter":
        waiters.restore(row.waiter);
        break;
      case "store":
        this.#memory.keys.restoreHashSeed(row.hashSeed);
        ledgers.restoreInitialRefundsUs(row.initialRefundsUs);
        break;
    }
  }

  #restoreKey({ policy: name, key, state }: KeyRow, now: number): void {
    const policy = storedPolicy(name, state?.limits ?? []);
    const wasPresent = this.#removeKey(policy, key);
    if (state === undefined) return;

    // A full store may turn away a new key, but a key that it already had must not lose its count.
    const hasRoom = this.#room.makeRoom(policy, key, now, { isNew: !wasPresent });
    if (!hasRoom && !wasPresent) return;

    const keyState = this.#buildState(state, policy.width, now);
    this.#memory.keys.tableOf(policy).insert(key, policy.limits, keyState);
  }

  /** Restores many keys whose state is only numbers. This is the hot path of a restart. */
  #restorePlainKeys(row: PlainKeysRow, now: number): void {
    const { keys, numbers, slotSteps } = row;
    const policy = storedPolicy(row.policy, row.limits);
    const table = this.#memory.keys.tableOf(policy);
    const slotHints = this.#growSlotHints(table, slotSteps);

    let writerSlot = 0;
    for (let index = 0; index < keys.length; index += 1) {
      const key = keys[index]!;
      writerSlot += slotSteps[index]!;
      const slot = table.findAt(key, slotHints[writerSlot] ?? NO_SLOT);
      const state = { numbers, at: index * policy.width, now, entries: undefined, index: 0 };

      // Half of a file may be updates of known keys. Overwriting one is three times as fast as replacing it, but is
      // safe only if all keys of the table have the same limits and no metadata.
      if (slot !== undefined && !table.isMixed) {
        table.writeNumbers(slot, state);
        slotHints[writerSlot] = slot;
        continue;
      }

      // A policy has one table for each size of state, so after a change of limits the key may be in another.
      const mayBePresent = slot !== undefined || this.#memory.keys.hasWidths;
      const wasPresent = mayBePresent ? this.#removeKey(policy, key) : false;
      const hasRoom = wasPresent ? true : this.#room.makeRoom(policy, key, now, NEW_KEY);
      if (hasRoom) slotHints[writerSlot] = table.insert(key, policy.limits, state);
    }
  }

  /** Returns whether the store had the key. */
  #removeKey(policy: Policy, key: CountName): boolean {
    const location = this.#memory.keys.findAsStored(policy, key);
    location?.table.remove(location.slot);
    return location !== undefined;
  }

  /** Returns a table's hints, with room for the slots of a row. They are sparse, which makes a plain array slow. */
  #growSlotHints(table: KeyTable, slotSteps: readonly number[]): Int32Array {
    const hints = this.#slotHints.get(table) ?? new Int32Array();
    const lastSlot = slotSteps.reduce((slot, step) => slot + step, 0);
    if (lastSlot < hints.length) return hints;

    const grown = new Int32Array(2 * lastSlot + 1);
    grown.set(hints);
    this.#slotHints.set(table, grown);
    return grown;
  }

  #buildState(saved: SavedState, width: number, now: number): State {
    const state = briefState(width, now, this.#buildEntries(saved.limits, saved.entries));
    state.numbers.set(saved.numbers, state.at);
    if (saved.metadata === undefined) return state;
    return { ...state, metadata: this.#buildMetadata(saved.metadata) };
  }

  #buildMetadata(saved: SavedMetadata): KeyMetadata {
    const inactive = saved.inactive.map(({ id, limit, numbers, entries }) => ({
      id,
      limit,
      numbers: Float64Array.from(numbers),
      entries: this.#buildEntries([limit], entries),
    }));
    return { ...saved, inactive };
  }

  #buildEntries(limits: Limits, savedByLimit: SavedEntries | undefined): KeyEntries | undefined {
    return savedByLimit?.map((saved, index) => {
      if (saved === undefined) return undefined;
      const lists = saved.kind === "pieces" ? this.#pieces.slice(saved.from, saved.to) : [saved];
      return joinEntries(limits[index]!, lists);
    });
  }

  #restoreLedger({ name, ledger }: LedgerRow): void {
    const { ledgers } = this.#memory.commands.steps;
    ledgers.records.delete(name);
    if (ledger !== undefined) ledgers.restore(ledger);
  }

  #restoreRecord({ name, record: saved }: RecordRow): void {
    const { records } = this.#memory.commands;
    records.delete(name);
    if (saved === undefined) return;

    const { status, at, ttlUs, asked } = saved;
    const { id } = splitRecordName(name);
    const parts = saved.parts.map((part) => this.#buildPart(part, at));
    const answers = parts.map(({ answer }) => answer);

    const record = new RecordedAnswer({ id, asked, parts, ttlUs }, status, answers, at);
    // The record may have been extended or cut short since it was made.
    record.expiresAt = saved.expiresAt;
    records.restore(record);
  }

  #buildPart({ policy: savedPolicy, key, cost, answer }: SavedPart, at: number): RecordedPart {
    const { name, limits, identity, choice } = savedPolicy;
    const policy = getOrCreate(this.#policiesByIdentity, identity, () => {
      return { ...storedPolicy(name, limits), rules: encodeRules(limits), identity, choice };
    });

    const reader = { numbers: answer, position: 0 };
    return { policy, key, cost, answer: readPart(reader, policy, cost, at) };
  }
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
