// From requests to the parts that stores count, one for each policy, unit and key; and from the decisions of the parts
// back to one decision. Every call but a plain check goes this way.

import { HIGH } from "../algorithms/adaptive/arithmetic.ts";
import { combineDecisions, type Decision } from "../decision.ts";
import type { CheckRequest, Cost, Requests } from "../limiter.ts";
import { didYouMean, joinWords } from "../options/options.ts";
import { costOf } from "../policy/limit-set.ts";
import type { Policy } from "../policy/policy.ts";
import {
  listOf,
  refuseOtherFields,
  requestError,
  validateCost,
  validateKey,
  validatePriority,
  validateRequest,
  validateRequests,
  validateUnits,
} from "../policy/request.ts";
import { withoutUnit } from "../ports/parts.ts";
import type { Part, Store } from "../ports/store.ts";
import type { CallContext } from "./call-context.ts";
import { isShadow, type LimiterPolicy, type Target } from "./policy-entries.ts";

/** A part with its store and, later, its decision. Requests for the same policy and key share it. */
export interface CallPart extends Part {
  policy: Policy;
  readonly store: Store;
  cost: number;
  decision: Decision | undefined;
}

/** A valid request with its limits. */
export interface Resolved {
  readonly request: CheckRequest;
  readonly entry: LimiterPolicy;
  readonly target: Target;
  /** The key as it is counted. */
  readonly key: string;
  readonly parts: CallPart[];
  /** Its parts for units that its limits lack. */
  others: CallPart[] | undefined;
}

/** The requests of a call, and their parts. */
export class PartList {
  readonly requests: Resolved[] = [];
  readonly parts: CallPart[] = [];
  readonly #context: CallContext;
  readonly #isList: boolean;
  /** Only for a long list. */
  readonly #byName: Map<string, CallPart> | undefined;

  /**
   * @param hasParts whether a request with a fixed decision gets parts too: it may have taken units before.
   * @throws TidegateError INVALID_REQUEST, or as `entryOf`.
   */
  constructor(context: CallContext, requests: Requests, hasParts = false) {
    this.#context = context;
    this.#isList = Array.isArray(requests);
    if (this.#isList) {
      const list = listOf(requests);
      if (list.length > SEARCHED_REQUESTS) this.#byName = new Map();
      validateRequests(list, (request) => this.#add(request, hasParts));
    } else this.#add(requests as CheckRequest, hasParts);
    if (typeof this.requests[0]!.request.cost === "object") this.#warnWithoutUnits();
    if (this.requests.some(({ request }) => request.priority === "high"))
      this.#warnWithoutAdaptive();
  }

  /** Reports a priority that no limit of the call uses. */
  #warnWithoutAdaptive(): void {
    const policies = this.requests.flatMap(({ entry, target }) => [
      ...entry.units.values(),
      ...target.limits.policies,
    ]);
    if (policies.some(({ isAdaptive }) => isAdaptive)) return;
    const message =
      `A request for policy ${this.requests[0]!.entry.name} has a priority, which only adaptive limits use. ` +
      "Add one, or leave the priority out.";
    this.#context.warn({ code: "TIDEGATE_NO_PRIORITY", message });
  }

