// Lets limiters take turns in schedule(). Each limiter queues its own waiting jobs, but cannot see those of the others.
// So the store records the oldest waiter of each key, and briefly denies younger waiters of other limiters, even if the
// key has room. See docs/design/calls.md. Lua twin: redis/lua/oldest-waiters.lua.
//
// Only a part with `keepUs` takes turns. That is how long its record lasts after a denial: until the waiter's next try.

import { countedKey, ownCopy } from "../../policy/counted-key.ts";
import { LATE_MS, MAX_KEEP_MS } from "../../policy/hints.ts";
import type { Part, TakeWaiter } from "../../ports/store.ts";
import { type RecordBounds, Records, recordName, type StoredRecord } from "./records.ts";

/** A record outlasts its waiter's next try by this much, in case that try is delayed. */
const LATE_US = 1_000 * LATE_MS;
/** The largest `keepUs` that a limiter asks for. */
const MAX_KEEP_US = 1_000 * MAX_KEEP_MS;
/** The range of the wait of a request that yields, in microseconds. */
const MIN_YIELD_US = 5_000;
const MAX_YIELD_US = 100_000;
/** Size of a record without its strings, in bytes. */
const WAITER_BYTES = 240;

/** All times are in microseconds. */
export interface WaiterData {
  readonly name: string;
  /** The id of the waiter's limiter. */
  readonly id: string;
  /** When it began to wait. */
  readonly since: number;
  /** Only waiters that are younger by more than this yield to it. */
  readonly headStartUs: number;
  /** LATE_US after the waiter's next try. */
  expiresAt: number;
}

interface OldestWaiter extends WaiterData, StoredRecord<OldestWaiter> {}

export class OldestWaiters {
  readonly records: Records<OldestWaiter>;

  constructor(bounds: RecordBounds) {
    this.records = new Records(bounds);
  }

  /** Returns the microseconds for which a part yields to an older waiter of another limiter; 0 if there is none. */
  yieldFor({ id, waitedUs }: TakeWaiter, part: Part, now: number): number {
    const oldest = this.#find(part, now);
    if (oldest === undefined || oldest.id === id) return 0;

    const ownSince = now - waitedUs;
    const isClearlyOlder = oldest.since + oldest.headStartUs < ownSince;
    if (!isClearlyOlder) return 0;

    // Yield until the older waiter has had its next try.
    const nextTryAt = oldest.expiresAt - LATE_US;
    return Math.min(Math.max(nextTryAt - now, MIN_YIELD_US), MAX_YIELD_US);
  }

  /** Whether another limiter has a waiter for the part that is at least as old. */
  isBehind({ id, waitedUs }: TakeWaiter, part: Part, now: number): boolean {
    const oldest = this.#find(part, now);
    return oldest !== undefined && oldest.id !== id && oldest.since <= now - waitedUs;
  }

  /** Records a denied waiter, unless another limiter has an older one. A part with a `keepUs` of 0 claims no turn. */
  add(waiter: TakeWaiter, part: Part, now: number): void {
    if (part.keepUs === undefined || part.keepUs === 0) return;
    if (this.isBehind(waiter, part, now)) return;

    const saved = {
      name: nameOfWaiter(part),
      id: ownCopy(waiter.id),
      since: now - waiter.waitedUs,
      headStartUs: waiter.headStartUs,
      expiresAt: now + part.keepUs + LATE_US,
    };
    const bytes = WAITER_BYTES + 2 * (saved.name.length + saved.id.length);
    this.records.set({ ...saved, bytes, before: undefined, after: undefined }, now);
  }

  /** Removes the record of a limiter whose waiter was allowed. */
  remove({ id }: TakeWaiter, part: Part, now: number): void {
    const oldest = this.#find(part, now);
    if (oldest?.id === id) this.records.delete(oldest.name);
  }

  /** Stores a waiter from a database. It stays for only one transaction, so its size does not count. */
  restore(saved: WaiterData): void {
    this.records.restore({ ...saved, bytes: 0, before: undefined, after: undefined });
  }

  #find(part: Part, now: number): OldestWaiter | undefined {
    if (part.keepUs === undefined) return undefined;

    // After a step back of the clock, a record may seem to last longer than any waiter could ask for. Ignore it then.
    const oldest = this.records.find(nameOfWaiter(part), now);
    const latestExpiry = now + MAX_KEEP_US + LATE_US;
    return oldest !== undefined && oldest.expiresAt <= latestExpiry ? oldest : undefined;
  }
}

/** Each plan has its own waiter, because a key may have room under one plan and none under another. */
export function nameOfWaiter({ policy, key }: Part): string {
  return recordName(policy.name, key, countedKey(policy.choice));
}
