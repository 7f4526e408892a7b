// The client's copy of the service's policies, which arrive as a catalog with a reply. It describes limits without a
// call, and decides while the service is unavailable. How it decides depends on what it has:
//
//   nothing about the policy   allows or denies all requests, as `onServiceFailure` says
//   a denial of the key        repeats it, until its time to retry
//   the policy                 follows its `onStoreFailure`, and by default counts the requests in memory

import {
  type CheckRequest,
  type Decision,
  isCounted,
  type LimitChoice,
  type Limiter,
  type PolicyDescription,
  type Warning,
} from "tidegate";
import {
  combineDecisions,
  createSystemClock,
  EXACT_KEY_WARNING,
  type InternalTelemetry,
  withDegraded,
} from "tidegate/internal";
import { messageOf } from "tidegate/internal/platform";
import type { ClientSettings } from "../client-options.ts";
import type { BatchAnswer, PolicyCatalog } from "../protocol.ts";
import { listIn, type RequestsBody } from "../request-bodies.ts";
import { KnownDenials } from "./known-denials.ts";
import { KnownOverrides } from "./known-overrides.ts";
import { LocalLimiter } from "./local-limiter.ts";
import { findMissingShare } from "./missing-share.ts";
import type { LocalCall, Offline } from "./offline.ts";
import { RaisedKeys } from "./raised-keys.ts";
import { decideUncounted, failClosed, failOpen } from "./uncounted.ts";
import { UncountedPolicies } from "./uncounted-policies.ts";

export class Mirror {
  readonly denials = new KnownDenials(createSystemClock());
  #version: string | undefined;
  /** Decides during an outage: `#withoutCounting` at first, and the local limiter once that has policies. */
  #decider: Offline;
  readonly #withoutCounting: UncountedPolicies;
  readonly #localLimiter: LocalLimiter;
  readonly #settings: ClientSettings;
  readonly #telemetry: InternalTelemetry;
  /** The limits of single keys, as far as answers have shown them. */
  readonly #overrides = new KnownOverrides();
  readonly #raisedKeys = new RaisedKeys();