  /** Reports a cost by unit that no limit of the call counts. */
  #warnWithoutUnits(): void {
    const hasUnit = ({ entry, target }: Resolved) =>
      [...entry.units.values(), ...target.limits.policies].some(({ unit }) => unit !== undefined);
    if (this.parts.some(({ policy }) => policy.unit !== undefined) || this.requests.some(hasUnit))
      return;
    const message =
      `A request for policy ${this.requests[0]!.entry.name} has a cost by unit, but none of its limits has a unit, ` +
      'so it counts 1. Write the unit on the limit, as in unit: "tokens", or pass a number.';
    this.#context.warn({ code: "TIDEGATE_NO_UNIT", message });
  }

  /** Reports a guarantee whose reserve is nearly used up. That does not last if the guarantees fit the refill. */
  #warnIfOversold(): void {
    for (const { policy, decision } of this.parts) {
      const share = policy.fairShare;
      if (!share?.guaranteed.units || decision?.allowed !== false) continue;
      if (decision.limit === 0 || 1_000 * decision.resetAfterMs < 0.9 * share.windowUs) continue;
      const message =
        `The fair share of policy ${decision.policy} is nearly empty, and has denied a key with a guarantee. ` +
        "If this repeats, the guarantees in use exceed refill, or costs exceed their estimates, and other keys " +
        "get nothing. Lower the guarantees, or raise refill.";
      this.#context.warn({ code: "TIDEGATE_OVERSOLD", message }, policy.name);
    }
  }

  #add(request: CheckRequest, hasParts: boolean): void {
    validateRequest(request);
    const entry = this.#context.entryOf(request.policy);
    const key = validateKey(request.key);
    const { cost = 1 } = request;
    validateCost(cost);
    validatePriority(request.priority);
    refuseOtherFields(request);
    const { entries } = this.#context;
    let target = entries.target(entry, request, cost);
    // The time to retry after an override depends on the cost of all requests for the key.
    if (target.override !== undefined && typeof cost === "number" && this.requests.length > 0) {
      const sum = cost + this.#unitsOf(entry, key);
      if (sum > cost) target = entries.target(entry, request, sum);
    }
    const count = target.fixed === undefined || hasParts ? target.limits.policies.length : 0;
    const resolved = {
      request,
      entry,
      target,
      key,
      parts: new Array<CallPart>(count),
      others: undefined,
    };
    this.requests.push(resolved);
    if (count > 0 && typeof cost === "object") refuseMisspelt(resolved, cost, "cost");
    for (let index = 0; index < count; index += 1) {
      const policy = target.limits.policies[index]!;
      const part = this.#partOf(policy, key, entry);
      const units = costOf(policy, cost);
      // An adaptive limit counts a call once, with its highest priority.
      if (!policy.isAdaptive) part.cost += units;
      else if (units > 0) part.cost = Math.max(part.cost, request.priority === "high" ? HIGH : 1);
      validateUnits(part.cost);
      resolved.parts[index] = part;
    }
  }

  /** Returns the cost of the requests so far for a policy and key. */
  #unitsOf(entry: LimiterPolicy, key: string): number {
    const same = this.requests.filter((one) => one.entry === entry && one.key === key);
    return same.reduce((units, one) => units + unitsOfRequest(one.request), 0);
  }

  /**
   * Adds a part for each unit that a request's policy has, but its limits lack. The key may have counts, permits or a
   * block there.
   */
  addOtherUnits(resolved: Resolved, cost: number): void {
    const { entry, key, parts } = resolved;
    for (const policy of entry.units.values()) {
      if (parts.some((part) => part.policy.suffix === policy.suffix)) continue;
      // A policy and its candidate know each other's units.
      if (withoutUnit(policy.name) !== entry.limits.count) continue;
      const part = Object.assign(this.#partOf(policy, key, entry), { cost });
      resolved.others = [...(resolved.others ?? []), part];
    }
  }

  /** Under `blockFor`, a take has all units of its keys, so that no other plan escapes a block. */
  joinBlocks(): this {
    for (const one of this.requests) if (one.parts[0]?.policy.blockUs) this.addOtherUnits(one, 0);
    return this;
  }

  #partOf(policy: Policy, key: string, entry: LimiterPolicy): CallPart {
    // Unique, because a policy's name has no colon.
    const name = this.#byName && `${policy.name}:${key}`;
    let known = name === undefined ? undefined : this.#byName!.get(name);
    if (name === undefined)
      for (const one of this.parts)
        if (one.key === key && one.policy.name === policy.name) known = one;
    if (known === undefined) {
      const store = this.#context.entries.storeOf(entry, policy);
      const part = { policy, key, cost: 0, store, decision: undefined };
      this.parts.push(part);
      this.#byName?.set(name!, part);
      return part;
    }
    if (known.policy.identity === policy.identity) return known;
    throw requestError(
      "limits",
      "the same for all requests with this policy and key",
      policy.choice,
    );
  }

  /** Whether an override denies a request, so that no store must be asked. */
  get isBlocked(): boolean {
    return this.requests.some(({ target }) => target.fixed?.allowed === false);
  }

  /** How long the answer under an id is kept, in microseconds. */
  get idTtlUs(): number {
    return this.parts.reduce((longest, { policy }) => Math.max(longest, policy.idTtlUs), 0);
  }

  /** Combines the decisions of the parts. */
  decision(): Decision {
    if (!this.#isList) return decisionOf(this.requests[0]!)!;
    const parts = this.requests.map(decisionOf);
    // The numbers of a shadow policy must not reach its clients.
    const rank = (one: Decision, index: number) =>
      isShadow(this.requests[index]!.target.limits) ? Number.MAX_VALUE : one.remaining;
    return { ...combine(parts, rank), parts };
  }

  /** Like decision(), and reports it with the cost of its own key, and the units that other keys were charged. */
  reported(): Decision {
    const decision = this.decision();
    if (!decision.allowed) this.#warnIfOversold();
    const { decided, alsoCharged } = this.#context;
    if (decided === undefined && alsoCharged === undefined) return decision;
    let ownCost = 0;
    let byUnit: Cost | undefined;
    for (const { entry, key, request, target } of this.requests) {
      let { cost = 1 } = request;
      const isOwn = entry.name === decision.policy && key === decision.key;
      if (typeof cost === "object") {
        if (isOwn) byUnit = cost;
        cost = costOf(reportedPolicy(target.limits.policies, decision), cost);
      }
      if (isOwn) ownCost += cost;
      else if (decision.allowed) alsoCharged?.(entry.name, key, cost);
    }
    decided?.(decision, ownCost, byUnit);
    return decision;
  }
}

