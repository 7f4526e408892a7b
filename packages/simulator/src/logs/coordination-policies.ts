// Derives a variant of a policy for each coordination, so that the replay of a log can compare them.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { COORDINATIONS, compilePolicy, POLICY_OPTIONS } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";

/** The compiler needs a name, and begins its messages with it. The user has never seen that name. */
const POLICY_NAME = "log";
const PATH_OF_POLICY = `policies.${POLICY_NAME}.`;

/** Returns the policy for each coordination that supports it, and a note on each of the others. */
export function listCoordinations(
  policy: PolicyOptions,
  coordinations: readonly CoordinationName[] = COORDINATIONS,
): { policies: Record<string, PolicyOptions>; notes: string[] } {
  const notes: string[] = [];
  const policies: Record<string, PolicyOptions> = {};
  for (const coordination of coordinations) {
    const options = optionsFor(coordination, policy);
    try {
      compilePolicy(POLICY_NAME, options, { coordination, region: "" });
      policies[coordination] = options;
    } catch (error) {
      notes.push(`"${coordination}" is left out: ${messageOf(error).replace(PATH_OF_POLICY, "")}`);
    }
  }
  return { policies, notes };
}

/**
 * Returns the policy without the settings of other coordinations. `blockFor` always stays, because it changes which
 * requests are denied: a coordination that lacks it must be left out, and not be compared without it.
 */
export function optionsFor(coordination: CoordinationName, policy: PolicyOptions): PolicyOptions {
  const entries = Object.entries(policy).filter(
    ([name]) =>
      name === "blockFor" || POLICY_OPTIONS[name as keyof PolicyOptions].includes(coordination),
  );
  return { ...Object.fromEntries(entries), limits: policy.limits, coordination };
}
