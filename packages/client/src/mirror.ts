// The client's copy of the service's policies. It describes limits without a call, and decides while the service is
// unavailable: by the descriptions, or with a limiter if the application has passed `localFallback`.

import {
  type CheckRequest,
  type Decision,
  isCounted,
  type KeyStatus,
  type LimitChoice,
  type Limiter,
  type PolicyDescription,
  TidegateError,
  type Warning,
} from "tidegate";
import { EXACT_KEY_WARNING, type InternalTelemetry } from "tidegate/internal";
import {
  countedKey,
  hasFallback,
  invalid,
  messageOf,
  show,
  unknownName,
} from "tidegate/internal/options";
import type { ClientSettings } from "./client-options.ts";
import type { LocalFallback } from "./local-fallback.ts";
import type { BatchAnswer, PolicyCatalog } from "./protocol.ts";
import { decideUncounted, failClosed, failOpen } from "./uncounted.ts";

/** Keys whose override is remembered. A forgotten one returns with the next answer for its key. */
const MAX_OVERRIDES = 10_000;

export class Mirror {
  /** Version of the catalog; undefined until the service has sent one. */
  version: string | undefined;
  #catalog: PolicyCatalog | undefined;
  /** By policy, and by plan: "" for none. */
  readonly #descriptions = new Map<string, Map<string, PolicyDescription>>();
  /** Both are undefined without `localFallback`. */
  readonly #createFallback: ReturnType<LocalFallback> | undefined;
  #fallback: ReturnType<ReturnType<LocalFallback>> | undefined;
  readonly #settings: ClientSettings;
  readonly #telemetry: InternalTelemetry;
  readonly #overrides = new Map<string, PolicyDescription>();

  constructor(settings: ClientSettings, telemetry: InternalTelemetry) {
    this.#settings = settings;
    this.#telemetry = telemetry;
    this.#createFallback = settings.localFallback?.(settings.expectedClients ?? 1);
    this.#openLimiter({ policies: settings.initialPolicies ?? {} });
  }

