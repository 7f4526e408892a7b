// Turns a store's answers into the decisions that callers get. A command has parts, each a cost for one key of one
// policy, and the store answers each part. The outcome has a decision for each part, and a main one for the command.

import type { Receipt } from "../algorithms/state/receipts.ts";
import type { State } from "../algorithms/state/state.ts";
import { type Source, type StoreDecision, withCrossed } from "../decisions/decision.ts";
import { createHinted } from "../decisions/hinted-decision.ts";
import { findCrossings, type KeyLevels } from "../policy/crossings.ts";
import type { Outcome, Part } from "../ports/store.ts";
import type { PartAnswer } from "./part-answer.ts";

/**
 * Returns the outcome of a command. Its main decision is that of the part with the longest wait.
 * @param at when the store answered, in microseconds.
 */
export function buildOutcome(
  parts: readonly Part[],
  answers: readonly PartAnswer[],
  at: number,
  source: Source,
): Outcome {
  const decisions = new Array<StoreDecision>(parts.length);
  const receipts = new Array<Receipt | undefined>(parts.length);
  let mainIndex = 0;
  let longestWait = 0;

  for (let index = 0; index < parts.length; index += 1) {
    const answer = answers[index]!;
    const decision = buildDecision(parts[index]!, answer, source);
    decisions[index] = decision;
    receipts[index] = answer.receipt;

    // If no retry can succeed, retryAfterMs is null, and the answer's wait is infinite.
    const wait = decision.retryAfterMs ?? answer.wait;
    if (wait > longestWait) {
      mainIndex = index;
      longestWait = wait;
    }
  }

  const tookAllParts = !receipts.includes(undefined);
  return { decision: decisions[mainIndex]!, decisions, done: tookAllParts, receipts, at };
}

/** Like buildOutcome(), for a command that took nothing. */
export function buildUntakenOutcome(
  parts: readonly Part[],
  answers: readonly PartAnswer[],
  { done, at, source }: { readonly done: boolean; readonly at: number; readonly source: Source },
): Outcome {
  const { decision, decisions } = buildOutcome(parts, answers, at, source);
  return { decision, decisions, done, receipts: [], at };
}

function buildDecision(part: Part, answer: PartAnswer, source: Source): StoreDecision {
  const { policy, key, cost } = part;
  const { state, wait, waits, blockedUs, receipt, held, isBehind } = answer;
  const verdict = {
    cost,
    waitUs: wait,
    taken: receipt !== undefined,
    limitWaitsUs: waits,
    blockedUs,
    source,
  };
  let decision: StoreDecision = createHinted(policy, key, state, verdict, held);

  // This denial has started no block, but the next one may. So it must not be answered from a cache.
  const mayStartBlock = policy.blockUs > 0 && blockedUs === 0 && wait > 0 && Number.isFinite(wait);
  if (mayStartBlock) decision = { ...decision, mayStartBlock };
  if (isBehind) decision = { ...decision, isBehind };
  return decision;
}

/** Adds to each decision the thresholds that its key has crossed, from its usage before and after the command. */
export function withCrossings(
  outcome: Outcome,
  parts: readonly Part[],
  [before, after]: readonly [before: KeyLevels[], after: KeyLevels[]],
  stateOf: (index: number) => State,
): Outcome {
  const decisions = parts.map((part, index) => {
    const crossed = findCrossings(part, before[index]!, after[index]!, () => stateOf(index));
    return withCrossed(outcome.decisions[index]!, crossed);
  });

  const mainIndex = outcome.decisions.indexOf(outcome.decision);
  const decision = decisions[mainIndex] ?? outcome.decision;
  return { ...outcome, decision, decisions, levels: after };
}
