// The oldest waiter of each key, so that limiters take turns in schedule(). Lua twin: redis/lua/oldest-waiters.lua.
// See docs/design/waiting.md.

import { countedKey, ownCopy } from "../../policy/counted-key.ts";
import { LATE_MS, MAX_KEEP_MS } from "../../policy/request.ts";
import type { Part, TakeWaiter } from "../../ports/store.ts";
import { Records, type Remembered, recordName } from "./records.ts";

/** The range of the wait of a request that yields, in microseconds. */
const MIN_YIELD_US = 5_000;
const MAX_YIELD_US = 100_000;

export interface OldestWaiter extends Remembered<OldestWaiter> {
  readonly id: string;
  /** When it began to wait, in microseconds. */
  readonly since: number;
  readonly headStartUs: number;
}

export class OldestWaiters {
  readonly records: Records<OldestWaiter>;

  constructor(maxBytes: number, sweeps: boolean) {
    this.records = new Records(maxBytes, sweeps);
  }

  /** Returns the microseconds for which a part yields to an older waiter of another limiter; 0 if there is none. */
  yieldFor({ id, waitedUs }: TakeWaiter, part: Part, now: number): number {
    const oldest = part.keepUs === undefined ? undefined : this.#find(nameOfWaiter(part), now);
    if (oldest === undefined || oldest.id === id) return 0;
    if (oldest.since + oldest.headStartUs >= now - waitedUs) return 0;
    // A record outlasts the waiter's next try by LATE_MS, in case that try is delayed.
    const untilRetryUs = oldest.expiresAt - 1_000 * LATE_MS - now;
    return Math.min(Math.max(untilRetryUs, MIN_YIELD_US), MAX_YIELD_US);
  }

  /** Whether another limiter has recorded a waiter for a part that is at least as old. */
  isBehind({ id, waitedUs }: TakeWaiter, part: Part, now: number): boolean {
    const oldest = part.keepUs === undefined ? undefined : this.#find(nameOfWaiter(part), now);
    return oldest !== undefined && oldest.id !== id && oldest.since <= now - waitedUs;
  }

  /** Records a denied waiter, unless an older one is recorded. Removes an allowed one. */
  record(
    { id, waitedUs, headStartUs }: TakeWaiter,
    part: Part,
    isAllowed: boolean,
    now: number,
  ): void {
    if (part.keepUs === undefined) return;
    const name = nameOfWaiter(part);
    const since = now - waitedUs;
    const oldest = this.#find(name, now);
    const isOldest = oldest === undefined || oldest.id === id || since < oldest.since;
    const mayWrite = isAllowed ? oldest?.id === id : isOldest && part.keepUs !== 0;
    if (!mayWrite) return;
    const expiresAt = isAllowed ? now : now + part.keepUs + 1_000 * LATE_MS;
    const bytes = 240 + 2 * (name.length + id.length);
    const waiter = { name, id: ownCopy(id), since, headStartUs, expiresAt, bytes };
    this.records.set({ ...waiter, before: undefined, after: undefined }, now);
  }

  #find(name: string, now: number): OldestWaiter | undefined {
    const oldest = this.records.find(name, now);
    // It ends later only if the clock was stepped back.
    return oldest && oldest.expiresAt <= now + 1_000 * (MAX_KEEP_MS + LATE_MS) ? oldest : undefined;
  }
}

/** Each plan has its own waiter, because a key may have room under one plan and none under another. */
export function nameOfWaiter({ policy, key }: Part): string {
  return recordName(policy.name, key, countedKey(policy.choice));
}
