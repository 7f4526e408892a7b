// Lists the grants of one key for `explain`. A grant gives a key extra units in a calendar window.

import { countedKey } from "tidegate/internal/options";
import { contextOf, findRaised } from "tidegate/internal/service";
import { showChangeInWords } from "../changes/change-states.ts";
import type { ServiceNode } from "../service-node.ts";
import type { Explanation } from "./explanation-resources.ts";
import type { PolicyRequest } from "./key-limits.ts";

/** Returns the changes that made the grants in force; undefined if there are none. */
export function listGrants(node: ServiceNode, request: PolicyRequest): Explanation["grants"] {
  const { limiter, control } = node;
  const { policy, key } = request;
  const { entries } = contextOf(limiter);
  const { log } = control.changes;
  const nowUs = entries.clock.now();
  const { limits, fixed } = entries.target(entries.find(policy), request);

  const grants = [...entries.grants.of(policy, key)].flatMap(([grantId, grant]) => {
    const change = log.inForce(
      { kind: "grant", policy, key: countedKey(log.hashKey(policy, key)), grantId },
      nowUs / 1_000,
    );
    if (change === undefined) return [];

    const raisesNothing = !fixed && findRaised(limits, grant, nowUs) < 0;
    const caveat = raisesNothing
      ? ", but it raises none of the key's limits in their present period"
      : "";
    return { ...showChangeInWords(node, change), summary: change.summary + caveat };
  });
  return grants.length > 0 ? grants : undefined;
}
