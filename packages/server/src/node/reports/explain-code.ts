// Qualifies an explanation if its policy is from the code of an application. This node only reads the application's
// Redis, so its numbers may differ from those that the application's processes see.

import type { PublishedPolicy } from "tidegate-control";
import { listFirstNames } from "../../base/words.ts";
import type { ServiceNode } from "../service-node.ts";
import type { Explanation } from "./explanation-resources.ts";

const DECISION_FIELDS = [
  "closedPeriods",
  "lastDenial",
  "allowed",
  "limitName",
  "retryAfterMs",
  "allowedAt",
  "onlyHeld",
  "mayHaveNewTerms",
  "isUnused",
  "isPlanAssumed",
  "estimated",
  "source",
] as const;

/** Removes the decision and the numbers, unless the application would have the same. */
export function qualifyForApplication(node: ServiceNode, explanation: Explanation): Explanation {
  const { policies } = node.control;
  const published = policies.published.get(explanation.policy);
  if (published === undefined) return explanation;

  const names = listFirstNames(published.applications);
  // If our configuration file has a policy of the same name, that one is in force here, and not the published one.
  const code = policies.publishedPolicyOf(explanation.policy);
  const isReplacedByFile = code === undefined;
  if (isReplacedByFile) {
    const note = `This policy is from the configuration file. The one in the code of ${names} may differ.`;
    return { ...explanation, freshness: `${explanation.freshness} ${note}` };
  }

  const aboutChanges = code.isRunning
    ? `Blocks and other changes apply only to the processes of ${names} that have joined.`
    : `No process of ${names} is connected, but blocks and other changes apply as soon as one joins.`;
  const reason = whyDecisionIsUnknown(node, code, explanation);
  if (reason === undefined) {
    // A block decides without the counts, which this node may be unable to read.
    const lacksCounts =
      whyLimitsAreUnknown(code) ?? whyCountsAreUnknown(node, code, explanation.policy);
    const limits = lacksCounts ? [] : explanation.limits;
    return { ...explanation, limits, freshness: `${explanation.freshness} ${aboutChanges}` };
  }

  const known = withoutDecision(explanation);
  return {
    ...known,
    summary: `Unknown: ${reason}.`,
    limits: [],
    // The key may have a limit that this node lacks.
    recent: known.recent && { ...known.recent, remedy: undefined },
    freshness: `For the numbers, call limiter.peek() in the application. ${aboutChanges}`,
  };
}

function withoutDecision(explanation: Explanation): Explanation {
  const rest = { ...explanation };
  for (const field of DECISION_FIELDS) delete rest[field];
  return rest;
}

/** Returns why this node cannot tell the application's decision; undefined if it can. */
function whyDecisionIsUnknown(
  node: ServiceNode,
  code: PublishedPolicy,
  { policy, override, source }: Explanation,
): string | undefined {
  // Only an override from a change at run time has an origin. Code cannot lift such a block, unless it
  // is that of a bare "*".
  const isBlockedByOperator =
    override?.blocked && override.origin !== undefined && override.key !== "*";
  if (isBlockedByOperator) return undefined;

  const aboutLimits = whyLimitsAreUnknown(code);
  if (aboutLimits !== undefined) return aboutLimits;

  // Such an override decides without any count.
  if (override?.blocked || override?.unlimited) return undefined;

  const aboutCounts = whyCountsAreUnknown(node, code, policy);
  if (aboutCounts !== undefined) return aboutCounts;
  if (source !== "store" && source !== "credit") {
    return "this node cannot read the counts from Redis now";
  }
  return undefined;
}

/** Returns why this node cannot tell the limits that the application gives a key; undefined if it can. */
export function whyLimitsAreUnknown(code: PublishedPolicy): string | undefined {
  if (code.differs) return "the nodes have different versions of this policy";
  if (code.setsOverrides) {
    return "the code calls setOverride(), and may give this key other limits";
  }
  return undefined;
}

/** Returns why this node cannot read the application's counts; undefined if it can. */
export function whyCountsAreUnknown(
  { control, configuration }: ServiceNode,
  code: PublishedPolicy,
  policy: string,
): string | undefined {
  const { coordination, definition } = control.policies.byName.get(policy)!;
  if (coordination === "local" || coordination === "gossip") {
    return `the counts are in the memory of the application (coordination ${coordination})`;
  }
  if (code.hasHashTag) {
    return "only the application can locate the counts, because its store has a hashTag";
  }
  if (definition.regions && code.regions.some((region) => region !== configuration.region)) {
    return "the limits depend on the region, and a process is in a different region from this node";
  }
  return undefined;
}
