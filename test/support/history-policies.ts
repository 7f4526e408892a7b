// Draws the policies of random histories (see histories.ts). A restarted limiter parses its policies again, so the
// options of each policy are remembered. Recorded seeds depend on the shape of these arbitraries.

import type { Limit } from "tidegate";
import { createPolicy, type Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { PolicyOptions } from "../../packages/tidegate/src/policy/policy-options.ts";
import { isQuota } from "../../packages/tidegate/src/policy/thresholds.ts";
import { withChoice } from "../../packages/tidegate/test/support/with-choice.ts";
import { fc } from "./fast-check.ts";
import { windowArbitrary } from "./history-limits.ts";
import { nameTwins } from "./name-twins.ts";

type Blocks = fc.Arbitrary<Pick<PolicyOptions, "blockFor">>;

export const NO_BLOCKS: Blocks = fc.constant({});
export const SOME_BLOCKS: Blocks = fc.oneof(
  { arbitrary: NO_BLOCKS, weight: 3 },
  { arbitrary: windowArbitrary.map((blockFor) => ({ blockFor })), weight: 1 },
);

export function policyArbitrary(
  name: string,
  limits: fc.Arbitrary<Limit[]>,
  blocks: Blocks,
): fc.Arbitrary<Policy> {
  return fc
    .tuple(
      limits.filter(haveDifferentNames),
      fc.oneof(
        { arbitrary: fc.constant(false), weight: 9 },
        { arbitrary: fc.constant(true), weight: 1 },
      ),
      blocks,
    )
    .map(([list, shadow, block]) => {
      return policyOf(name, { limits: nameTwins(list), shadow, ...block, idTtl: "5s" });
    });
}

function haveDifferentNames(limits: readonly Limit[]): boolean {
  const names = limits.flatMap(({ name }) => name ?? []);
  return new Set(names).size === names.length;
}

const optionsByPolicy = new WeakMap<Policy, PolicyOptions>();

/** Creates a policy of a history, and remembers its options for `optionsOf`. */
export function policyOf(name: string, drawn: PolicyOptions, choice = ""): Policy {
  const options = { ...drawn, thresholds: thresholdsOf(createPolicy(name, drawn)) };
  const policy = withChoice(createPolicy(name, options), choice);
  optionsByPolicy.set(policy, options);
  return policy;
}

/** Returns the options from which a policy of a history was made. */
export function optionsOf(policy: Policy): PolicyOptions {
  return optionsByPolicy.get(policy)!;
}

/** Gives thresholds to about half of the quotas: those of an even size. A random draw would invalidate the seeds. */
function thresholdsOf({ limits, limitNames }: Policy) {
  const watched = limitNames.filter((_, at) => isQuota(limits[at]!) && limits[at]!.limit % 2 === 0);
  return Object.fromEntries(watched.map((limitName) => [limitName, [0.5, 1]]));
}
