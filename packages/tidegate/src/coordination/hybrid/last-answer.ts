// The store's last answer about a key, and the decisions that a node derives from it until the next answer.

import { longestReset } from "../../algorithms/decide.ts";
import { nextUnitAfterUs, waitFor } from "../../algorithms/dispatch.ts";
import { createState, mapLimits, type State, stateOfLimit } from "../../algorithms/state.ts";
import { createHinted, type Decision, withNextUnit } from "../../decisions/decision.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Outcome } from "../../ports/store.ts";
import { type KeyOutlook, maxPauseUs, shortestWindowUs } from "./lease-pace.ts";

/** Cap on the wait that sets a backoff, since another node may return units earlier. */
const BACKOFF_US_MAX = 900_000;

/** Denials from memory outlast the backoff by up to this long, so that the next answer can arrive meanwhile. */
const LEAD_US_MAX = 50_000;

/** The key's state for one cost, if `missing` of its units are not held. */
interface CostState {
  readonly cost: number;
  readonly missing: number;
  readonly returned: number;
  /** Microseconds until the limits have regained the missing units. Infinity: never. */
  readonly waitUs: number;
  readonly decision: Decision;
}

/** How far a grant fell short. */
interface Shortfall {
  /** Factor on the backoff time; 0 if the store granted everything. */
  readonly backoff: number;
  /** The request's `smallest`, if the store granted nothing for lack of that many units. Else 0. */
  readonly denied: number;
  /** The share of the key's requests that exceed its limit. */
  readonly excess: number;
}

export class LastAnswer {
  /** When the answer arrived, on this node's clock. */
  readonly receivedAt: number;
  /** Microseconds until all limits are as if never used. */
  readonly resetUs: number;
  /** Microseconds until the key's block ends. */
  readonly #blockedUs: number;
  readonly #windowLeftUs: number;
  readonly #heldByOthers: number;
  readonly #denied: number;
  readonly #policy: Policy;
  /** Kept only for the denials of a backoff. */
  #state: State | undefined;
  /** The key's numbers after the grant. */
  readonly #decision: Decision;
  readonly #nearRemaining: number;
  readonly #nextUnitUs: number = 0;
  /** Length of the backoff, in which the store is not asked and costs beyond the held units are denied. */
  #backoffUs = 0;
  /** The time by which denials outlast the backoff. */
  readonly #leadUs: number = 0;
  /** Cached for the last cost. Undefined until needed, since most answers never need it. */
  #costState: CostState | undefined;

