// Turns the requests of a call into the parts that stores count: one for each policy, unit and key. Every call but a
// plain check goes this way.

import type { CheckRequest, Requests } from "../../limiter.ts";
import { costOf } from "../../policy/limit-set.ts";
import type { Policy } from "../../policy/policy.ts";
import {
  isList,
  type QueueHints,
  requestError,
  toRequestList,
  validateRequests,
  validateUnits,
} from "../../policy/request.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import type { CallContext } from "../call-context.ts";
import { type Resolved, rejectMisspelt, resolve, warnIfNoUnit } from "./resolve-request.ts";

/** Up to this length of a list, a search for a part is faster than a map. */
const SEARCHED_REQUESTS = 8;

/**
 * Validates requests, and returns their parts. A request that an override blocks or makes unlimited has none.
 * @param withFixed whether such a request gets parts too, because it may have taken units before the override.
 * @throws TidegateError INVALID_REQUEST, or as `entryOf`.
 */
export function createParts(
  context: CallContext,
  requests: Requests,
  { withFixed, maxQueueMs }: QueueHints & { readonly withFixed?: boolean } = {},
): PartList {
  const list = new PartList(context, isList(requests), maxQueueMs);
  const add = (request: CheckRequest) => {
    const resolved = resolve(context, request, list.requests);
    list.requests.push(resolved);
    if (resolved.target.fixed !== undefined && !withFixed) return;
    rejectMisspelt(resolved, request.cost, "cost");
    list.addParts(resolved);
  };
  if (isList(requests)) validateRequests(toRequestList(requests), add);
  else add(requests);
  warnIfNoUnit(context, list.requests);
  return list;
}

/** The requests of a call, and their parts. */
export class PartList {
  readonly context: CallContext;
  /** Whether the caller passed a list, even of one request. */
  readonly isList: boolean;
  readonly requests: Resolved[] = [];
  readonly parts: CallPart[] = [];
  readonly #maxQueueMs: number | undefined;
  /** Only for a long list. */
  #byName: Map<string, CallPart> | undefined;

  constructor(context: CallContext, isList: boolean, maxQueueMs?: number) {
    this.context = context;
    this.isList = isList;
    this.#maxQueueMs = maxQueueMs;
  }

  /** Whether an override denies a request, so that no store must be asked. */
  get isBlocked(): boolean {
    return this.requests.some(({ target }) => target.fixed?.allowed === false);
  }

  /** Adds the cost of one of `requests` to a part for each unit of its limits. */
  addParts(resolved: Resolved): void {
    const { cost } = resolved.request;
    for (const policy of resolved.target.limits.policies) {
      const part = this.#getOrCreatePart(policy, resolved);
      part.cost += costOf(policy, cost);
      validateUnits(part.cost);
      resolved.parts.push(part);
    }
  }

  /**
   * Adds a part without a cost for each unit that a request's policy has, but its limits lack. The key may have counts,
   * permits or a block there.
   */
  addOtherUnits(resolved: Resolved): void {
    for (const policy of resolved.entry.units.values())
      if (this.#find(policy, resolved.key) === undefined) this.#getOrCreatePart(policy, resolved);
  }

  /** Under `blockFor`, a take has all units of its keys, so that no other plan escapes a block. */
  joinBlocks(): this {
    for (const request of this.requests)
      if (request.parts[0]?.policy.blockUs) this.addOtherUnits(request);
    return this;
  }

  /** Finds or adds the part of a request's key under some of its limits. */
  #getOrCreatePart(policy: Policy, { entry, key }: Resolved): CallPart {
    const known = this.#find(policy, key);
    if (known?.policy.identity === policy.identity) return known;
    if (known !== undefined)
      throw requestError(
        "limits",
        "the same for all requests with this policy and key",
        policy.choice,
      );
    const part = {
      policy: this.context.timed?.(policy) ?? policy,
      key,
      cost: 0,
      used: undefined,
      maxQueueMs: this.#maxQueueMs,
      store: entry.store,
      decision: undefined,
    };
    this.parts.push(part);
    this.#byName?.set(nameOfPart(part), part);
    return part;
  }

  #find(policy: Policy, key: string): CallPart | undefined {
    if (this.requests.length <= SEARCHED_REQUESTS)
      return this.parts.find((part) => part.key === key && part.policy.name === policy.name);
    this.#byName ??= new Map(this.parts.map((part) => [nameOfPart(part), part]));
    return this.#byName.get(nameOfPart({ policy, key }));
  }
}
