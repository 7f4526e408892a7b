// Describes a decision, for `tidegate check`.

import { type Cost, type Decision, isCounted, type Source } from "tidegate";
import { MAX_UNITS } from "tidegate/internal/options";
import { sayCost, sayDuration, sayNumber, sayPercent } from "../../base/words.ts";

/** The sources that a sentence names. */
const SOURCES: Partial<Record<Source, string>> = {
  lease: "from this node's lease",
  fallback: "using this node's own count, because the store is unavailable",
  "fail-open": "not counted, because the store is unavailable",
  "fail-closed": "because the store is unavailable",
  overload: "because the service is overloaded",
};

export function isDecision(body: unknown): body is Decision {
  const { allowed, limit, remaining, resetAfterMs } = Object(body);
  return typeof allowed === "boolean" && [limit, remaining, resetAfterMs].every(Number.isFinite);
}

/** Returns a sentence, and a line for each limit if there are several. */
export function sayDecision(decision: Decision, cost: Cost = 1): string {
  const { allowed, limits = [] } = decision;
  const lines = limits.map((limit) => `\n  ${limit.name}: ${sayLeft(limit)}${sayReset(limit)}`);
  const sentence = allowed ? sayAllowed(decision) : sayDenied(decision, cost);
  return sentence + (lines.length > 1 ? lines.join("") : "");
}

function sayAllowed(decision: Decision): string {
  const { delayMs, soft, nearLimit, shadow, source, crossed = [] } = decision;
  if (!isCounted(decision)) return `allowed, ${SOURCES[source]} (${sayWhose(decision)})`;
  const parts = [
    delayMs > 0 ? `allowed after a wait of ${sayDuration(delayMs)}` : "allowed",
    soft && "above a soft limit",
    shadow && "only because the policy is in shadow mode",
    SOURCES[source],
    isUnlimited(decision) ? "no limit" : sayLeft(decision),
    nearLimit && !shadow && "near the limit",
    ...crossed.map(
      (crossing) => `reached ${sayPercent(crossing.threshold)} of ${crossing.limitName}`,
    ),
  ];
  return `${parts.filter(Boolean).join(", ")}${sayReset(decision)} (${sayWhose(decision)})`;
}

function sayDenied(decision: Decision, cost: Cost): string {
  const { retryAfterMs, resetAfterMs, limit } = decision;
  const of = sayWhose(decision);
  if (isBlocked(decision)) {
    const endMs = retryAfterMs ?? resetAfterMs;
    const end = endMs === 0 ? "" : ` for ${sayDuration(endMs)}`;
    const above = `; after that, ${sayCost(cost)} is above its limits`;
    return `denied, the key is blocked${end}${retryAfterMs === null && endMs > 0 ? above : ""} (${of})`;
  }
  if (retryAfterMs === null) {
    const above = `${sayCost(cost)} is above the limit of ${sayNumber(limit)}`;
    return `denied, and retrying will not help: ${above} (${of})`;
  }
  const parts = [
    "denied",
    SOURCES[decision.source],
    decision.onlyHeld && "the units it needs are reserved for now",
    `retry in ${sayDuration(retryAfterMs)}`,
  ];
  const left = isCounted(decision) ? `: ${sayLeft(decision)}` : "";
  return `${parts.filter(Boolean).join(", ")} (${of}${left})`;
}

function sayReset({ resetAfterMs }: Pick<Decision, "resetAfterMs">): string {
  return resetAfterMs > 0 ? `, full again in ${sayDuration(resetAfterMs)}` : "";
}

function sayLeft({ remaining, limit }: Pick<Decision, "remaining" | "limit">): string {
  return `${sayNumber(remaining)} of ${sayNumber(limit)} remaining`;
}

/** Returns the policy, and the limit if it has a name of its own. */
function sayWhose(decision: Decision): string {
  const { policy, limitName } = decision;
  const own = limitName === policy || isBlocked(decision) || isUnlimited(decision);
  return own ? policy : `${policy}, ${limitName}`;
}

/** Returns whether the key is blocked. Only then is its limit 0. */
function isBlocked({ limit, limitName }: Decision): boolean {
  return limit === 0 && limitName === "blocked";
}

function isUnlimited({ limit, remaining, limitName }: Decision): boolean {
  return limitName === "unlimited" && limit === MAX_UNITS && remaining === limit;
}
