// The latest denial of each key. During an outage, it holds until its time to retry, so that a blocked or exhausted key
// does not start again with a whole limit. clients/README.md has the rules, which all clients follow.

import type { CheckRequest, Clock, Decision, LimitDescription } from "tidegate";
import { BLOCKED, costOf, isBlocked } from "tidegate/internal";
import { setNewest } from "tidegate/internal/platform";
import { nameOfChoice, nameOfKey } from "./request-names.ts";
import { failClosed } from "./uncounted.ts";

const MAX_DENIALS = 20_000;

interface KnownDenial {
  decision: Decision;
  readonly cost: Cost;
  /** The unit of the limit that has denied, as far as the catalog shows it. */
  readonly unit: string | undefined;
  readonly choice: string;
  /** The decision's times count from this instant, in microseconds. */
  readonly askedAt: number;
}

type Cost = NonNullable<CheckRequest["cost"]>;

export class KnownDenials {
  readonly #byKey = new Map<string, KnownDenial>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the denial that still holds for a request, with its times reduced by its age. */
  find(request: CheckRequest): Decision | undefined {
    const denial = this.#byKey.get(nameOfKey(request));
    if (denial === undefined || !covers(denial, request)) return undefined;

    const { retryAfterMs, resetAfterMs } = denial.decision;
    const ageMs = Math.max(Math.floor((this.#clock.now() - denial.askedAt) / 1_000), 0);
    if (retryAfterMs !== null && ageMs >= retryAfterMs) return undefined;

    return {
      ...denial.decision,
      retryAfterMs: retryAfterMs === null ? null : retryAfterMs - ageMs,
      resetAfterMs: Math.max(resetAfterMs - ageMs, 0),
      source: "cache",
    };
  }

  /**
   * Receives a counted decision of the service for a request, which was sent at `askedAt`.
   * @param common the limits of the request's policy or plan.
   */
  observe(
    request: CheckRequest,
    decision: Decision,
    askedAt: number,
    common: readonly LimitDescription[],
  ): void {
    if (decision.allowed) {
      this.#dropIfRefuted(request, decision);
    } else if (isLasting(decision)) {
      const unit = common.find(({ name }) => name === decision.limitName)?.unit;
      this.#add(request, decision, askedAt, unit);
    }
  }

  /** Remembers a block that this client has made, unless a longer one is known. */
  block(request: CheckRequest, ms: number): void {
    const known = this.find(request);
    const knownMs = known && isBlocked(known) ? (known.retryAfterMs ?? ms) : 0;
    if (ms <= knownMs) return;

    const numbers = { limitName: BLOCKED, limit: 0, retryAfterMs: ms, resetAfterMs: ms };
    this.#add(request, { ...failClosed(request), ...numbers }, this.#clock.now());
  }

  drop(request: CheckRequest): void {
    if (this.#byKey.size > 0) this.#byKey.delete(nameOfKey(request));
  }

  /** Call it after a refund or a change of the policies, which may make room under a limit, but ends no block. */
  dropUnlessBlocked(request?: CheckRequest): void {
    for (const name of request ? [nameOfKey(request)] : this.#byKey.keys()) {
      const denial = this.#byKey.get(name);
      if (denial && !isBlocked(denial.decision)) this.#byKey.delete(name);
    }
  }

  /** An allowed request ends a block. It ends another denial only if it shows room for the denied cost. */
  #dropIfRefuted(request: CheckRequest, { remaining }: Decision): void {
    const denial = this.#byKey.size > 0 ? this.#byKey.get(nameOfKey(request)) : undefined;
    if (denial === undefined) return;

    const room = Math.max(costOf(denial, request.cost), remaining);
    if (isBlocked(denial.decision) || room >= costOf(denial, denial.cost)) this.drop(request);
    else denial.decision = { ...denial.decision, remaining };
  }

  #add(request: CheckRequest, source: Decision, askedAt: number, unit?: string): void {
    // The source may be a reservation or a status, and have fields that must not be repeated.
    const { policy, key, limitName, limit, remaining, retryAfterMs, resetAfterMs } = source;
    const numbers = { limitName, limit, remaining, retryAfterMs, resetAfterMs, nearLimit: true };
    const decision = { ...failClosed({ policy, key }), ...numbers };

    const { cost = 1 } = request;
    const copiedCost = typeof cost === "number" ? cost : { ...cost };
    const denial = { decision, cost: copiedCost, unit, choice: nameOfChoice(request), askedAt };
    setNewest(this.#byKey, nameOfKey(request), denial, MAX_DENIALS);
  }
}

/** Held units may come back at any time, and a cost above the limit shows nothing about the key's count. */
function isLasting(denial: Decision): boolean {
  return isBlocked(denial) || (!denial.onlyHeld && denial.retryAfterMs !== null);
}

/**
 * A block covers every request of its key. Another denial covers those with the same limits, if they cost more than
 * remains, or no less than the denied request.
 */
function covers({ decision, cost, unit, choice }: KnownDenial, request: CheckRequest): boolean {
  if (isBlocked(decision)) return true;
  if (choice !== nameOfChoice(request)) return false;
  return costOf({ unit }, request.cost) > decision.remaining || isAtLeast(request.cost ?? 1, cost);
}

function isAtLeast(cost: Cost, other: Cost): boolean {
  if (typeof cost === "number") return typeof other === "number" && cost >= other;
  if (typeof other === "number") return false;
  return Object.entries(other).every(([unit, amount = 0]) => (cost[unit] ?? 0) >= amount);
}
