// Decides whether a denial may start a block under `blockFor`. A denial that rests on a guess must not, because the
// caller may be within its limit. There are two such guesses: the estimates that open reservations hold, and the
// weighted count of a sliding window.
//
// But a flood must still be blocked, and these guesses may deny all of it. So such denials are added to a tally, and
// the excess is certain once the tally alone is above the limit. Lua twin: redis/lua/certain-excess.lua.
//
// For example, a limit is 10, and one reservation holds all 10 units. The next request is denied, but starts no block:
// the reservation may be settled with 1. The eleventh such denial within HELD_RETRY_US does start one.

import { type CompiledLimit, consumed } from "../../algorithms/dispatch.ts";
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
interface TallyStep {
  /** The kind of guess and the index of the limit, such as "held0". Saved ledgers contain these names. */
  readonly name: string;
  readonly windowUs: number;
  /** The tally is raised to this before `amount` is added. */
  readonly floor: number;
  readonly amount: number;
}

/** Tallies a denial if it rests on a guess. Returns whether the key has certainly exceeded one of its limits. */
export function recordDenial(steps: KeySteps, { part, state: keyState, waits }: Denial): boolean {
  const { now } = keyState;

  const isExceededByLimit = mapLimits(part.policy.limits, keyState, (limit, state) => {
    const hasDenied = !limit.soft && waits[state.index] !== 0;
    if (!hasDenied) return false;
    // The slots of a leaky bucket and the permits in use are no estimates.
    if (!takesBack(limit)) return true;

    const held = sumHeldUnits(steps.ledgers.holdsOf(part, now), now, periodStartOf(limit, state));
    const { cost } = part;
    const step =
      tallyForHolds(limit, state, cost, held) ?? tallyForWeighting(limit, state, cost, held);
    const restsOnGuess = step !== undefined;
    if (!restsOnGuess) return true;

    const total = addToTally(steps, part, step, now);
    return total > limit.limit;
  });
  return isExceededByLimit.includes(true);
}

/** Applies if the cost would fit without the held units. That cost may be an estimate too, so it counts requests. */
function tallyForHolds(
  limit: CompiledLimit,
  state: State,
  cost: number,
  held: number,
): TallyStep | undefined {
  const fitsWithoutHeld = held > 0 && consumed(limit, state) - held + cost <= limit.limit;
  if (!fitsWithoutHeld) return undefined;
  return { name: `held${state.index}`, windowUs: HELD_RETRY_US, floor: 0, amount: 1 };
}

/** Applies if the cost would fit into a sliding window without the weighted share of the previous window. */
function tallyForWeighting(
  limit: CompiledLimit,
  state: State,
  cost: number,
  held: number,
): TallyStep | undefined {
  if (limit.algorithm !== "sliding-window") return undefined;

  const spentInWindow = Math.max(countOf(state) - held, 0);
  if (spentInWindow + cost > limit.limit) return undefined;

  // This tally counts the units that the caller has asked for. The spent ones are only its floor: an allowed request
  // may be the retry of a denied one, and must not count twice.
  return {
    name: `sent${state.index}`,
    windowUs: limit.windowUs,
    floor: spentInWindow,
    amount: cost,
  };
}

/** Updates a tally in the key's ledger, and returns its new total. */
function addToTally(steps: KeySteps, part: Part, step: TallyStep, now: number): number {
  const { name, windowUs, floor, amount } = step;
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
