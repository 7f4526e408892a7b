// A store's answer for one part of a command, which is a cost for one key of one policy, and its packed form as a list
// of numbers. The Redis script replies with these numbers, and the records of request ids keep them, because a decision
// with its receipt would take five times the memory. Lua twin: redis/lua/part-answer.lua.
//
//   always                     the flags, and the numbers of the key's state
//   with DETAILS               wait, blockedUs, and for each limit: its wait, the units taken, and their mark
//   with HAS_HOLD and TAKEN    the receipt's holdAt: the instant under which this reservation's hold is filed
//   with HAS_HOLD, not TAKEN   the units of the key that other reservations hold
//
// A hold is the estimate that a reservation has taken and not yet settled. HAS_PERMIT and BEHIND add no numbers.
//
// Most answers need no DETAILS: nothing had to wait, each limit gave the whole cost, and the marks follow from the
// state. A mark tells a limit which units a receipt stands for. So an allowed request under a token bucket, whose state
// is one number, is packed as [TAKEN, state].

import { type CompiledLimit, markOf } from "../algorithms/dispatch.ts";
import type { Receipt } from "../algorithms/state/receipts.ts";
import { briefState, type State, stateOfLimit } from "../algorithms/state/state.ts";
import type { Policy } from "../policy/policy.ts";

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

// The bits of the flags
const TAKEN = 1; // The answer has a receipt.
const DETAILS = 2;
const HAS_PERMIT = 4; // The answer's holdsPermit.
const HAS_HOLD = 8;
const BEHIND = 16; // The answer's isBehind.

/** A list of numbers, and the position of the next one. */
export interface NumberReader {
  readonly numbers: readonly number[];
  position: number;
}

/** Appends an answer to `numbers`. */
export function writePart(numbers: number[], { limits, width }: Policy, answer: PartAnswer): void {
  const { state, waits, receipt } = answer;
  const hasDetails = needsDetails(limits, answer);
  const holdAt = receipt?.holdAt;
  const hasHold = holdAt !== undefined || answer.held !== 0;

  let flags = 0;
  if (receipt !== undefined) flags |= TAKEN;
  if (hasDetails) flags |= DETAILS;
  if (answer.holdsPermit) flags |= HAS_PERMIT;
  if (hasHold) flags |= HAS_HOLD;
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
  if (hasHold) numbers.push(holdAt ?? answer.held);
}

function needsDetails(limits: readonly CompiledLimit[], answer: PartAnswer): boolean {
  const { state, wait, waits, receipt } = answer;
  if (wait > 0) return true;

  return limits.some((_, index) => {
    if (waits[index] !== 0) return true;
    if (receipt === undefined) return false;

    const gaveWholeCost = receipt.units[index] === receipt.cost;
    return !gaveWholeCost || receipt.marks[index] !== impliedMark(limits, state, index);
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
  const state = readState(reader, width, now);

  let wait = 0;
  let blockedUs = 0;
  const waits = new Array<number>(limits.length);
  const units = new Array<number>(limits.length);
  const marks = new Array<number>(limits.length);
  if (flags & DETAILS) {
    wait = nextWait(reader);
    blockedUs = next(reader);
    for (let index = 0; index < limits.length; index += 1) {
      waits[index] = nextWait(reader);
      units[index] = next(reader);
      marks[index] = next(reader);
    }
  } else {
    for (let index = 0; index < limits.length; index += 1) {
      waits[index] = 0;
      units[index] = cost;
      marks[index] = impliedMark(limits, state, index);
    }
  }

  // The last number has two meanings: the part's own hold if it was taken, and otherwise the holds of others.
  const hasHold = (flags & HAS_HOLD) !== 0;
  let receipt: Receipt | undefined;
  let held = 0;
  if (flags & TAKEN) {
    receipt = hasHold ? { cost, units, marks, holdAt: next(reader) } : { cost, units, marks };
  } else if (hasHold) {
    held = next(reader);
  }

  const holdsPermit = (flags & HAS_PERMIT) !== 0;
  const isBehind = (flags & BEHIND) !== 0;
  return { state, wait, waits, blockedUs, receipt, held, holdsPermit, isBehind };
}

function readState(reader: NumberReader, width: number, now: number): State {
  const state = briefState(width, now);
  for (let index = 0; index < width; index += 1) {
    state.numbers[state.at + index] = next(reader);
  }
  return state;
}

/** Returns the mark that a take gets if it leaves the key in this state. */
function impliedMark(limits: readonly CompiledLimit[], keyState: State, index: number): number {
  return markOf(limits[index]!, stateOfLimit(limits, keyState, index));
}

export function next(reader: NumberReader): number {
  const number = reader.numbers[reader.position]!;
  reader.position += 1;
  return number;
}

/** Redis writes an infinite wait as -1. */
export function nextWait(reader: NumberReader): number {
  const wait = next(reader);
  return wait < 0 ? Number.POSITIVE_INFINITY : wait;
}
