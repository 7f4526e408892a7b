// Turns the requests of a call into the parts that stores count: one for each policy, unit and key. Every call but a
// plain check goes this way.
//
// For example, the policy "chat" limits requests and tokens. A request for the key "ann" with a cost of
// { tokens: 500 } then has two parts: "chat" with a cost of 1, and "chat/tokens" with 500. A second request for the
// same policy and key in the list would add its cost to the same parts.
//
// A `Policy` here is the store's view: only the limits of one unit.

import type { Decision } from "../../decisions/decision.ts";
import type { CheckRequest, KeyRequest, Requests } from "../../limiter.ts";
import type { QueueHints } from "../../policy/hints.ts";
import { costOf } from "../../policy/limit-set.ts";
import type { Policy } from "../../policy/policy.ts";
import {
  isList,
  rejectList,
  requestError,
  toRequestList,
  validateRequests,
  validateUnits,
} from "../../policy/request.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import type { CallContext } from "../call-context.ts";
import { rejectMisspeltUnit } from "./cost-units.ts";
import { type Resolved, resolve } from "./resolve-request.ts";

/** Up to this length of a list, a linear search for a part is faster than a map. */
const MAX_SEARCHED_REQUESTS = 8;

interface PartOptions extends QueueHints {
  /**
   * An override that blocks a key or makes it unlimited fixes the decision, so the request normally gets no parts. Set
   * this to reach the counts that the key had before the override.
   */
  readonly withFixed?: boolean;
}

/**
 * Validates requests, and returns their parts.
 * @throws TidegateError INVALID_REQUEST, UNKNOWN_POLICY or LIMITER_CLOSED
 */
export function createParts(
  context: CallContext,
  requests: Requests,
  { withFixed = false, maxQueueMs }: PartOptions = {},
): PartList {
  const list = new PartList(context, isList(requests), maxQueueMs);
  const add = (request: CheckRequest) => {
    const resolved = list.addRequest(request);
    if (resolved.target.fixed === undefined || withFixed) list.addParts(resolved);
  };

  if (isList(requests)) {
    validateRequests(toRequestList(requests), add);
  } else {
    add(requests);
  }
  return list;
}

/** Like createParts(), for a call that takes no list. */
export function createKeyParts(
  context: CallContext,
  request: KeyRequest,
  options?: PartOptions,
): PartList {
  rejectList(request);
  return createParts(context, request, options);
}

/** The requests of a call, and their parts. */
export class PartList {
  readonly context: CallContext;
  /** Whether the caller passed a list, even of one request. */
  readonly isList: boolean;
  readonly requests: Resolved[] = [];
  readonly parts: CallPart[] = [];
  readonly #maxQueueMs: number | undefined;
  /** An index of `parts`, only for a long list. */
  #partsByName: Map<string, CallPart> | undefined;

  constructor(context: CallContext, isList: boolean, maxQueueMs?: number) {
    this.context = context;
    this.isList = isList;
    this.#maxQueueMs = maxQueueMs;
  }

  /** Every call has at least one request, and a call such as `peek` has only this one. */
  get firstRequest(): Resolved {
    return this.requests[0]!;
  }

  /** Whether an override denies one of the requests, so that no store needs to be asked. */
  get isBlocked(): boolean {
    return this.requests.some(({ target }) => target.fixed?.allowed === false);
  }

  /** Validates a request and adds it, still without parts. */
  addRequest(request: CheckRequest): Resolved {
    const resolved = resolve(this.context, request, this.requests);
    this.requests.push(resolved);
    return resolved;
  }

  /** Adds the cost of a request to a part for each unit of its limits. */
  addParts(resolved: Resolved): void {
    const { cost } = resolved.request;
    rejectMisspeltUnit(resolved, cost, "cost");

    for (const policy of resolved.target.limits.policies) {
      const part = this.#findPart(policy, resolved.key) ?? this.#addPart(policy, resolved);
      // An earlier request may have created the part under another plan. One counter cannot be decided under both.
      if (part.policy.identity !== policy.identity) {
        const expected = "the same for all requests with this policy and key";
        throw requestError("limits", expected, policy.choice);
      }

      part.cost += costOf(policy, cost);
      validateUnits(part.cost);
      resolved.parts.push(part);
    }
  }

  /**
   * Adds a part without a cost for each unit that the request's limits lack, but other plans of its policy have. The
   * key may have counts, permits or a block there.
   */
  addOtherUnits(resolved: Resolved): void {
    for (const policy of resolved.entry.units.values()) {
      if (this.#findPart(policy, resolved.key) === undefined) this.#addPart(policy, resolved);
    }
  }

  /** Returns the parts that addOtherUnits() would add. */
  listOtherUnits(resolved: Resolved): CallPart[] {
    return [...resolved.entry.units.values()]
      .filter((policy) => this.#findPart(policy, resolved.key) === undefined)
      .map((policy) => this.#createPart(policy, resolved));
  }

  /**
   * Call this before a check or a reservation. Under `blockFor`, a denial blocks the key. It must do so in every unit,
   * or another plan would escape the block.
   */
  addUnitsForBlocks(): void {
    for (const request of this.requests) {
      if (request.parts[0]?.policy.blockUs) this.addOtherUnits(request);
    }
  }

  /** Returns a copy in which these parts have other decisions. */
  withDecisions(decisions: ReadonlyMap<CallPart, Decision>): PartList {
    const copy = new PartList(this.context, this.isList, this.#maxQueueMs);
    const copies = new Map<CallPart, CallPart>();
    for (const part of this.parts) {
      copies.set(part, { ...part, decision: decisions.get(part) ?? part.decision });
    }

    copy.parts.push(...copies.values());
    for (const resolved of this.requests) {
      copy.requests.push({ ...resolved, parts: resolved.parts.map((part) => copies.get(part)!) });
    }
    return copy;
  }

  #addPart(policy: Policy, resolved: Resolved): CallPart {
    const part = this.#createPart(policy, resolved);
    this.parts.push(part);
    this.#partsByName?.set(nameOfPart(part), part);
    return part;
  }

  #createPart(policy: Policy, { entry, key }: Resolved): CallPart {
    return {
      policy: this.context.withTimeout?.(policy) ?? policy,
      key,
      cost: 0,
      used: undefined,
      maxQueueMs: this.#maxQueueMs,
      store: entry.store,
      decision: undefined,
    };
  }

  #findPart(policy: Policy, key: string): CallPart | undefined {
    if (this.requests.length <= MAX_SEARCHED_REQUESTS) {
      return this.parts.find((part) => part.key === key && part.policy.name === policy.name);
    }

    this.#partsByName ??= new Map(this.parts.map((part) => [nameOfPart(part), part]));
    return this.#partsByName.get(nameOfPart({ policy, key }));
  }
}
