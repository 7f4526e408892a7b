// A reservation takes an estimated cost, and *holds* those units until it is settled with the true cost. So they may
// come back at any moment. If a denied request would fit then, its exact wait would mislead, and it gets a short one.
//
// For example, a daily limit is 100. 30 units are spent and 70 are held, so a cost of 10 is denied. The exact wait is
// until midnight, but the decision says HELD_RETRY_US and `onlyHeld`. A cost of 80 would get the exact wait.

import { consumed, waitFor } from "../algorithms/dispatch.ts";
import { HELD_RETRY_US, takesBack } from "../algorithms/state/holds.ts";
import { mapLimits, type State } from "../algorithms/state/state.ts";
import type { Policy } from "../policy/policy.ts";
import { createDecision, type Verdict } from "./create-decision.ts";
import type { Decision } from "./decision.ts";

/** Like createDecision(), for a key with `held` units in open reservations. */
export function createHinted(
  policy: Policy,
  key: string,
  state: State,
  verdict: Verdict,
  held: number,
): Decision {
  if (held === 0 || verdict.waitUs <= HELD_RETRY_US) {
    return createDecision(policy, key, state, verdict);
  }

  const hinted = shortenWaits(policy, state, verdict, held);
  const decision = createDecision(policy, key, state, hinted);
  const lacksOnlyHeld = hinted.waitUs <= HELD_RETRY_US && !decision.allowed;
  return lacksOnlyHeld ? { ...decision, onlyHeld: true } : decision;
}

/** Gives the short wait HELD_RETRY_US to each hard limit that would have room once the held units are back. */
function shortenWaits(policy: Policy, state: State, verdict: Verdict, held: number): Verdict {
  const { cost, blockedUs = 0 } = verdict;
  let longestUs = Math.max(HELD_RETRY_US, blockedUs);
  let isShortened = false;

  const limitWaitsUs = mapLimits(policy.limits, state, (limit, limitState) => {
    const exactUs = verdict.limitWaitsUs?.[limitState.index] ?? waitFor(limit, limitState, cost);
    if (limit.soft || exactUs <= HELD_RETRY_US) return exactUs;

    const spent = Math.max(consumed(limit, limitState) - held, 0);
    const wouldFit = takesBack(limit) && Number.isFinite(exactUs) && spent + cost <= limit.limit;
    if (wouldFit) {
      isShortened = true;
      return HELD_RETRY_US;
    }
    longestUs = Math.max(longestUs, exactUs);
    return exactUs;
  });
  return isShortened ? { ...verdict, waitUs: longestUs, limitWaitsUs } : verdict;
}