  /** Decides the requests for which decide() returns undefined. */
  get limiter(): Limiter {
    if (this.#fallback !== undefined) return this.#fallback.limiter;
    throw noPolicies();
  }

  /** Decides a request without the service. Returns undefined if `limiter` must decide it. */
  decide(request: CheckRequest): Decision | undefined {
    const { onServiceFailure } = this.#settings;
    if (this.lacks(request.policy)) {
      const isClosed = onServiceFailure === "deny" && request.cost !== 0;
      return isClosed ? failClosed(request) : failOpen(request);
    }
    if (this.#fallback !== undefined) return undefined;
    const policy = this.#describeCommon(request.policy, request.key, request);
    const answer = onServiceFailure ?? this.#catalog!.policies[policy.name]!.onStoreFailure;
    return decideUncounted(policy, request, answer === "deny" ? "fail-closed" : "fail-open");
  }

  /** Returns the denial of a request that was shed. Undefined if it needs none, as under a shadow policy. */
  shed(request: CheckRequest): Decision | undefined {
    if (this.lacks(request.policy)) return undefined;
    const policy = this.#describeCommon(request.policy, request.key, request);
    const decision = decideUncounted(policy, request, "overload");
    return decision.allowed ? undefined : decision;
  }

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
      this.version === undefined && !Object.hasOwn(this.#settings.initialPolicies ?? {}, policy)
    );
  }

  /** Whether `limiter` refunds and resets the keys of a policy while the service is unavailable. */
  isLocal(policy: string | undefined): boolean {
    return !this.lacks(policy) && this.#fallback?.isLocal(policy) === true;
  }

  /** Ends the fallback's blocks of the keys that the service has allowed. */
  observe({ result }: BatchAnswer, askedAt: number): void {
    if (this.#fallback === undefined) return;
    for (const answer of [result].flat() as Decision[])
      for (const decision of answer.parts ?? [answer])
        if (decision && isCounted(decision)) this.#fallback.observe(decision, askedAt);
  }

  update(catalog: PolicyCatalog): void {
    if (catalog.version === this.version) return;
    this.version = catalog.version;
    this.#catalog = catalog;
    this.#descriptions.clear();
    this.#warnWithoutFallback(catalog);
    this.#warnWithoutShare(catalog);
    try {
      for (const [name, { shadow = false }] of Object.entries(catalog.policies)) {
        const plans = new Map<string, PolicyDescription>();
        for (const [plan, limits] of Object.entries(catalog.limits[name]!))
          plans.set(plan, { name, limits: limits.map(({ id: _, ...limit }) => limit), shadow });
        this.#descriptions.set(name, plans);
      }
      this.#openLimiter(catalog);
    } catch (error) {
      const message = `The client cannot read the service's policies; upgrade tidegate-client: ${messageOf(error)}`;
      this.#telemetry.onWarning?.({ code: "TIDEGATE_CLIENT_OUTDATED", message });
    }
  }

  /** See Limiter.describe(). */
  describe(policy: string, key?: string, choice?: LimitChoice): PolicyDescription {
    if (this.lacks(policy)) return { name: policy, limits: [], shadow: false };
    const common = this.#describeCommon(policy, key, choice);
    if (key === undefined || this.#overrides.size === 0) return common;
    return this.#overrides.get(nameOf({ ...choice, policy, key })) ?? common;
  }

  /** Stores the overrides of an answer, and deletes those that have ended. */
  remember(requests: readonly CheckRequest[], { overrides }: BatchAnswer): void {
    const known = this.#overrides;
    if (overrides === undefined && known.size === 0) return;
    for (const [index, request] of requests.entries()) {
      const name = nameOf(request);
      const own = overrides?.[index];
      known.delete(name);
      if (own) known.set(name, own);
      if (known.size > MAX_OVERRIDES) known.delete(known.keys().next().value!);
    }
  }

  /** Describes a policy or a plan, whatever override the key has. */
  #describeCommon(policy = "", key?: string, choice: LimitChoice = {}): PolicyDescription {
    if (this.#fallback !== undefined) return this.#fallback.limiter.describe(policy, key, choice);
    const all = this.#descriptions;
    if (all.size === 0) throw noPolicies();
    const standard = key === undefined ? undefined : this.#catalog?.defaultPolicy;
    const plans = all.get(policy) ?? all.get(standard ?? "");
    if (plans === undefined) {
      const message = unknownName("policy", policy, "this limiter", [...all.keys()]);
      throw new TidegateError("UNKNOWN_POLICY", message, { field: "policy" });
    }
    const description = plans.get(choice.plan ?? "");
    if (description !== undefined) return description;
    const expected = `a plan of the policy ${plans.get("")!.name}`;
    const problem = { path: ["plan"], expected, got: show(choice.plan), isUnknownPlan: true };
    throw invalid(problem, "INVALID_REQUEST");
  }

  #warnWithoutFallback({ policies }: PolicyCatalog): void {
    const { localFallback, onServiceFailure } = this.#settings;
    const names = Object.keys(policies).filter((name) =>
      hasFallback(policies[name]!.onStoreFailure),
    );
    if (names.length === 0 || (localFallback ?? onServiceFailure) !== undefined) return;
    const message =
      `These policies have onStoreFailure: local or share, but the client has no fallback: ${names.join(", ")}. ` +
      "While the service is unavailable, it allows their requests without counting them. Import localFallback " +
      'from "tidegate-client", and pass it to createClient().';
    this.#telemetry.onWarning?.({ code: "TIDEGATE_NO_LOCAL_FALLBACK", message });
  }

  #warnWithoutShare({ policies }: PolicyCatalog): void {
    const { expectedClients = 1, onServiceFailure } = this.#settings;
    const answers = Object.values(policies).map(
      (policy) => onServiceFailure ?? policy.onStoreFailure,
    );
    if (expectedClients === 1 || answers.includes("share")) return;
    const message =
      `expectedClients: ${expectedClients} has no effect, because only the fallback "share" divides a limit. Set ` +
      'onStoreFailure or onServiceFailure to "share", or leave expectedClients out.';
    this.#telemetry.onWarning?.({ code: "TIDEGATE_NOTHING_TO_DIVIDE", message });
  }

  #openLimiter(catalog: Omit<PolicyCatalog, "version" | "limits">): void {
    const { policies, defaultPolicy, region } = catalog;
    const { onServiceFailure } = this.#settings;
    const entries = Object.entries(policies).map(([name, policy]) => [
      name,
      { ...policy, onStoreFailure: onServiceFailure ?? policy.onStoreFailure },
    ]);
    if (entries.length === 0) return;
    const options = { policies: Object.fromEntries(entries), defaultPolicy, region };
    const onWarning = (warning: Warning) => {
      // The client reports this one itself.
      if (warning.code !== EXACT_KEY_WARNING.code) this.#telemetry.onWarning?.(warning);
    };
    this.#fallback = this.#createFallback?.({ ...options, telemetry: { onWarning } });
  }
}

function noPolicies(): TidegateError {
  const message = "the service sent no policies; check the permissions of the client's token";
  return new TidegateError("UNKNOWN_POLICY", message, { field: "policy" });
}

function nameOf({ policy, key, plan, limits }: CheckRequest): string {
  return countedKey(JSON.stringify([policy, key, plan, limits]));
}

/** Returns the decision of a peek if it is a denial. */
export function denialOf({
  limits,
  plan,
  override,
  estimated,
  ...decision
}: KeyStatus): Decision | undefined {
  return decision.allowed ? undefined : decision;
}
