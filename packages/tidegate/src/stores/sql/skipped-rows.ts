// Runs a batch of calls although some of its rows were *skipped*: another transaction has locked them, so we can read
// their last commit but not write them. A busy key then does not hold up the others.

import type { Decision } from "../../decisions/decision.ts";
import type { Outcome } from "../../ports/store.ts";
import { RowBatch } from "../rows/row-batch.ts";
import {
  type RowCall,
  type RowChange,
  type RowResult,
  rowsToLock,
  type StoredRows,
} from "../rows/row-calls.ts";

/** The result of each call of a batch; undefined if the call needs a skipped row, and must be tried again. */
export type BatchResults = readonly (RowResult | undefined)[];

type ResultByCall = Map<RowCall, RowResult>;

/** Like RowBatch.run(), but changes none of the skipped rows. */
export function runWithout(
  skipped: ReadonlySet<string>,
  { calls }: RowBatch,
  stored: StoredRows,
  now: number,
): { results: BatchResults; changes: RowChange[] } {
  const needsSkippedRow = (call: RowCall) => rowsToLock(call).some((name) => skipped.has(name));
  const lockFreeResults = answerWithoutLocks(calls.filter(needsSkippedRow), stored, now);

  const otherCalls = calls.filter((call) => !needsSkippedRow(call));
  const { resultByCall, changes } = runCalls(otherCalls, stored, now);
  return {
    results: calls.map((call) => resultByCall.get(call) ?? lockFreeResults.get(call)),
    changes,
  };
}

/** Answers those calls that can do without a write to their rows. The others get no result. */
function answerWithoutLocks(
  calls: readonly RowCall[],
  stored: StoredRows,
  now: number,
): ResultByCall {
  const results: ResultByCall = new Map();

  // Another node is writing the row of pings, which shows that the database works.
  for (const call of calls) {
    if (call.kind === "ping") results.set(call, { value: undefined });
  }

  // A denial that writes nothing needs no lock, so a flood on a limited key does not have to queue for one. A dry run
  // finds these denials.
  const checks = calls.filter(({ kind }) => kind === "decide" || kind === "take");
  const dryRun = runCalls(checks, stored, now);
  const changedRows = new Set(dryRun.changes.map(({ name }) => name));
  for (const [call, result] of dryRun.resultByCall) {
    const isFinal =
      isDenial(call, result) && !rowsToLock(call).some((name) => changedRows.has(name));
    if (isFinal) results.set(call, result);
  }
  return results;
}

function runCalls(calls: readonly RowCall[], stored: StoredRows, now: number) {
  const batch = new RowBatch();
  for (const call of calls) {
    batch.add(call);
  }

  const { results, changes } = batch.run(stored, now);
  const resultByCall: ResultByCall = new Map(calls.map((call, index) => [call, results[index]!]));
  return { resultByCall, changes };
}

/** The value of a check is a Decision, and that of a take is an Outcome. */
function isDenial({ kind }: RowCall, result: RowResult): boolean {
  if ("error" in result) return false;

  const decision =
    kind === "take" ? (result.value as Outcome).decision : (result.value as Decision);
  return !decision.allowed;
}
