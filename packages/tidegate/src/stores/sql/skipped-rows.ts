// Runs a batch although another transaction holds some of its rows, so that a busy key does not hold up the others.

import type { Decision } from "../../decisions/decision.ts";
import type { Outcome } from "../../ports/store.ts";
import {
  RowBatch,
  type RowCall,
  type RowChange,
  type RowResult,
  writtenBy,
} from "../rows/row-batch.ts";

/**
 * Like RowBatch.run(). A call that needs a skipped row gets no result, and must be tried again. The exception is a
 * denial that writes nothing: it needs no lock, so a flood on a limited key does not queue up for one.
 */
export function runWithout(
  skipped: ReadonlySet<string>,
  { calls }: RowBatch,
  stored: ReadonlyMap<string, string>,
  now: number,
): { results: (RowResult | undefined)[]; changes: RowChange[] } {
  const results = new Map<RowCall, RowResult>();
  const ready = new RowBatch();
  const checks = new RowBatch();
  for (const call of calls) {
    if (!writtenBy(call).some((name) => skipped.has(name))) ready.add(call);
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
  for (const [index, call] of ready.calls.entries()) results.set(call, done.results[index]!);
  return { results: calls.map((call) => results.get(call)), changes: done.changes };
}

function isDenial(result: RowResult): boolean {
  if ("error" in result) return false;
  const answer = result.value as Decision | Outcome;
  return !("decision" in answer ? answer.decision : answer).allowed;
}
