// Decides whether a denial may start a block under `blockFor`. A denial that rests on a guess must not, because the
// caller may be within its limit. There are two such guesses: the estimates that open reservations hold, and the
// oldest units of a sliding window, which may have left already.
//
// But a flood must still be blocked, and these guesses may deny all of it. So such denials are added to a tally, and
// the excess is certain once the tally alone is above the limit. Lua twin: redis/lua/certain-excess.lua.
//
// For example, a limit is 10, and one reservation holds all 10 units. The next request is denied, but starts no block:
// the reservation may be settled with 1. The eleventh such denial within HELD_RETRY_US does start one.

import { type CompiledLimit, consumed, windowStart } from "../../algorithms/dispatch.ts";
import { certainUnitsOf, unitsAfter } from "../../algorithms/sliding-window/arithmetic.ts";
import {
  HELD_RETRY_US,
  periodStartOf,
  sumHeldUnits,
  takesBack,
} from "../../algorithms/state/holds.ts";
import { mapLimits, type State } from "../../algorithms/state/state.ts";
import { countOf } from "../../algorithms/window-count.ts";
import type { Part } from "../../ports/store.ts";
import type { KeySteps } from "./key-steps.ts";

interface Denial {
  readonly part: Part;
  readonly state: State;
  /** The wait under each limit. It is 0 for a limit that had room. */
  readonly waits: readonly number[];
}

/** An addition to a tally. A tally starts anew in each window of the clock. */
interface Addition {
  /** The kind of guess and the index of the limit, such as "held0" or "sent1". Saved ledgers have these names. */
  readonly name: string;
  readonly windowUs: number;
  /** The tally is raised to this before `amount` is added. */
  readonly floor: number;
  readonly amount: number;
}

/** What one limit shows about an excess: nothing if it had room, or that its denial is certain or rests on a guess. */
type Evidence =
  | { readonly kind: "none" }
  | { readonly kind: "certain" }
  | { readonly kind: "guess"; readonly addition: Addition; readonly limit: number };

const NO_EVIDENCE: Evidence = { kind: "none" };
const CERTAIN: Evidence = { kind: "certain" };

/** Adds a denial to the tallies of its guesses. Returns whether the key has certainly exceeded one of its limits. */
export function tallyAndJudgeDenial(steps: KeySteps, denial: Denial): boolean {
  const { part, state: keyState } = denial;
  const evidenceByLimit = mapLimits(part.policy.limits, keyState, (limit, state) =>
    findEvidence(steps, denial, limit, state),
  );

  // Every tally must be updated, so do not stop at the first excess.
  let isCertain = false;
  for (const evidence of evidenceByLimit) {
    if (evidence.kind === "certain") {
      isCertain = true;
    } else if (evidence.kind === "guess") {
      const total = addToTally(steps, part, evidence.addition, keyState.now);
      isCertain ||= total > evidence.limit;
    }
  }
  return isCertain;
}

function findEvidence(
  { ledgers }: KeySteps,
  { part, waits }: Denial,
  limit: CompiledLimit,
  state: State,
): Evidence {
  const hasDenied = !limit.soft && waits[state.index] !== 0;
  if (!hasDenied) return NO_EVIDENCE;

  // A leaky bucket or a concurrency limit takes no units back at a settlement, so its count contains no estimates.
  const mayContainEstimates = takesBack(limit);
  if (!mayContainEstimates) return CERTAIN;

  const holds = ledgers.holdsOf(part, state.now);
  const heldUnits = sumHeldUnits(holds, state.now, periodStartOf(limit, state));
  const addition =
    additionIfDeniedByHolds(limit, state, part.cost, heldUnits) ??
    additionIfDeniedByEstimate(limit, state, part.cost, heldUnits);
  return addition === undefined ? CERTAIN : { kind: "guess", addition, limit: limit.limit };
}

/** For a cost that would fit without the held units. It may be an estimate too, so this tally counts requests. */
function additionIfDeniedByHolds(
  limit: CompiledLimit,
  state: State,
  cost: number,
  heldUnits: number,
): Addition | undefined {
  const fitsWithoutHeld = heldUnits > 0 && consumed(limit, state) - heldUnits + cost <= limit.limit;
  if (!fitsWithoutHeld) return undefined;
  return { name: `held${state.index}`, windowUs: HELD_RETRY_US, floor: 0, amount: 1 };
}

/** For a cost that would fit into a sliding window without its oldest span, or without its previous counter. */
function additionIfDeniedByEstimate(
  limit: CompiledLimit,
  state: State,
  cost: number,
  heldUnits: number,
): Addition | undefined {
  if (limit.algorithm !== "sliding-window") return undefined;

  const certainUnits = limit.hasCounters ? countOf(state) : certainUnitsOf(limit, state);
  if (Math.max(certainUnits - heldUnits, 0) + cost > limit.limit) return undefined;

  const start = windowStart(limit, state.now);
  const unitsInWindow = limit.hasCounters ? countOf(state) : unitsAfter(state, start - 1);

  // This tally counts the units that the caller has asked for. The spent ones are only its floor: an allowed request
  // may be the retry of a denied one, and must not count twice.
  return {
    name: `sent${state.index}`,
    windowUs: limit.windowUs,
    floor: Math.max(unitsInWindow - heldUnits, 0),
    amount: cost,
  };
}

/** Updates a tally in the key's ledger (its data besides the counts), and returns its new total. */
function addToTally(steps: KeySteps, part: Part, addition: Addition, now: number): number {
  const { name, windowUs, floor, amount } = addition;
  const at = now - (now % windowUs);
  const until = at + windowUs;

  const ledger = steps.ledgers.open(part, now);
  const earlier = ledger.tallies.find(
    (tally) => tally.name === name && tally.at === at && tally.until === until,
  );
  const total = Math.max(earlier?.total ?? 0, floor) + amount;

  const others = ledger.tallies.filter((tally) => tally.name !== name && tally.until > now);
  const tallies = [...others, { name, total, at, until }];
  steps.ledgers.keep({ ...ledger, tallies }, until - now, now);
  return total;
}
