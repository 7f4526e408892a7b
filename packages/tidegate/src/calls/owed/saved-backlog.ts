// Converts the backlog of a limiter to plain data and back, so that the service can keep it over a restart.
//
// Compiled policies change from one version to the next, so an entry only names its policy, with the whole choice of
// its request. It is restored under the limits that are in force then, which keep its units as they would keep a count.

import { keptCounts } from "../../algorithms/compare-limits.ts";
import type { Span } from "../../algorithms/span.ts";
import type { Limiter } from "../../limiter.ts";
import { readLimits, writeLimits } from "../../policy/limit-format.ts";
import { backlogOf, type Debt, type LimiterBacklog } from "../../ports/backlog.ts";
import { OwedUnits } from "../../ports/owed-units.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { Part, RecordOptions } from "../../ports/store.ts";
import { type CallContext, contextOf } from "../call-context.ts";
import { findStoredPart, type StoredPart } from "../requests/stored-part.ts";

/** The version of SavedDebt. */
export const BACKLOG_FORMAT = 1;

/** The fields are those of a Debt. All times are microseconds on the wall clock. */
export interface SavedDebt {
  readonly kind: Debt["kind"];
  readonly since: number;
  readonly record?: RecordOptions | undefined;
  readonly resendUntil?: number | undefined;
  readonly sums: readonly SavedSum[];
  readonly isReset?: boolean | undefined;
  readonly take?: { parts: SavedPart[]; whole?: SavedPart[]; isOnce?: boolean | undefined };
  readonly settle?: { parts: SavedPart[]; id: string; mayOvertake?: boolean | undefined };
}

interface SavedPart extends StoredPart {
  readonly cost: number;
  readonly used?: number | undefined;
}

interface SavedSum extends SavedPart {
  readonly isRefund: boolean;
  /** As limit-format.ts writes them. Tidegate 0.3 has saved only their ids. */
  readonly limits?: string;
  /** By limit. */
  readonly spans: readonly [id: string, spans: readonly Span[]][];
}

/** Returns undefined while no policy of the limiter uses a shared store. */
export function findBacklog(limiter: Limiter): LimiterBacklog | undefined {
  return contextOf(limiter).entries.stores().map(backlogOf).find(Boolean);
}

export function saveDebt(debt: Debt): SavedDebt {
  const { kind, since, record, resendUntil } = debt;
  const saved = { kind, since, record, resendUntil, sums: debt.parts.map(saveSum) };

  if (debt.kind === "refund") return { ...saved, isReset: debt.isReset };
  if (debt.kind === "settlement") {
    const { parts, id, mayOvertake } = debt.command;
    return { ...saved, settle: { parts: parts.map(savePart), id, mayOvertake } };
  }
  if (debt.take === undefined) return saved;

  const { parts, whole, isOnce } = debt.take;
  const take = { parts: parts.map(savePart), ...(whole && { whole: whole.map(savePart) }), isOnce };
  return { ...saved, take };
}

/**
 * Adds a saved entry to the limiter's backlog. Returns false if there is no room, or a policy is missing. The sums of a
 * unit that its policy no longer has are reported as lost.
 */
export function restoreDebt(limiter: Limiter, saved: SavedDebt): boolean {
  const context = contextOf(limiter);
  const entries = saved.sums.map(({ policy }) => context.entries.named(withoutUnit(policy)));
  const backlog = entries.includes(undefined) ? undefined : backlogOf(entries[0]!.store);
  if (backlog === undefined) return false;

  const debt = readDebt(context, saved);
  if (debt.parts.length > 0 && !backlog.add(debt)) return false;

  for (const { policy, cost } of saved.sums) {
    const isRestored = debt.parts.some((part) => part.policy.name === policy);
    if (!isRestored) backlog.reportDropped(policy, cost, saved.since);
  }
  return true;
}

function savePart({ policy, key, cost, used }: Part): SavedPart {
  return { policy: policy.name, choice: policy.choice, key, cost, used };
}

function saveSum(sum: OwedUnits): SavedSum {
  const spans = sum.policy.limits.map(({ id }, index): SavedSum["spans"][number] => [
    id,
    sum.spans[index]!,
  ]);
  return {
    ...savePart(sum),
    isRefund: sum.isRefund,
    limits: writeLimits(sum.policy.limits),
    spans,
  };
}

function readDebt(context: CallContext, saved: SavedDebt): Debt {
  const { kind, since, record, resendUntil, isReset, take, settle } = saved;
  const read = (part: SavedPart) => readPart(context, part);
  const parts = saved.sums.flatMap((sum) => read(sum).map((part) => readSum(part, sum)));
  const debt = { parts, since, record, resendUntil };

  if (kind === "refund") return { kind, ...debt, isReset };
  if (kind === "settlement") {
    const { id, mayOvertake = false } = settle!;
    const command = {
      kind: "settle",
      parts: settle!.parts.flatMap(read),
      id,
      mayOvertake,
    } as const;
    return { kind, ...debt, command };
  }
  if (take === undefined) return { kind, ...debt };

  const whole = take.whole && { whole: take.whole.flatMap(read) };
  return {
    kind,
    ...debt,
    take: { parts: take.parts.flatMap(read), ...whole, isOnce: take.isOnce },
  };
}

/** Returns nothing if the part's unit is gone. */
function readPart(context: CallContext, saved: SavedPart): Part[] {
  const { key, cost, used } = saved;
  const policy = findStoredPart(context, saved)?.policy;
  return policy === undefined ? [] : [{ policy, key, cost, used }];
}

function readSum(part: Part, { limits: savedLimits, spans, isRefund }: SavedSum): OwedUnits {
  const { limits } = part.policy;
  const sources =
    savedLimits === undefined
      ? limits.map((limit) => spans.findIndex(([id]) => id === limit.id))
      : keptCounts(readLimits(savedLimits), limits);
  const keptSpans = sources.map((index) => spans[index]?.[1] ?? []);
  return new OwedUnits(part, keptSpans, isRefund);
}
