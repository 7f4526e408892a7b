// Loads pages of rows into a memory store. Each state keeps the limits under which it was written. The store converts
// it at the key's next request, as after any change of limits.

import { type CompiledLimit, createEntries } from "../../algorithms/dispatch.ts";
import { EntryLog } from "../../algorithms/state/entry-log.ts";
import type { KeyMetadata } from "../../algorithms/state/metadata.ts";
import { briefState, type State } from "../../algorithms/state/state.ts";
import { encodeRules } from "../../algorithms/state/stored-rules.ts";
import { getOrCreate } from "../../platform/collections.ts";
import type { Policy } from "../../policy/policy.ts";
import { type CountName, KEY_BYTES, type KeyTable } from "../memory/key-table.ts";
import type { InMemory } from "../memory/memory-store.ts";
import { Recorded } from "../memory/recorded-answers.ts";
import { readPart } from "../part-answer.ts";
import { readLimits, storedPolicy } from "./limit-format.ts";
import {
  type KeyRow,
  type LedgerRow,
  type Page,
  type PlainKeysRow,
  type RecordRow,
  type SavedEntries,
  type SavedMetadata,
  type SavedPermit,
  splitRecordName,
  unpackLedgerEntries,
  unpackNumbers,
  VERSION,
  type WaiterRow,
} from "./row-format.ts";

type Limits = readonly CompiledLimit[];

/** Keeps the limits and policies that it has read, so that the rows of all pages share them. */
export class RowReader {
  readonly #memory: InMemory;
  readonly #limitsByText: Map<string, Limits>;
  readonly #byIdentity = new Map<string, Policy>();
  /** By a slot of the writer, the slot here. Without it, the search for keys takes half of a start after a kill. */
  readonly #slots = new Map<KeyTable, Int32Array>();
  /** The limits of the present page. */
  #limits: readonly Limits[] = [];
  /** The pieces just before the present page. */
  #pieces: (number[] | SavedPermit[])[] = [];
  /** Shared counts come on top of a full store. They must not take the room of the keys that are read after them. */
  #sharedBytes = 0;
  /** The keys that may be evictable. Undefined until the random search for one has failed. */
  #spare: { readonly table: KeyTable; readonly key: CountName }[] | undefined;

  /** @param limitsByText a cache that several readers can share. */
  constructor(memory: InMemory, limitsByText = new Map<string, Limits>()) {
    this.#limitsByText = limitsByText;
    this.#memory = memory;
  }