  /** @param answeredAt returns when the service last answered, in microseconds. */
  constructor(settings: ClientSettings, telemetry: InternalTelemetry, answeredAt: () => number) {
    this.#settings = settings;
    this.#telemetry = telemetry;
    this.#withoutCounting = new UncountedPolicies(settings);
    this.#decider = this.#withoutCounting;
    this.#localLimiter = new LocalLimiter(
      settings.expectedClients ?? 1,
      answeredAt,
      this.#raisedKeys,
    );
    this.#openLimiter({ policies: settings.initialPolicies ?? {} });
  }

  /** The version of the catalog; undefined until the service has sent one. */
  get version(): string | undefined {
    return this.#version;
  }

  /** The limiter in the client's memory. It throws UNKNOWN_POLICY if the client has no policies to count. */
  get limiter(): Limiter {
    return this.#decider.limiter;
  }

  /**
   * Decides without the service.
   * @param denials for each request, its denial if one is known: from overload, or from a peek at another endpoint.
   * @param call decides the remaining requests in the local limiter, if there is one.
   */
  async decide<Result extends Decision>(
    body: RequestsBody,
    denials: readonly (Decision | undefined)[],
    call: LocalCall<Result>,
  ): Promise<Result | Decision> {
    // `parts` has the decision of each request, or undefined where the decider is still needed.
    const parts = [...denials];
    for (const [index, request] of listIn(body).entries()) {
      parts[index] ??= this.#decideWithoutCount(request);
    }
    if (!("requests" in body)) return parts[0] ?? this.#decider.decide(body, call);

    // A list is all or nothing, so after a denial the rest must take no units.
    const decided = parts.filter((part) => part !== undefined);
    const denial = decided.find(({ allowed }) => !allowed);
    if (denial !== undefined) return { ...denial, parts };

    const undecided = body.requests.filter((_, index) => parts[index] === undefined);
    if (undecided.length === 0) return { ...combineDecisions(decided), parts };

    const decision = await this.#decider.decide(undecided, call);
    return { ...withDegraded(decision, decided), parts: fillGaps(parts, decision.parts ?? []) };
  }

  /** Returns undefined if the request is for the decider. */
  #decideWithoutCount(request: CheckRequest): Decision | undefined {
    if (this.lacks(request.policy)) return this.#decideWithoutPolicy(request);

    const denial = this.denials.find(request);
    if (denial === undefined && !this.#raisedKeys.isUnlimited(request)) return undefined;

    const policy = this.#decider.describe(request.policy ?? "", request.key, request);
    if (policy.shadow) return undefined;
    if (denial !== undefined) return denial;
    return this.isLocal(request.policy) ? decideUncounted(policy, request, "fail-open") : undefined;
  }

  #decideWithoutPolicy(request: CheckRequest): Decision {
    const isClosed = this.#settings.onServiceFailure === "deny" && request.cost !== 0;
    return isClosed ? failClosed(request) : failOpen(request);
  }

  /** Returns the denial of a request that was shed. Undefined if it needs none, as under a shadow policy. */
  denyOverload(request: CheckRequest): Decision | undefined {
    if (this.lacks(request.policy)) return undefined;
    const policy = this.#decider.describe(request.policy ?? "", request.key, request);
    const decision = decideUncounted(policy, request, "overload");
    return decision.allowed ? undefined : decision;
  }

  /** Returns infinity if the limits of the request are unknown. */
  smallestLimitOf(request: CheckRequest): number {
    try {
      const { limits } = this.describe(request.policy ?? "", request.key, request);
      return Math.min(...limits.map(({ limit }) => limit));
    } catch {
      // The fallback rejects an unknown policy or plan.
      return Number.POSITIVE_INFINITY;
    }
  }

  /** Whether the client has no information about this policy, not even that it does not exist. */
  lacks(policy = ""): boolean {
    return (
      this.#version === undefined && !Object.hasOwn(this.#settings.initialPolicies ?? {}, policy)
    );
  }

  /** Whether `limiter` refunds and resets the keys of a policy while the service is unavailable. */
  isLocal(policy: string | undefined): boolean {
    return !this.lacks(policy) && this.#decider.isLocal(policy);
  }

  /** Receives the service's decisions of a call, so that the next outage continues from them. */
  observe(requests: readonly CheckRequest[], { result }: BatchAnswer, askedAt: number): void {
    // The result of checkEach is an array, and that of a list has parts.
    const decisions = Array.isArray(result) ? result : ((result as Decision).parts ?? [result]);

    for (const [index, request] of requests.entries()) {
      const decision: Decision | null | undefined = decisions[index];
      if (!decision || !isCounted(decision)) continue;

      this.#decider.observe(decision, askedAt);
      const common = this.#withoutCounting.findLimits(decision.policy, request.plan);
      this.denials.observe(request, decision, askedAt, common);
      if (request.limits === undefined) this.#raisedKeys.observe(request, decision, common);
    }
  }

  /** Adopts the catalog of a reply. */
  update(catalog: PolicyCatalog): void {
    if (catalog.version === this.#version) return;
    this.#version = catalog.version;
    this.denials.dropUnlessBlocked();

    const warning = findMissingShare(catalog, this.#settings);
    if (warning !== undefined) this.#telemetry.onWarning?.(warning);

    try {
      this.#withoutCounting.update(catalog);
      this.#openLimiter(catalog);
    } catch (error) {
      // The earlier limiter would reject a new policy, and describe outdated limits.
      this.#decider = this.#withoutCounting;
      const message = `The client cannot read the service's policies; upgrade tidegate-client: ${messageOf(error)}`;
      this.#telemetry.onWarning?.({ code: "TIDEGATE_CLIENT_OUTDATED", message });
    }
  }

  /** See Limiter.describe(). */
  describe(policy: string, key?: string, choice?: LimitChoice): PolicyDescription {
    if (this.lacks(policy)) return { name: policy, limits: [], shadow: false };
    const common = this.#decider.describe(policy, key, choice);
    if (key === undefined) return common;
    return this.#overrides.find(policy, key, choice) ?? common;
  }

  rememberOverrides(requests: readonly CheckRequest[], answer: BatchAnswer): void {
    this.#overrides.update(requests, answer);
  }

  /** Replaces the local limiter by one with these policies. Its counts stay. */
  #openLimiter(catalog: Omit<PolicyCatalog, "version" | "limits">): void {
    const { policies, defaultPolicy, region } = catalog;
    const { onServiceFailure } = this.#settings;
    if (Object.keys(policies).length === 0) {
      this.#decider = this.#withoutCounting;
      return;
    }

    const entries = Object.entries(policies).map(([name, policy]) => [
      name,
      { ...policy, onStoreFailure: onServiceFailure ?? policy.onStoreFailure },
    ]);
    const options = { policies: Object.fromEntries(entries), defaultPolicy, region };
    const onWarning = (warning: Warning) => {
      // The client reports this one itself.
      if (warning.code !== EXACT_KEY_WARNING.code) this.#telemetry.onWarning?.(warning);
    };
    this.#decider = this.#localLimiter.open({ ...options, telemetry: { onWarning } });
  }
}

/** Replaces each undefined entry of `parts` by the next one of `rest`. */
function fillGaps(
  parts: readonly (Decision | undefined)[],
  rest: readonly (Decision | undefined)[],
): (Decision | undefined)[] {
  const remaining = rest.values();
  const filled = [];
  for (const part of parts) filled.push(part ?? remaining.next().value);
  return filled;
}
