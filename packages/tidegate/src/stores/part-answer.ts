// The answer for one part of a command, as numbers. The Redis script replies in this form, and records keep it: a
// decision with its receipt would take five times the memory. Lua twin: append() in redis/lua/key-state.lua.
//
// Format: the flags, then the numbers of the key's state. With DETAILS, the wait of the part and the rest of its block
// follow, and for each limit its wait before the take, the units taken and their mark. Waits are in microseconds; -1
// means never. Without DETAILS nothing had a wait, each limit gave the whole cost, and the marks are in the state.
// With HAS_HOLD, one more number follows: if the cost was taken, the `at` of its hold; else the key's held units.

import { markOf } from "../algorithms/dispatch.ts";
import type { Receipt } from "../algorithms/state/key-state.ts";
import { briefState, type State, stateOfLimit } from "../algorithms/state/state.ts";
import { createHinted } from "../decisions/create-decision.ts";
import { type Source, type StoreDecision, withCrossed } from "../decisions/decision.ts";
import { findCrossings, type KeyLevels } from "../policy/crossings.ts";
import type { Policy } from "../policy/policy.ts";
import type { Outcome, Part } from "../ports/store.ts";

/** Flags: the cost was taken; details follow; the part holds a permit; a number about holds follows; `isBehind`. */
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

export interface PartAnswer {
  readonly state: State;
  /** Microseconds until the part is allowed, and the same by limit. */
  readonly wait: number;
  readonly waits: readonly number[];
  /** Microseconds until the key's block ends. */
  readonly blockedUs: number;
  /** Undefined if nothing was taken. */
  readonly receipt: Receipt | undefined;
  readonly holdsPermit: boolean;
  /** If the part has a wait: the units of its key that are held. Else 0. */
  readonly held: number;
  /** See StoreDecision. */
  readonly isBehind?: boolean;
}

export function next(reader: NumberReader): number {
  reader.position += 1;
  return reader.numbers[reader.position - 1]!;
}

/** Appends an answer to `numbers`. */
export function writePart(numbers: number[], { limits, width }: Policy, answer: PartAnswer): void {
  const { state, wait, waits, receipt } = answer;
  const isUsual = (index: number) =>
    waits[index] === 0 &&
    (receipt === undefined ||
      receipt.marks[index] === markOf(limits[index]!, stateOfLimit(limits, state, index)));
  const hasDetails = wait > 0 || !limits.every((_, index) => isUsual(index));
  const taken = receipt === undefined ? 0 : TAKEN;
  const hold = receipt?.holdAt ?? (answer.held || undefined);
  const more = (hasDetails ? DETAILS : 0) + (hold === undefined ? 0 : HAS_HOLD);
  numbers.push(
    taken + more + (answer.holdsPermit ? HAS_PERMIT : 0) + (answer.isBehind ? BEHIND : 0),
  );
  for (let index = 0; index < width; index += 1) numbers.push(state.numbers[state.at + index]!);
  if (hasDetails) numbers.push(wait, answer.blockedUs);
  for (const index of hasDetails ? limits.keys() : []) {
    numbers.push(waits[index]!, receipt?.units[index] ?? 0, receipt?.marks[index] ?? 0);
  }
  if (hold !== undefined) numbers.push(hold);
}

/** @param now the instant of the state. */
export function readPart(
  reader: NumberReader,
  { limits, width }: Policy,
  cost: number,
  now: number,
): PartAnswer {
  const flags = next(reader);
  const state = briefState(width, now);
  for (let index = 0; index < width; index += 1) state.numbers[state.at + index] = next(reader);
  const hasDetails = (flags & DETAILS) !== 0;
  const wait = hasDetails ? nextWait(reader) : 0;
  const blockedUs = hasDetails ? next(reader) : 0;
  const waits = new Array<number>(limits.length);
  const units = new Array<number>(limits.length);
  const marks = new Array<number>(limits.length);
  for (let index = 0; index < limits.length; index += 1) {
    waits[index] = hasDetails ? nextWait(reader) : 0;
    units[index] = hasDetails ? next(reader) : cost;
    marks[index] = hasDetails
      ? next(reader)
      : markOf(limits[index]!, stateOfLimit(limits, state, index));
  }
  const holdAt = flags & HAS_HOLD ? next(reader) : undefined;
  const taken = holdAt === undefined ? { cost, units, marks } : { cost, units, marks, holdAt };
  const receipt = flags & TAKEN ? taken : undefined;
  const held = receipt === undefined ? (holdAt ?? 0) : 0;
  const [holdsPermit, isBehind] = [(flags & HAS_PERMIT) !== 0, (flags & BEHIND) !== 0];
  return { state, wait, waits, blockedUs, receipt, held, holdsPermit, isBehind };
}

function nextWait(reader: NumberReader): number {
  const wait = next(reader);
  return wait < 0 ? Number.POSITIVE_INFINITY : wait;
}

/** Returns the outcome of a command from the answers for its parts. */
export function buildOutcome(
  parts: readonly Part[],
  answers: readonly PartAnswer[],
  at: number,
  source: Source,
): Outcome {
  const decisions = new Array<StoreDecision>(parts.length);
  const receipts = new Array<Receipt | undefined>(parts.length);
  let bound = 0;
  let longest = 0;
  for (let index = 0; index < parts.length; index += 1) {
    const { policy, key, cost } = parts[index]!;
    const { state, wait, waits, blockedUs, receipt, held, isBehind } = answers[index]!;
    const taken = receipt !== undefined;
    const verdict = { cost, wait, taken, waits, blockedUs, source };
    const decision = createHinted(policy, key, state, verdict, held);
    decisions[index] = decision;
    if (policy.blockUs > 0 && blockedUs === 0 && wait > 0 && Number.isFinite(wait))
      decisions[index] = { ...decision, mayStartBlock: true };
    if (isBehind) decisions[index] = { ...decisions[index]!, isBehind };
    receipts[index] = receipt;
    const partWait = decision.retryAfterMs ?? wait;
    if (partWait > longest) {
      bound = index;
      longest = partWait;
    }
  }
  return {
    decision: decisions[bound]!,
    decisions,
    done: !receipts.includes(undefined),
    receipts,
    at,
  };
}

/** Adds the crossings of its parts to an outcome, from their levels before and after the command. */
export function withCrossings(
  outcome: Outcome,
  parts: readonly Part[],
  [before, levels]: readonly [before: KeyLevels[], after: KeyLevels[]],
  stateOf: (index: number) => State,
): Outcome {
  const decisions = parts.map((part, at) => {
    const crossed = findCrossings(part, before[at]!, levels[at]!, () => stateOf(at));
    return withCrossed(outcome.decisions[at]!, crossed);
  });
  const decision = decisions[outcome.decisions.indexOf(outcome.decision)] ?? outcome.decision;
  return { ...outcome, decision, decisions, levels };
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
