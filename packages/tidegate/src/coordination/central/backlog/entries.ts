// The entries of a node's backlog: work that the fallback has done in the store's place, and that the store must still
// get. Each becomes an idempotent command, so it can be sent until the store has answered.

import { TAKEN_LAST } from "../../../algorithms/state/receipts.ts";
import type {
  Command,
  GiveCommand,
  HeldCommand,
  Outcome,
  Part,
  RecordOptions,
  ResetCommand,
  TakeCommand,
} from "../../../ports/store.ts";
import type { OwedUnits } from "./owed-units.ts";

/** The limiter through which an entry is sent. Its connection and its hooks may differ from those of the others. */
export interface Sender {
  /** Whether no work can be left to a timer. */
  readonly isServerless: boolean;
  /** Returns the state of a key's server. It is "slow" if it answers, but too late for requests. */
  serverOf(part: Part): "up" | "slow" | "busy" | "down";
  /** Rejects if the store does not answer in time. */
  send(command: Command): Promise<Outcome>;
  /** Counts units, or refunds, resets and settlements, that the store will never get. */
  countLoss(loss: { readonly units: number; readonly changes: number }): void;
}

export type Entry = Charge | Change;

interface EntryBase {
  readonly sender: Sender;
  /** The keys in whose queues it waits. */
  readonly parts: readonly Part[];
  /** The id under which the store runs it only once. Without one of its own, it gets one when it is first sent. */
  record?: RecordOptions | undefined;
  /**
   * Set if the store may have run it: until when its record lasts there, on the steady clock. To send it later could
   * count it twice.
   */
  resendUntil?: number | undefined;
}

/** Units that were served. Without a record, it has one key, and the key's later requests join it. */
export interface Charge extends EntryBase {
  readonly kind: "charge";
  readonly parts: readonly OwedUnits[];
  /** If a request had an id: its take. The store then keeps a record for its retries and its settlement. */
  readonly take?: TakeWithId | undefined;
  /**
   * Set if a request without an id was sent to the store, which has not answered. It may have been counted there, so
   * the charge waits for a late result instead of being sent. This is the time of its timeout, on the steady clock.
   */
  doubtfulSince?: number | undefined;
  /** Whether its reservation has ended on this node. If that was before it was sent, `parts` have the true cost. */
  isSettled?: boolean;
}

/** Its parts are those of the request, whether or not the fallback has counted them. */
export type TakeWithId = Pick<TakeCommand, "parts" | "whole" | "isOnce"> & {
  readonly record: RecordOptions;
};

/** A refund, a reset or a settlement. Unlike charges, these must keep their place among the entries of their key. */
export interface Change extends EntryBase {
  readonly kind: "change";
  readonly command: GiveCommand | ResetCommand | HeldCommand;
  /** For a refund: by limit, the instant by which its units would have returned by themselves. */
  readonly ends?: readonly number[] | undefined;
}

/** Sizes in memory, as measured: of an entry, and of a take or a command for each of its keys. */
const ENTRY_BYTES = 130;
const COMMAND_BYTES = 520;

export function bytesOf(entry: Entry): number {
  const keyBytes = entry.parts.reduce((sum, { key }) => sum + 2 * key.length, 0);
  if (entry.kind === "change") return ENTRY_BYTES + keyBytes + COMMAND_BYTES;

  const owedBytes = entry.parts.reduce((sum, { bytes }) => sum + bytes, 0);
  return ENTRY_BYTES + keyBytes + owedBytes + COMMAND_BYTES * (entry.take?.parts.length ?? 0);
}

export function isDoubtful(entry: Entry): boolean {
  return entry.kind === "charge" && entry.doubtfulSince !== undefined;
}

/** Whether later units of its key may be added to an entry, or refunded from it. */
export function isOpenCharge(entry: Entry | undefined): entry is Charge {
  return entry?.kind === "charge" && entry.record === undefined && !isDoubtful(entry);
}

/** Returns the instant from which an entry would have no effect. */
export function endOf(entry: Entry): number {
  // A reservation needs its record even if its estimate has expired.
  if (entry.kind === "change" || entry.take?.record.holds) return Number.POSITIVE_INFINITY;
  return Math.max(...entry.parts.map(({ lastsUntil }) => lastsUntil));
}

/** Reports an entry that will not be sent. Units that no longer count are no loss, and doubtful ones may be none. */
export function reportLoss(entry: Entry, now: number): void {
  if (entry.kind === "change") {
    entry.sender.countLoss({ units: 0, changes: 1 });
  } else if (!isDoubtful(entry)) {
    const units = entry.parts.reduce((sum, owed) => sum + owed.unitsAt(now), 0);
    entry.sender.countLoss({ units, changes: 0 });
  }
}

/** Whether an entry would run twice if it were sent twice without a record. */
export function needsRecord(entry: Entry): boolean {
  return entry.kind === "charge" || entry.command.kind === "give";
}

export function toCommand(entry: Entry, now: number): Command {
  if (entry.kind === "charge") return toTake(entry, now);

  const { command, record, ends } = entry;
  if (command.kind !== "give") return command;
  return { ...command, record, ...(ends && { receipt: limitRefund(command.part, ends, now) }) };
}

function toTake({ parts: owed, take, record }: Charge, now: number): TakeCommand {
  const parts = (take?.parts ?? owed).map(({ policy, key, cost }) => ({ policy, key, cost }));
  const spans = parts.map(({ policy, key }) => {
    const counted = owed.find((units) => units.policy === policy && units.key === key);
    return counted?.spans ?? policy.limits.map(() => []);
  });

  return {
    kind: "take",
    ...take,
    parts,
    record: record!,
    receiptUs: take?.record.holds ? take.record.ttlUs : 0,
    served: { spans, now },
  };
}

/** Returns a receipt that keeps a refund from lowering the count of a later period. */
function limitRefund({ policy, cost }: Part, ends: readonly number[], now: number) {
  const units: number[] = [];
  const marks: number[] = [];
  for (const [index, { keepsPrevious, windowUs }] of policy.limits.entries()) {
    const end = ends[index]!;
    const hasEnded = end <= now;
    units.push(hasEnded && !keepsPrevious ? 0 : cost);
    // The total of a calendar window that has ended is found by any instant in it.
    marks.push(hasEnded && keepsPrevious ? end - windowUs / 2 : TAKEN_LAST);
  }
  return { cost, units, marks };
}