  /** @throws Error if the text is no page of this version. */
  read(text: string): void {
    const [version, limits, rows, piecesBefore = 0] = JSON.parse(text) as Page;
    if (version !== VERSION)
      throw new Error(
        `its format is ${version}, not ${VERSION}: another version of Tidegate wrote it`,
      );
    if (piecesBefore === 0) this.#pieces = [];
    // A piece was damaged, so this page is incomplete.
    if (piecesBefore !== this.#pieces.length) return;
    this.#limits = limits.map((limit) => getOrCreate(this.#limitsByText, limit, readLimits));
    const now = this.#memory.now();
    const { ledgers } = this.#memory.commands.keys;
    for (const row of rows) {
      if (row[0] === "k") this.#key(row, now);
      else if (row[0] === "p") this.#plainKeys(row, now);
      else if (row[0] === "e")
        this.#pieces.push(typeof row[1] === "string" ? [...unpackNumbers(row[1])] : row[1]);
      else if (row[0] === "h") this.#ledger(row);
      else if (row[0] === "r") this.#record(row);
      else if (row[0] === "w") this.#waiter(row);
      else if (row[0] === "s") {
        this.#memory.keys.hashStart = row[1] ?? undefined;
        ledgers.noRefundsUs = row[2];
      } else throw new Error(`a row of the kind "${row[0]}" needs a newer version of Tidegate`);
    }
  }

  #key([, name, key, index, numbers, , entries, metadata]: KeyRow, now: number): void {
    const policy = storedPolicy(name, index === undefined ? [] : this.#limits[index]!);
    const before = this.#memory.keys.findAnywhere(policy, key);
    before?.table.remove(before.slot);
    if (numbers === undefined || !(this.#makeRoom(policy, key, now, !before) || before)) return;
    const state = briefState(policy.width, now, this.#entries(policy.limits, entries));
    state.numbers.set(numbers, state.at);
    const whole = metadata ? { ...state, metadata: this.#metadata(metadata) } : state;
    this.#memory.keys.tableOf(policy).insert(key, policy.limits, whole);
  }

  #plainKeys([, name, names, index, packed, steps = []]: PlainKeysRow, now: number): void {
    const { keys } = this.#memory;
    const policy = storedPolicy(name, this.#limits[index]!);
    const numbers = unpackNumbers(packed);
    const table = keys.tableOf(policy);
    const slots = this.#growSlots(table, steps);
    for (let count = 0, saved = 0; count < names.length; count += 1) {
      const key = names[count]!;
      const at = count * policy.width;
      saved += steps[count] ?? 0;
      const slot = table.findAt(key, slots[saved] ?? 0);
      if (slot !== undefined && !table.mixed) {
        slots[saved] = slot;
        // Half of a file may be later rows of the same keys. To remove and insert them takes three times as long.
        const slotState = table.stateOf(slot, now);
        for (let next = 0; next < policy.width; next += 1)
          slotState.numbers[slotState.at + next] = numbers[at + next]!;
        continue;
      }
      const before = (slot !== undefined || keys.hasWidths) && keys.findAnywhere(policy, key);
      if (before) before.table.remove(before.slot);
      const state = { numbers, at, now, entries: undefined, index: 0 };
      if (before || this.#makeRoom(policy, key, now))
        slots[saved] = table.insert(key, policy.limits, state);
    }
  }

  /** Returns the known slots of a table, with room for those of a row. A plain array with such gaps is slow. */
  #growSlots(table: KeyTable, steps: readonly number[]): Int32Array {
    const known = this.#slots.get(table) ?? new Int32Array();
    let last = 0;
    for (const step of steps) last += step;
    if (last < known.length) return known;
    const slots = new Int32Array(2 * last + 1);
    slots.set(known);
    this.#slots.set(table, slots);
    return slots;
  }

  /**
   * Like KeySpace.makeRoom(), but sweeps only a full store, and misses no key that may be evicted. Pages also have keys
   * that were evicted later, and those must not take the room of limited ones.
   */
  #makeRoom(policy: Policy, key: CountName, now: number, isNew = true): boolean {
    const { keys } = this.#memory;
    if (typeof key === "number") {
      if (isNew) this.#sharedBytes += KEY_BYTES + 8 * policy.width;
      return true;
    }
    keys.trim(policy, [], now);
    while (keys.freeBytes + this.#sharedBytes <= 0) {
      this.#spare ??= [...keys.tables()].flatMap(({ table }) =>
        table.keys.filter((key) => typeof key === "string").map((key) => ({ table, key: key })),
      );
      const spare = this.#spare.pop();
      if (spare === undefined) return keys.makeRoom(policy, now);
      const slot = spare.table.find(spare.key);
      if (slot !== undefined && !spare.table.isLimited(slot, now)) spare.table.remove(slot);
    }
    this.#spare?.push({ table: keys.tableOf(policy), key });
    return true;
  }

  #entries(limits: Limits, saved: SavedEntries | undefined): State["entries"] {
    return saved?.map((savedEntries, index) => {
      if (savedEntries === null) return undefined;
      const list =
        "to" in savedEntries
          ? this.#pieces.slice(savedEntries.from, savedEntries.to).flat()
          : savedEntries;
      const entries = createEntries(limits[index]!);
      if (entries instanceof EntryLog) {
        const numbers = list as number[];
        entries.movedUs = numbers[0]!;
        for (let at = 1; at < numbers.length; at += 2) entries.push(numbers[at]!, numbers[at + 1]!);
      } else for (const permit of list as SavedPermit[]) entries!.add(...permit);
      return entries;
    });
  }

  #metadata([
    choice,
    block,
    [units, from, until],
    inactiveUntil,
    counts,
  ]: SavedMetadata): KeyMetadata {
    const inactive = counts.map(([id, index, numbers, entries]) => ({
      id,
      limit: this.#limits[index]![0]!,
      numbers: Float64Array.from(numbers),
      entries: this.#entries(this.#limits[index]!, entries),
    }));
    const [blockedUntil, blockUs] = block;
    return {
      choice,
      blockedUntil,
      blockUs,
      inactive,
      merged: { units, from, until },
      inactiveUntil,
    };
  }

  #ledger([, name, saved]: LedgerRow): void {
    const { ledgers } = this.#memory.commands.keys;
    ledgers.records.delete(name);
    if (saved === undefined) return;
    const [expiresAt, resetAt, rules, refunds, packed] = saved;
    const { holds, tallies } = unpackLedgerEntries(packed);
    const unstored = { bytes: 0, before: undefined, after: undefined };
    const ledger = { name, expiresAt, resetAt, rules, refunds, holds, tallies, ...unstored };
    ledgers.remember(ledger, 0, 0);
  }

  #waiter([, name, id, since, headStartUs, expiresAt]: WaiterRow): void {
    const waiter = { name, id, since, headStartUs, expiresAt, bytes: 0 };
    const { waiters } = this.#memory.commands.keys;
    waiters.records.set({ ...waiter, before: undefined, after: undefined }, 0);
  }

  #record([, name, saved]: RecordRow): void {
    const { records } = this.#memory.commands;
    records.delete(name);
    if (saved === undefined) return;
    const [status, [at, ttlUs, expiresAt], asked, savedParts] = saved;
    const parts = savedParts.map(([[policyName, index, identity, choice], key, cost, answer]) => {
      const limits = this.#limits[index]!;
      const create = () => ({
        ...storedPolicy(policyName, limits),
        rules: encodeRules(limits),
        identity,
        choice,
      });
      const policy = getOrCreate(this.#byIdentity, identity, create);
      const numbers = answer.map((number) => number ?? Number.POSITIVE_INFINITY);
      return { policy, key, cost, answer: readPart({ numbers, position: 0 }, policy, cost, at) };
    });
    const answers = parts.map(({ answer }) => answer);
    const record = new Recorded(splitRecordName(name)[1], { asked, parts, ttlUs }, answers, at);
    records.set(Object.assign(record, { status, expiresAt }), 0);
  }
}
