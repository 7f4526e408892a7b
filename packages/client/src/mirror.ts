// The client's copy of the service's policies, as a limiter in memory. It describes limits without a call, and decides
// while the service is unavailable.

import {
  type CheckRequest,
  createLimiter,
  type Decision,
  type KeyStatus,
  type LimitChoice,
  type Limiter,
  type PolicyDescription,
  type PolicyOptions,
  type Store,
  type Telemetry,
  TidegateError,
} from "tidegate";
import { fieldsOf } from "tidegate/internal";
import { countedKey, messageOf } from "tidegate/validation";
import type { ClientSettings } from "./client-options.ts";
import { createFallbackStore, createSheddingStore } from "./fallback-store.ts";
import type { BatchAnswer, PolicyCatalog } from "./protocol.ts";

/** Keys whose override is remembered. A forgotten one returns with the next answer for its key. */
const MAX_OVERRIDES = 10_000;

export class Mirror {
  /** Version of the catalog; undefined until the service has sent one. */
  version: string | undefined;
  #shedding: Limiter | undefined;
  #limiter: Limiter | undefined;
  readonly #settings: ClientSettings;
  readonly #telemetry: Telemetry;
  /** Keeps the counts of the fallback when the policies change. */
  readonly #store: Store;
  readonly #overrides = new Map<string, PolicyDescription>();

  constructor(settings: ClientSettings, telemetry: Telemetry) {
    this.#settings = settings;
    this.#telemetry = telemetry;
    this.#store = createFallbackStore(settings.expectedClients ?? 1);
    this.#open(Object.entries(settings.initialPolicies ?? {}), {});
  }

  /** Decides by `onStoreFailure`. */
  get limiter(): Limiter {
    if (this.#limiter !== undefined) return this.#limiter;
    const message = "the service has sent no policy; check the rights of the client's token";
    throw new TidegateError("UNKNOWN_POLICY", message, { field: "policy" });
  }

  /** Returns the denial of a request that was shed. Undefined if it needs none, as under a shadow policy. */
  async shed(request: CheckRequest): Promise<Decision | undefined> {
    if (this.#shedding === undefined) return undefined;
    return denialOf(await this.#shedding.peek(fieldsOf(request)));
  }

  /** Whether the client has no information about this policy, not even that it does not exist. */
  lacks(policy = ""): boolean {
    return (
      this.version === undefined && !Object.hasOwn(this.#settings.initialPolicies ?? {}, policy)
    );
  }

  update(catalog: PolicyCatalog): void {
    if (catalog.version === this.version) return;
    this.version = catalog.version;
    try {
      this.#open(Object.entries(catalog.policies), catalog);
    } catch (error) {
      const message = `The client cannot read the policies of the service; update it: ${messageOf(error)}`;
      this.#telemetry.warned?.({ code: "TIDEGATE_CLIENT_OUTDATED", message });
    }
  }

  /** See Limiter.describe(). */
  describe(policy: string, key?: string, choice?: LimitChoice): PolicyDescription {
    if (this.lacks(policy)) return { name: policy, limits: [], shadow: false };
    const common = this.limiter.describe(policy, key, choice);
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

  #open(
    policies: readonly [string, PolicyOptions][],
    { defaultPolicy, region = "" }: Partial<PolicyCatalog>,
  ): void {
    if (policies.length === 0) return;
    const { onServiceFailure: onStoreFailure } = this.#settings;
    const entries = policies.map(([name, one]) => [
      name,
      { ...one, onStoreFailure: onStoreFailure ?? one.onStoreFailure },
    ]);
    const options = {
      policies: Object.fromEntries(entries),
      region,
      defaultPolicy,
    };
    this.#limiter = createLimiter<string>({ ...options, store: this.#store });
    this.#shedding = createLimiter<string>({ ...options, store: createSheddingStore() });
  }
}

function nameOf({ policy, key, plan, limits }: CheckRequest): string {
  return countedKey(JSON.stringify([policy, key, plan, limits]));
}

/** Returns the decision of a peek if it is a denial. */
export function denialOf({
  limits,
  plan,
  ownLimits,
  override,
  candidate,
  ...decision
}: KeyStatus): Decision | undefined {
  return decision.allowed ? undefined : decision;
}
