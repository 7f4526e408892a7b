// The policies as a client receives them. The catalog has no overrides, because their keys may be secret or personal.

import { hash } from "node:crypto";
import type { Limiter, PolicyOptions } from "tidegate";
import { writtenLimits } from "tidegate/internal/options";
import type { PolicySet } from "tidegate-control";
import * as v from "valibot";
import { type Caller, PERMISSIONS } from "../../access/caller.ts";
import { about, optionalOf, resource, text } from "../../base/json-schemas.ts";

export const catalog = resource(
  "Catalog",
  {
    version: text(),
    policies: about(
      v.record(text(), v.unknown()),
      "By name, in the form of the configuration file",
    ),
    limits: optionalOf(
      v.unknown(),
      'By policy and plan, "" for none: as in describe(), and with their `id`',
    ),
    defaultPolicy: v.optional(text()),
    region: v.optional(text()),
  },
  "The policies for which the caller has a permission, without overrides. Absent if catalogVersion is current.",
);

type Catalog = v.InferOutput<typeof catalog>;

const catalogs = new WeakMap<Caller, { readonly set: PolicySet; readonly catalog: Catalog }>();

/** Returns the policies for which the caller has a permission. Nodes with equal policies return the same `version`. */
export function buildCatalog(set: PolicySet, caller: Caller): Catalog {
  const known = catalogs.get(caller);
  if (known?.set === set) return known.catalog;
  const created = createCatalog(set, caller);
  catalogs.set(caller, { set, catalog: created });
  return created;
}

/** Adds the limits as plain numbers, for clients that cannot read the form of the configuration file. */
export function withLimits(known: Catalog, limiter: Limiter): Catalog {
  const limits = Object.entries(known.policies).map(([name, policy]) => {
    const options = policy as PolicyOptions;
    const describe = (plan?: string) => {
      const written = writtenLimits(name, options, { plan });
      return limiter.describe(name, undefined, { plan }).limits.map((limit, index) => {
        const { name: id, start }: { name?: string | undefined; start?: unknown } = written[index]!;
        return { ...limit, id, start };
      });
    };
    const plans = Object.keys(options.plans ?? {}).flatMap((plan) => {
      try {
        return [[plan, describe(plan)]];
      } catch {
        // Under gossip, only an override can choose a plan.
        return [];
      }
    });
    return [name, { ...Object.fromEntries(plans), "": describe() }];
  });
  return { ...known, limits: Object.fromEntries(limits) };
}

function createCatalog({ policies, defaultPolicy, region }: PolicySet, caller: Caller) {
  const names = Object.keys(policies).filter((name) =>
    PERMISSIONS.some((permission) => caller.may(permission, name)),
  );
  const content = {
    policies: Object.fromEntries(names.sort().map((name) => [name, define(policies[name]!)])),
    defaultPolicy: names.find((name) => name === defaultPolicy),
    region,
  };
  return { version: hash("sha256", JSON.stringify(content)).slice(0, 16), ...content };
}

function define(policy: PolicyOptions) {
  const { limits, plans, shadow, nearLimit, blockFor, idTtl, onStoreFailure, regions } = policy;
  return { limits, plans, shadow, nearLimit, blockFor, idTtl, onStoreFailure, regions };
}
