// The catalog: the policies as a client receives them, for its headers and its fallback. It has no overrides, because
// their keys may be secret or personal.

import { hash } from "node:crypto";
import type { Limiter, PolicyOptions } from "tidegate";
import { DEFAULT_ON_STORE_FAILURE, writtenLimits } from "tidegate/internal/options";
import type { PolicySet } from "tidegate-control";
import * as v from "valibot";
import { type Caller, PERMISSIONS } from "../../access/caller.ts";
import { about, optionalOf, resource, text } from "../../base/json-schemas.ts";

export const catalogSchema = resource(
  "Catalog",
  {
    version: text(),
    policies: about(
      v.record(text(), v.unknown()),
      "The policies by name, in the form of the configuration file.",
    ),
    limits: optionalOf(
      v.unknown(),
      'The limits by policy and then by plan, with the standard limits under "". They have the form of the ' +
        "library's describe(), plus their `id`.",
    ),
    defaultPolicy: v.optional(text()),
    region: v.optional(text()),
  },
  "The policies for which the caller has a permission, without their overrides. The catalog is absent " +
    "if the `catalogVersion` of the request is current.",
);

/** The part of a catalog that is cached and versioned. withLimits() completes it. */
interface BaseCatalog {
  /** A hash of the rest, so nodes with equal policies have the same version. */
  readonly version: string;
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly defaultPolicy: string | undefined;
  readonly region: string | undefined;
}

const VERSION_LENGTH = 16;
/** In `limits`, the name under which a policy has its own limits, beside those of its plans. */
const NO_PLAN = "";

/** The last catalog of each caller. It is valid until the policies are replaced. */
const cache = new WeakMap<
  Caller,
  { readonly policySet: PolicySet; readonly catalog: BaseCatalog }
>();

/** Returns the policies for which the caller has any permission. */
export function catalogFor(policySet: PolicySet, caller: Caller): BaseCatalog {
  const cached = cache.get(caller);
  if (cached?.policySet === policySet) return cached.catalog;

  const created = createCatalog(policySet, caller);
  cache.set(caller, { policySet, catalog: created });
  return created;
}

/** Adds the limits as plain numbers, for clients that cannot read the form of the configuration file. */
export function withLimits(
  base: BaseCatalog,
  limiter: Limiter,
): v.InferOutput<typeof catalogSchema> {
  const limits = Object.entries(base.policies).map(([name, options]) => [
    name,
    describePlans(limiter, name, options),
  ]);
  return { ...base, limits: Object.fromEntries(limits) };
}

/** Returns the limits of a policy by plan. */
function describePlans(limiter: Limiter, name: string, options: PolicyOptions): object {
  const describe = (plan: string | undefined) => {
    // Both lists have the same order. Only the written limits still have their name and start as configured.
    const written = writtenLimits(name, options, { plan });
    return limiter.describe(name, undefined, { plan }).limits.map((limit, index) => {
      const configured: { name?: string | undefined; start?: unknown } | undefined = written[index];
      return { ...limit, id: configured?.name, start: configured?.start };
    });
  };

  const byPlan = new Map<string, object>();
  for (const plan of Object.keys(options.plans ?? {})) {
    try {
      byPlan.set(plan, describe(plan));
    } catch {
      // Under gossip, only an override can choose a plan, so the limiter rejects it here.
    }
  }
  byPlan.set(NO_PLAN, describe(undefined));
  return Object.fromEntries(byPlan);
}

function createCatalog(
  { policies, defaultPolicy, region }: PolicySet,
  caller: Caller,
): BaseCatalog {
  const visible = Object.keys(policies)
    .filter((name) => PERMISSIONS.some((permission) => caller.may(permission, name)))
    .sort();
  const content = {
    policies: Object.fromEntries(visible.map((name) => [name, pickClientOptions(policies[name]!)])),
    defaultPolicy: visible.find((name) => name === defaultPolicy),
    region,
  };

  const version = hash("sha256", JSON.stringify(content)).slice(0, VERSION_LENGTH);
  return { version, ...content };
}

/** Any other option that the policy lacks is undefined in the result, and so absent from its JSON. */
function pickClientOptions(policy: PolicyOptions): PolicyOptions {
  const { limits, plans, shadow, nearLimit, blockFor, idTtl, onStoreFailure, regions } = policy;
  return {
    limits,
    plans,
    shadow,
    nearLimit,
    blockFor,
    idTtl,
    // An older client would take a missing value for "allow".
    onStoreFailure: onStoreFailure ?? DEFAULT_ON_STORE_FAILURE,
    regions,
  } as PolicyOptions;
}
