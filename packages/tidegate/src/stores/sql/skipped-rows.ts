// Runs a batch of calls although another transaction has locked some of its rows, so that a busy key does not hold up
// the others.

import type { Decision } from "../../decisions/decision.ts";
import type { Outcome } from "../../ports/store.ts";
import { RowBatch, type RowChange, type StoredRows } from "../rows/row-batch.ts";
import { type RowCall, type RowResult, rowsToLock } from "../rows/row-calls.ts";

/** The result of each call of a batch; undefined if the call needs a skipped row, and must be tried again. */
export type BatchResults = readonly (RowResult | undefined)[];

/** Like RowBatch.run(), but changes none of the skipped rows. */
export function runWithout(
  skipped: ReadonlySet<string>,
  { calls }: RowBatch,
  stored: StoredRows,
  now: number,
): { results: BatchResults; changes: RowChange[] } {
  const results = new Map<RowCall, RowResult>();
  const unhindered = new RowBatch();
  const blockedChecks = new RowBatch();

  for (const call of calls) {
    const isBlocked = rowsToLock(call).some((name) => skipped.has(name));
    if (!isBlocked) {
      unhindered.add(call);
    } else if (call.kind === "decide" || call.kind === "take") {
      blockedChecks.add(call);
    } else if (call.kind === "ping") {
      // Another node is writing the row of pings, which shows that the database works.
      results.set(call, { value: undefined });
    }
    // Any other blocked call gets no result, and is tried again.
  }

  // A denial that writes nothing needs no lock, so a flood on a limited key does not have to queue for one. A dry run
  // on the last committed rows finds these denials.
  const dryRun = blockedChecks.run(stored, now);
  const wouldChange = new Set(dryRun.changes.map(({ name }) => name));
  for (const [index, call] of blockedChecks.calls.entries()) {
    const result = dryRun.results[index]!;
    if (isDenial(result) && !rowsToLock(call).some((name) => wouldChange.has(name))) {
      results.set(call, result);
    }
  }

  const run = unhindered.run(stored, now);
  for (const [index, call] of unhindered.calls.entries()) {
    results.set(call, run.results[index]!);
  }
  return { results: calls.map((call) => results.get(call)), changes: run.changes };
}

function isDenial(result: RowResult): boolean {
  if ("error" in result) return false;

  const answer = result.value as Decision | Outcome;
  const decision = "decision" in answer ? answer.decision : answer;
  return !decision.allowed;
}
