// Runs a batch although another transaction holds some of its rows, so that a busy key does not hold up the others.

import type { Decision } from "../../decisions/decision.ts";
import type { Command, Outcome } from "../../ports/store.ts";
import {
  RowBatch,
  type RowCall,
  type RowChange,
  type RowResult,
  writtenBy,
} from "../rows/row-batch.ts";
import { RowCredit, type RowCreditOptions } from "./row-credit.ts";

/**
 * Like RowBatch.run(). A call that needs a skipped row gets no result, and must be tried again. The exceptions
 * are a call on credit, and a denial that writes nothing: a flood on a limited key must not queue up for a lock.
 */
export function runWithout(
  { calls }: RowBatch,
  options: RowCreditOptions,
): { results: (RowResult | undefined)[]; changes: RowChange[]; debts: Command[] } {
  const { skipped, stored, now } = options;
  const credit = new RowCredit(options);
  /** The calls on credit, by the calls that run in their place. */
  const covered = new Map<RowCall, RowCall>();
  const results = new Map<RowCall, RowResult>();
  const ready = new RowBatch();
  const checks = new RowBatch();
  for (const call of calls) {
    const isFree = !writtenBy(call).some((name) => skipped.has(name));
    const cover = isFree ? undefined : credit.cover(call);
    if (cover) covered.set(cover, call);
    if (isFree || cover) ready.add(cover ?? call);
    else if (call.kind === "decide" || call.kind === "take") checks.add(call);
    // Another node is writing, so the database works.
    else if (call.kind === "ping") results.set(call, { value: undefined });
  }
  const dryRun = checks.run(stored, now);
  const wouldChange = new Set(dryRun.changes.map(({ name }) => name));
  for (const [index, call] of checks.calls.entries()) {
    const result = dryRun.results[index]!;
    if (isDenial(result) && !writtenBy(call).some((name) => wouldChange.has(name)))
      results.set(call, result);
  }
  const done = ready.run(stored, now);
  for (const [index, call] of ready.calls.entries()) {
    const [original, result] = [covered.get(call), done.results[index]!];
    results.set(original ?? call, original ? credit.book(original, result) : result);
  }
  const changes = done.changes.filter(({ name }) => !skipped.has(name));
  return { results: calls.map((call) => results.get(call)), changes, debts: credit.debts };
}

function isDenial(result: RowResult): boolean {
  if ("error" in result) return false;
  const answer = result.value as Decision | Outcome;
  return !("decision" in answer ? answer.decision : answer).allowed;
}
