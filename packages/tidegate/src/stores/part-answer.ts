// A store's answer for one part of a command, which is a cost for one key of one policy. This file turns such answers
// into decisions, and packs them as numbers. The Redis script replies with these numbers, and the records of request
// ids keep them, because a decision with its receipt would take five times the memory. Lua twin:
// redis/lua/part-answer.lua.
//
//   always          the flags, and the numbers of the key's state
//   with DETAILS    wait, blockedUs, and for each limit: its wait before the take, the units taken, and their mark
//   with HAS_HOLD   the receipt's holdAt if the cost was taken, and else the key's held units
//
// Most answers need no DETAILS: nothing had to wait, each limit gave the whole cost, and the marks follow from the
// state. A mark tells a limit which units a receipt stands for. Redis writes an infinite wait as -1.

import { type CompiledLimit, markOf } from "../algorithms/dispatch.ts";
import type { Receipt } from "../algorithms/state/receipts.ts";
import { briefState, type State, stateOfLimit } from "../algorithms/state/state.ts";
import { createHinted } from "../decisions/create-decision.ts";
import { type Source, type StoreDecision, withCrossed } from "../decisions/decision.ts";
import { findCrossings, type KeyLevels } from "../policy/crossings.ts";
import type { Policy } from "../policy/policy.ts";
import type { Outcome, Part } from "../ports/store.ts";

export interface PartAnswer {
  readonly state: State;
  /** Microseconds until the part is allowed. */
  readonly wait: number;
  /** The same for each limit. */
  readonly waits: readonly number[];
  /** Microseconds until the key's block ends. */
  readonly blockedUs: number;
  /** Describes the units taken, so that they can be given back. Undefined if nothing was taken. */
  readonly receipt: Receipt | undefined;
  /** Whether the part got a permit of a concurrency limit. */
  readonly holdsPermit: boolean;
  /** If the part has to wait: the units of its key that open reservations hold. Else 0. */
  readonly held: number;
  /** In the denial of a waiter: whether another limiter has an older one for this key. */
  readonly isBehind?: boolean;
}

// From answers to decisions

/** Returns the outcome of a command. Its main decision is that of the part with the longest wait. */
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

  const done = !receipts.includes(undefined);
  return { decision: decisions[mainIndex]!, decisions, done, receipts, at };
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
  const verdict = { cost, wait, taken: receipt !== undefined, waits, blockedUs, source };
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

// Answers as numbers

const TAKEN = 1;
const DETAILS = 2;
const HAS_PERMIT = 4;
const HAS_HOLD = 8;
const BEHIND = 16;

/** A list of numbers, and the position of the next one. */
export interface NumberReader {
  readonly numbers: readonly number[];
  position: number;
}

/** Appends an answer to `numbers`. */
export function writePart(numbers: number[], { limits, width }: Policy, answer: PartAnswer): void {
  const { state, waits, receipt } = answer;
  const hasDetails = needsDetails(limits, answer);
  const hold = receipt?.holdAt ?? (answer.held || undefined);

  let flags = 0;
  if (receipt !== undefined) flags |= TAKEN;
  if (hasDetails) flags |= DETAILS;
  if (answer.holdsPermit) flags |= HAS_PERMIT;
  if (hold !== undefined) flags |= HAS_HOLD;
  if (answer.isBehind) flags |= BEHIND;
  numbers.push(flags);

  for (let index = 0; index < width; index += 1) {
    numbers.push(state.numbers[state.at + index]!);
  }

  if (hasDetails) {
    numbers.push(answer.wait, answer.blockedUs);
    for (const index of limits.keys()) {
      numbers.push(waits[index]!, receipt?.units[index] ?? 0, receipt?.marks[index] ?? 0);
    }
  }
  if (hold !== undefined) numbers.push(hold);
}

function needsDetails(limits: readonly CompiledLimit[], answer: PartAnswer): boolean {
  const { state, wait, waits, receipt } = answer;
  if (wait > 0) return true;

  return limits.some((_, index) => {
    if (waits[index] !== 0) return true;
    return receipt !== undefined && receipt.marks[index] !== impliedMark(limits, state, index);
  });
}

/**
 * Reads the next answer.
 * @param now the instant of its state.
 */
export function readPart(
  reader: NumberReader,
  { limits, width }: Policy,
  cost: number,
  now: number,
): PartAnswer {
  const flags = next(reader);
  const state = briefState(width, now);
  for (let index = 0; index < width; index += 1) {
    state.numbers[state.at + index] = next(reader);
  }

  const hasDetails = (flags & DETAILS) !== 0;
  const wait = hasDetails ? nextWait(reader) : 0;
  const blockedUs = hasDetails ? next(reader) : 0;
  const waits = new Array<number>(limits.length);
  const units = new Array<number>(limits.length);
  const marks = new Array<number>(limits.length);
  for (let index = 0; index < limits.length; index += 1) {
    waits[index] = hasDetails ? nextWait(reader) : 0;
    units[index] = hasDetails ? next(reader) : cost;
    marks[index] = hasDetails ? next(reader) : impliedMark(limits, state, index);
  }

  const hold = flags & HAS_HOLD ? next(reader) : undefined;
  let receipt: Receipt | undefined;
  let held = 0;
  if (flags & TAKEN) {
    receipt = hold === undefined ? { cost, units, marks } : { cost, units, marks, holdAt: hold };
  } else {
    held = hold ?? 0;
  }

  const holdsPermit = (flags & HAS_PERMIT) !== 0;
  const isBehind = (flags & BEHIND) !== 0;
  return { state, wait, waits, blockedUs, receipt, held, holdsPermit, isBehind };
}

function impliedMark(limits: readonly CompiledLimit[], keyState: State, index: number): number {
  return markOf(limits[index]!, stateOfLimit(limits, keyState, index));
}

export function next(reader: NumberReader): number {
  const number = reader.numbers[reader.position]!;
  reader.position += 1;
  return number;
}

function nextWait(reader: NumberReader): number {
  const wait = next(reader);
  return wait < 0 ? Number.POSITIVE_INFINITY : wait;
}
