// The header fields of a response that several policies or middlewares have decided.

import type { Decision } from "../../../decisions/decision.ts";
import type { PolicyDescription } from "../../../limiter.ts";
import { groupBy } from "../../../platform/es2024.ts";
import type { RateLimitHeaders } from "./rate-limit-headers.ts";

/** A decision and its header fields. */
export interface DecisionHeaders {
  readonly decision: Decision;
  readonly headers: RateLimitHeaders;
}

/** Describes a list of policies as one. If limits have the name in the decision, only the deciding one is listed. */
export function combineDescriptions(
  descriptions: readonly PolicyDescription[],
  decision: Decision,
): PolicyDescription {
  if (descriptions.length === 1) return descriptions[0]!;
  const enforced = descriptions.filter(({ shadow }) => !shadow);
  const limits = enforced.flatMap((policy) =>
    policy.limits.filter(
      ({ name }) => policy.name === decision.policy || name !== decision.limitName,
    ),
  );
  return { name: decision.policy, limits, shadow: enforced.length === 0 };
}

/**
 * Merges the fields of several middlewares. Those of draft 11 are lists, so each policy adds its items. For items of
 * one name, and for all other fields, a denial wins, or else the decision with the fewest remaining units.
 */
export function combineHeaders(answers: readonly DecisionHeaders[]): RateLimitHeaders {
  if (answers.length === 1) return answers[0]!.headers;
  const room = ({ decision }: DecisionHeaders) => (decision.allowed ? decision.remaining : -1);
  const tightest = (some: readonly DecisionHeaders[]): RateLimitHeaders =>
    Object.assign({}, ...some.toSorted((a, b) => room(b) - room(a)).map(({ headers }) => headers));
  const lists = answers.filter(({ headers }) => headers.RateLimit?.startsWith('"'));
  if (lists.length === 0) return tightest(answers);
  // Some clients, such as huggingface_hub, read only the first item.
  lists.sort((a, b) => Number(a.decision.allowed) - Number(b.decision.allowed));
  const byName = groupBy(lists, ({ decision }) => decision.limitName);
  return {
    ...tightest(answers),
    "RateLimit-Policy": [...new Set(lists.map(({ headers }) => headers["RateLimit-Policy"]))].join(
      ", ",
    ),
    RateLimit: [...byName.values()].map((same) => tightest(same).RateLimit).join(", "),
  };
}
