// The ledgers of the keys in memory. A ledger has the data of a key besides its counts, and most keys have none. It is
// created by a reset, a reservation, a take that may be given back, or a denial under `blockFor`, and expires when none
// of them needs it any more. Lua twin: redis/lua/ledger.lua.
//
// A take returns a receipt, with which its units can be given back. For a token bucket, the receipt says when those
// units flow back by themselves. Each refund brings that instant forward for later receipts, so the ledger keeps the
// sum of refunds, as microseconds of refill. For example, a bucket refills at 1/s, and A and then B take 5 units each.
// B's units will have flowed back after 10 s. If A gives its 5 back, the sum is 5 s, and B's are back after 5 s.

import {
  changeHolds,
  type HoldChange,
  type KeyHold,
  sumHeldUnits,
} from "../../algorithms/state/holds.ts";
import { createRefunds, type Refunds, totalOf } from "../../algorithms/state/refunds.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Part } from "../../ports/store.ts";
import { type RecordBounds, Records, recordName, type StoredRecord } from "./records.ts";

type PolicyKey = Pick<Part, "policy" | "key">;

/** All instants are in microseconds. */
export interface LedgerData {
  readonly name: string;
  expiresAt: number;
  /** Instant of the last reset. Units taken before it cannot be given back. */
  readonly resetAt: number;
  /** Identifies the limits under which `refunds` was written; see Policy.rules. */
  readonly rules: string;
  /** By limit: the units given back to a token bucket, which later returns must allow for. */
  readonly refunds: readonly Refunds[];
  /** The units that open reservations hold. The latest comes last. */
  readonly holds: readonly KeyHold[];
  /** At most two for each limit. */
  readonly tallies: readonly Tally[];
}

export interface KeyLedger extends LedgerData, StoredRecord<KeyLedger> {}

/** A count of denials in the window from `at` to `until`. certain-excess.ts decides by it whether to block the key. */
export interface Tally {
  readonly name: string;
  readonly total: number;
  readonly at: number;
  readonly until: number;
}

/** Sizes in memory, in bytes, as measured: of a ledger without its name, and of each refund, hold or tally. */
const LEDGER_BYTES = 350;
const ENTRY_BYTES = 100;

const EMPTY_LEDGER = {
  expiresAt: 0,
  resetAt: 0,
  holds: [],
  tallies: [],
  bytes: 0,
  before: undefined,
  after: undefined,
};

export class KeyLedgers {
  readonly records: Records<KeyLedger>;
  #initialRefundsUs = 0;
  /** A command asks for one ledger several times in a row, and building its name took a tenth of a reservation. */
  #last = { policyName: "", key: "", name: "" };

  constructor(bounds: RecordBounds) {
    this.records = new Records(bounds);
  }

  /** The sum of refunds with which a new ledger starts. It is 0 unless the wall clock was changed: see followClock. */
  get initialRefundsUs(): number {
    return this.#initialRefundsUs;
  }

