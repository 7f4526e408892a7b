// The ledger of each key in memory: data besides its state. It has the last reset, the holds of reservations, the
// tallies of denials, and the refunds: units given back to a token bucket. Lua twin: ledger.lua.

import type { KeyHold } from "../../algorithms/state/holds.ts";
import { createRefunds, type Refunds, totalOf } from "../../algorithms/state/refunds.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Part } from "../../ports/store.ts";
import { Records, type Remembered, recordName } from "./records.ts";

export interface KeyLedger extends Remembered<KeyLedger> {
  readonly name: string;
  /** Instant of the last reset. Units taken before it cannot be given back. */
  readonly resetAt: number;
  /** Rules of the limits, and the refunds to each limit. */
  readonly rules: string;
  readonly refunds: readonly Refunds[];
  /** The latest comes last. */
  readonly holds: readonly KeyHold[];
  /** At most two for each limit. */
  readonly tallies: readonly Tally[];
}

/** A count of denials in the window from `at` to `until`, in microseconds. See certain-excess.ts. */
export interface Tally {
  readonly name: string;
  readonly total: number;
  readonly at: number;
  readonly until: number;
}

/** Sizes in memory, in bytes, as measured: of a ledger without its name, and of each refund, hold or tally. */
const LEDGER_BYTES = 350;
const ENTRY_BYTES = 100;

export class KeyLedgers {
  readonly records: Records<KeyLedger>;
  /** The sum of the refunds of a key that has had none: the changes of the wall clock, reversed. */
  noRefundsUs = 0;

  constructor(maxBytes: number, sweeps: boolean) {
    this.records = new Records(maxBytes, sweeps);
  }

  /** Finds a key's ledger. Of one written under other rules, only a sum of the refunds is kept. */
  find(policy: Policy, key: string, now: number): KeyLedger | undefined {
    if (this.records.size === 0) return undefined;
    const found = this.records.find(recordName(policy.name, key, ""), now);
    return found === undefined || found.rules === policy.rules ? found : carry(found, policy);
  }

  /** Finds a key's ledger, or creates one. Remember it afterwards. */
  open({ policy, key }: Part, now: number): KeyLedger {
    const known = this.find(policy, key, now);
    if (known !== undefined) return known;
    const name = recordName(policy.name, key, "");
    return {
      ...NONE,
      name,
      rules: policy.rules,
      refunds: refundsOf(policy, this.noRefundsUs),
    };
  }

  /**
   * Keeps the receipts of token buckets valid after the wall clock was changed by `us`, since their states move by it.
   */
  followClock(us: number): void {
    this.records.followClock(us);
    this.noRefundsUs -= us;
    for (const { refunds, holds, tallies } of this.records.values()) {
      for (const refund of refunds) refund.passed -= us;
      for (const entry of [...holds, ...tallies]) Object.assign(entry, { until: entry.until + us });
    }
  }

  /** Stores a key's ledger for `us` microseconds or longer. */
  remember(ledger: KeyLedger, us: number, now: number): void {
    const { name, holds, tallies, refunds } = ledger;
    const entries = refunds.reduce(
      (sum, { positions }) => sum + 1 + positions.length,
      holds.length + tallies.length,
    );
    const bytes = LEDGER_BYTES + ENTRY_BYTES * entries + 2 * name.length;
    const sized = bytes === ledger.bytes ? ledger : { ...ledger, bytes };
    sized.expiresAt = Math.max(ledger.expiresAt, now + us);
    this.records.set(sized, now);
  }
}

const NONE = {
  expiresAt: 0,
  resetAt: 0,
  holds: [],
  tallies: [],
  bytes: 0,
  before: undefined,
  after: undefined,
};

/**
 * Adapts a ledger to other rules. Any limit may continue any earlier one, so each gets the largest sum of refunds: a
 * sum that is too small would let a receipt give back units that have returned already.
 */
function carry(ledger: KeyLedger, policy: Policy): KeyLedger {
  const refunds = refundsOf(policy, Math.max(...ledger.refunds.map(totalOf)));
  return { ...ledger, rules: policy.rules, refunds };
}

/** Returns refunds for each limit, with this sum in microseconds. */
function refundsOf({ limits }: Policy, passed: number): Refunds[] {
  return limits.map(() => createRefunds(passed));
}
