// A node's *backlog* is everything that it owes its shared store after a failure. This file has the types of its
// entries, and the interface through which the service adds to the backlog, and keeps it over a restart.
// coordination/central/backlog/ implements it.
//
// Most entries are *open sums*: they have one key, and its later units join them until they are first sent.

import type { OwedUnits } from "./owed-units.ts";
import type { HeldCommand, PolicyStore, RecordOptions, TakeCommand } from "./store.ts";

export type Debt = ChargeDebt | RefundDebt | SettlementDebt;

export interface DebtBase {
  /** For each of its keys, the difference that it makes to the store's count. */
  parts: readonly OwedUnits[];
  /** When its oldest unit was served, in microseconds. */
  since: number;
  /** The id under which the store runs it only once. An open sum gets one when it is first sent or saved. */
  record?: RecordOptions | undefined;
  /** Set if the store may have run it: until when its record lasts there. To send it later could count it twice. */
  resendUntil?: number | undefined;
}

export interface ChargeDebt extends DebtBase {
  readonly kind: "charge";
  /** If its request had an id: the take, whose record the store keeps for its retries and its settlement. */
  readonly take?: Pick<TakeCommand, "parts" | "whole" | "isOnce"> | undefined;
}

export interface RefundDebt extends DebtBase {
  readonly kind: "refund";
  /** Whether it stands for a reset. */
  readonly isReset?: boolean | undefined;
}

/** The end of a reservation that the store has, or may have. It is idempotent without a record. */
export interface SettlementDebt extends DebtBase {
  readonly kind: "settlement";
  readonly command: HeldCommand;
}

/** Units of one policy that a bill will lack, or refunds that it will not show. The times are in microseconds. */
export interface DroppedUnits {
  readonly policy: string;
  readonly units: number;
  /** When the oldest was served, and when the last was dropped. */
  readonly from: number;
  readonly to: number;
}

/** One limiter's view of the backlog. */
export interface LimiterBacklog {
  /** Adds a debt that has a record, unless it is there already. Returns false if there is no room. */
  add(debt: Debt): boolean;
  /** Sends the entries of the debts' keys. Resolves when the store has them, or at the timeout of their policies. */
  flush(debts: readonly Debt[]): Promise<unknown> | undefined;
  /** Lists the entries for a disk. Each has an id from then on, so that its saved copy cannot count a second time. */
  list(options: { readonly isFinal: boolean }): Debt[];
  /** From now on, close() keeps the entries that it cannot send, instead of reporting them as lost. */
  keepAtClose(): void;
  /** Warns of units that will never be sent, and adds them to the next takeDropped(). */
  reportDropped(policy: string, units: number, since: number): void;
  /** Returns the units that were dropped since the last call, under limits that keep their periods. */
  takeDropped(): DroppedUnits[];
}

/** Returns undefined for a store that cannot fail. */
export function backlogOf(store: PolicyStore | undefined): LimiterBacklog | undefined {
  return (store as { readonly backlog?: LimiterBacklog } | undefined)?.backlog;
}