  /** Finds a key's ledger, adapted to the policy's limits. */
  find(policy: Policy, key: string, now: number): KeyLedger | undefined {
    if (this.records.size === 0) return undefined;

    const ledger = this.records.find(this.#nameOf(policy, key), now);
    if (ledger === undefined || ledger.rules === policy.rules) return ledger;
    return adaptToLimits(ledger, policy);
  }

  /** Finds a key's ledger, or returns an empty one. A new or changed ledger is not stored until you call keep(). */
  open({ policy, key }: Part, now: number): KeyLedger {
    const known = this.find(policy, key, now);
    if (known !== undefined) return known;

    return {
      ...EMPTY_LEDGER,
      name: this.#nameOf(policy, key),
      rules: policy.rules,
      refunds: createRefundsByLimit(policy, this.#initialRefundsUs),
    };
  }

  /** Stores a ledger for at least `forUs` microseconds. */
  keep(ledger: KeyLedger, forUs: number, now: number): void {
    // The size of a stored record must not change, so another size needs a copy.
    const bytes = bytesOf(ledger);
    const sized = bytes === ledger.bytes ? ledger : { ...ledger, bytes };
    sized.expiresAt = Math.max(ledger.expiresAt, now + forUs);
    this.records.set(sized, now);
  }

  /** Stores a changed ledger, and leaves its expiry as it is. */
  update(ledger: KeyLedger, now: number): void {
    this.keep(ledger, 0, now);
  }

  holdsOf({ policy, key }: PolicyKey, now: number): readonly KeyHold[] {
    return this.find(policy, key, now)?.holds ?? [];
  }

  /** Returns the held units of a key for a denial, which has a `wait`. An allowed part gets 0, without a search. */
  heldFor(part: PolicyKey, wait: number, now: number): number {
    return wait > 0 ? sumHeldUnits(this.holdsOf(part, now), now) : 0;
  }

  /** Changes the hold of a reservation, unless the key was reset after `takenAt`. */
  changeHold(part: Part, change: HoldChange, takenAt: number, now: number): void {
    const ledger = this.open(part, now);
    const holds = takenAt > ledger.resetAt ? changeHolds(ledger.holds, change, now) : ledger.holds;
    const neededUs = change.held > 0 ? change.ends - now : 0;
    this.keep({ ...ledger, holds }, neededUs, now);
  }

  /**
   * Tracks a key's refunds for as long as taken units may be given back, and returns those so far. Only token buckets
   * need that: algorithms/state/refunds.ts has the reason.
   */
  keepRefunds(part: Part, forUs: number, now: number): readonly Refunds[] | undefined {
    if (!hasTokenBucket(part.policy)) return undefined;

    const ledger = this.open(part, now);
    this.keep(ledger, forUs, now);
    return ledger.refunds;
  }

  /** Stores a ledger that was saved in a file or a database. */
  restore(saved: LedgerData): void {
    this.records.restore({ ...EMPTY_LEDGER, ...saved, bytes: bytesOf(saved) });
  }

  restoreInitialRefundsUs(us: number): void {
    this.#initialRefundsUs = us;
  }

  /**
   * Follows a change of the wall clock by `us`. The state of a token bucket moves with the clock, but the receipts that
   * callers hold cannot. A receipt has a position, and its units return at that position minus the sum of refunds. So
   * every sum moves the other way: after a step of +10 s, a sum of 0 becomes -10 s, and the position 5 s means 15 s.
   */
  followClock(us: number): void {
    this.records.followClock(us);
    this.#initialRefundsUs -= us;

    for (const { refunds, holds, tallies } of this.records.values()) {
      for (const refund of refunds) {
        refund.passed -= us;
      }
      const entries: { until: number }[] = [...holds, ...tallies];
      for (const entry of entries) {
        entry.until += us;
      }
    }
  }

  #nameOf(policy: Policy, key: string): string {
    if (key !== this.#last.key || policy.name !== this.#last.policyName) {
      this.#last = { policyName: policy.name, key, name: nameOfLedger(policy, key) };
    }
    return this.#last.name;
  }
}

export function nameOfLedger(policy: Policy, key: string): string {
  return recordName(policy.name, key, "");
}

export function hasTokenBucket({ limits }: Policy): boolean {
  return limits.some(({ algorithm }) => algorithm === "token-bucket");
}

function bytesOf({ name, holds, tallies, refunds }: LedgerData): number {
  let entries = holds.length + tallies.length;
  for (const { positions } of refunds) {
    entries += 1 + positions.length;
  }
  return LEDGER_BYTES + ENTRY_BYTES * entries + 2 * name.length;
}

/**
 * After a change of limits, any new limit may continue any earlier one. So each gets the largest sum of refunds: a sum
 * that is too small would let a receipt give back units that have returned already.
 */
function adaptToLimits(ledger: KeyLedger, policy: Policy): KeyLedger {
  const largestSumUs = Math.max(...ledger.refunds.map(totalOf));
  return { ...ledger, rules: policy.rules, refunds: createRefundsByLimit(policy, largestSumUs) };
}

function createRefundsByLimit({ limits }: Policy, sumUs: number): Refunds[] {
  return limits.map(() => createRefunds(sumUs));
}