/** Up to this length of a list, a search for a part is faster than a map. */
const SEARCHED_REQUESTS = 8;
/** The store's wait for a permit ends with a ttl. Most permits are released long before that. */
const PERMIT_RETRY_MS = 1_000;

/** Returns the cost of a request for limits without a unit. */
function unitsOfRequest({ cost }: CheckRequest): number {
  return typeof cost === "number" ? cost : 1;
}

/** Chooses the unit of a reported cost. All admitted requests have the same one, so that their costs can be added. */
function reportedPolicy(policies: readonly Policy[], { allowed, limitName }: Decision): Policy {
  for (const one of policies) if (!allowed && one.limitNames.includes(limitName)) return one;
  for (const one of policies) if (one.unit !== undefined) return one;
  return policies[0]!;
}

function decisionOf({ entry, target, parts, others }: Resolved): Decision | undefined {
  if (target.fixed !== undefined) return target.fixed;
  const own =
    (parts.length === 1 ? withRetryHint(parts[0]!) : combineUnits(parts)) ??
    // A node may have cached the block of the key for another unit.
    others?.find(({ decision }) => decision?.allowed === false)?.decision;
  if (own === undefined) return undefined;
  const isLater = own.retryAfterMs === null && target.laterMs !== undefined;
  if (own.policy === entry.name && !isLater) return own;
  return { ...own, policy: entry.name, retryAfterMs: isLater ? target.laterMs! : own.retryAfterMs };
}

/** The remaining amounts of different units can only be compared as shares. */
function combineUnits(parts: readonly CallPart[]): Decision | undefined {
  const decisions = parts.map(withRetryHint);
  const isKnown = !decisions.includes(undefined) || decisions.some((one) => one?.allowed === false);
  return isKnown
    ? combine(decisions, ({ remaining, limit }) => remaining / (limit || 1))
    : undefined;
}

/** Combines decisions. If all admit, the numbers are those of the lowest rank. */
function combine(
  decisions: readonly (Decision | undefined)[],
  rank: (decision: Decision, index: number) => number,
): Decision {
  if (decisions.every(isUsual)) return combineDecisions(decisions, rank);
  const known = decisions.filter((one) => one !== undefined);
  // The smallest limit names an overload: more likely that of the caller than a limit for everybody.
  if (known.some(({ source }) => source === "overload")) known.sort((a, b) => a.limit - b.limit);
  return combineDecisions(known, (one) => rank(one, decisions.indexOf(one)));
}

function isUsual(decision: Decision | undefined): decision is Decision {
  return decision !== undefined && decision.source !== "overload";
}

function withRetryHint({ policy, decision }: CallPart): Decision | undefined {
  if (!policy.hasPermits || (decision?.retryAfterMs ?? 0) <= PERMIT_RETRY_MS) return decision;
  const { limitName, source } = decision!;
  const isPermit = policy.limits[policy.limitNames.indexOf(limitName)]?.algorithm === "concurrency";
  return isPermit && source !== "fail-closed"
    ? { ...decision!, retryAfterMs: PERMIT_RETRY_MS }
    : decision;
}

/**
 * Rejects a cost that lacks a unit of the limits, and has one that the policy does not know. An unknown unit alone is
 * no error: its limit may have been removed while the application runs.
 */
export function refuseMisspelt({ entry, target }: Resolved, cost: Cost, field: string): void {
  if (typeof cost === "number") return;
  const { policies } = target.limits;
  if (policies.every(({ unit }) => unit === undefined || Object.hasOwn(cost, unit))) return;
  const units = policies.flatMap(({ unit }) => unit ?? []);
  const known = [...policies, ...entry.units.values()].map(({ unit }) => unit);
  const unknown = Object.keys(cost).find((unit) => !known.includes(unit));
  if (unknown === undefined) return;
  throw requestError(field, `given in ${joinWords(units)}`, unknown, didYouMean(unknown, units));
}