  constructor(
    policy: Policy,
    { decision, lease, at }: Outcome,
    { backoff, denied, excess }: Shortfall,
    now: number,
  ) {
    this.#denied = denied;
    this.#policy = policy;
    this.#decision = decision;
    this.receivedAt = now;
    this.#blockedUs = lease!.blockedUs;
    this.#windowLeftUs = lease!.windowLeftUs;
    this.#heldByOthers = lease!.heldByOthers;
    const state = createState(lease!.numbers, at);
    const bound = policy.limitNames.indexOf(decision.limitName);
    this.#nearRemaining = policy.nearRemaining[bound] ?? 0;
    if (bound >= 0 && decision.remaining === 0)
      this.#nextUnitUs = nextUnitAfterUs(
        policy.limits[bound]!,
        stateOfLimit(policy.limits, state, bound),
      );
    this.resetUs = longestReset(policy.limits, state);
    if (backoff === 0) return;
    this.#state = state;
    const syncUs = policy.syncIntervalMs * 1_000;
    const next = this.#costStateFor(denied || 1, denied || 1, 0);
    const emptyUs = Math.min(next.waitUs, BACKOFF_US_MAX);
    const maxUs = next.decision.onlyHeld ? syncUs : maxPauseUs(this.outlook(excess, now));
    const pauseUs = backoff * Math.min(Math.max(syncUs, emptyUs), maxUs);
    this.#backoffUs = Math.max(emptyUs, pauseUs);
    // A caller that waits for the end of a block must not find a backoff then.
    if (this.#blockedUs > 0) this.#backoffUs = Math.min(this.#backoffUs, this.#blockedUs);
    // Nor must a caller that waits for the next window.
    else if (this.#backoffUs < this.#windowLeftUs)
      this.#leadUs = Math.min(pauseUs / 2, syncUs / 2, LEAD_US_MAX);
  }

  outlook(excess: number, now: number): KeyOutlook {
    const policy = this.#policy;
    const leftUs = this.#windowLeftUs - (now - this.receivedAt);
    const windowLeftUs = leftUs > 0 ? leftUs : shortestWindowUs(policy);
    return { policy, remaining: this.#decision.remaining, windowLeftUs, excess };
  }

  /** Whether the backoff is still running. */
  isBackingOff(now: number): boolean {
    const age = now - this.receivedAt;
    return age >= 0 && age < this.#backoffUs;
  }

  /** Ends the backoff, because units may have come back early. */
  endBackoff(): void {
    this.#backoffUs = 0;
    this.#state = undefined;
  }

  /** Creates the decision for an allowed cost, with `held` units left on this node. */
  allow(held: number, now: number): Decision {
    const { policy, key, limitName, limit, resetAfterMs } = this.#decision;
    const remaining = Math.min(limit, this.#decision.remaining + held);
    const decision: Decision = {
      allowed: true,
      policy,
      key,
      limitName,
      limit,
      remaining,
      retryAfterMs: 0,
      resetAfterMs: this.#leftOf(resetAfterMs, now),
      delayMs: 0,
      soft: false,
      nearLimit: remaining <= this.#nearRemaining,
      shadow: false,
      source: "lease",
    };
    if (remaining > 0 || this.#nextUnitUs === 0) return decision;
    return withNextUnit(decision, Math.max(this.#nextUnitUs - (now - this.receivedAt), 1));
  }

  /**
   * Creates the denial of a cost, with `held` units left on this node. Undefined if the store must be asked.
   * @param returned units of this node that have expired since the answer, and go back to the store.
   */
  denial(cost: number, held: number, returned: number, now: number): Decision | undefined {
    if (this.#state === undefined) return undefined;
    const age = now - this.receivedAt;
    const missing = cost - held;
    const { waitUs, decision } = this.#costStateFor(cost, missing, returned);
    // The store was not asked for fewer units, so the backoff does not apply to them.
    const leftUs =
      Math.max(missing < this.#denied ? 0 : this.#backoffUs + this.#leadUs, waitUs) - age;
    if (age < 0 || leftUs <= 0) return undefined;
    const { shadow } = this.#policy;
    const leftInStore = this.#denied > 0 ? decision.remaining : 0;
    const denial: Decision = {
      allowed: shadow,
      policy: decision.policy,
      key: decision.key,
      limitName: decision.limitName,
      limit: decision.limit,
      remaining: Math.min(held + leftInStore, decision.limit),
      retryAfterMs: shadow ? 0 : Math.ceil(leftUs / 1_000),
      resetAfterMs: this.#leftOf(decision.resetAfterMs, now),
      delayMs: 0,
      soft: false,
      nearLimit: true,
      shadow,
      source: "lease",
    };
    return decision.onlyHeld ? { ...denial, onlyHeld: true } : denial;
  }

  /** Returns the rest of a duration that came with the answer, in milliseconds. */
  #leftOf(givenMs: number, now: number): number {
    const age = now - this.receivedAt;
    return age > 0 ? Math.max(givenMs - Math.floor(age / 1_000), 0) : givenMs;
  }

  #costStateFor(cost: number, missing: number, returned: number): CostState {
    const known = this.#costState;
    if (known?.cost === cost && known.missing === missing && known.returned === returned)
      return known;
    const { limits } = this.#policy;
    const waits = mapLimits(limits, this.#state!, (limit, state) => {
      const waitUs = waitFor(limit, state, missing);
      if (waitUs === 0 || limit.algorithm !== "sliding-window") return waitUs;
      // The held units may be returned by then. In the previous window they weigh less, so they free less room.
      return waitFor(limit, state, cost);
    });
    const blockedUs = this.#blockedUs;
    const wait = Math.max(...waits, blockedUs);
    const verdict = { cost: missing, wait, waits, blockedUs, source: "lease" } as const;
    const held = this.#heldByOthers + returned;
    const decision = createHinted(this.#policy, this.#decision.key, this.#state!, verdict, held);
    // Held units may come back at any time, so only the backoff delays the next request to the store.
    const waitUs = decision.onlyHeld ? 0 : Math.min(wait, 1_000 * (decision.retryAfterMs || wait));
    this.#costState = { cost, missing, returned, waitUs, decision };
    return this.#costState;
  }
}
