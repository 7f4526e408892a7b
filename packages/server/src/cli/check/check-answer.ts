// Describes a decision, for `tidegate check`.

import { type Cost, type Decision, isCounted, type KeyStatus, type Source } from "tidegate";
import { isBlocked, MAX_UNITS } from "tidegate/internal/options";
import { formatCost, formatDuration, formatNumber, formatPercent } from "../../base/words.ts";

/** The sources that a sentence names. */
const SOURCES: Partial<Record<Source, string>> = {
  credit: "estimated by this node",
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
export function describeDecision(
  decision: Decision & Pick<KeyStatus, "estimated">,
  cost: Cost = 1,
): string {
  const { allowed, limits = [] } = decision;
  const lines = limits.map(
    (limit) => `\n  ${limit.name}: ${describeRemaining(limit)}${describeReset(limit)}`,
  );
  const sentence = allowed ? describeAllowed(decision) : describeDenied(decision, cost);
  const note = decision.estimated ? "; the numbers are estimates" : "";
  return sentence + note + (lines.length > 1 ? lines.join("") : "");
}

function describeAllowed(decision: Decision): string {
  const { delayMs, soft, nearLimit, shadow, source, crossed = [] } = decision;
  if (!isCounted(decision)) return `allowed, ${SOURCES[source]} (${describeOwner(decision)})`;
  const parts = [
    delayMs > 0 ? `allowed after a wait of ${formatDuration(delayMs)}` : "allowed",
    soft && "above a soft limit",
    shadow && "only because the policy is in shadow mode",
    SOURCES[source],
    isUnlimited(decision) ? "no limit" : describeRemaining(decision),
    nearLimit && !shadow && "near the limit",
    ...crossed.map(
      (crossing) => `reached ${formatPercent(crossing.threshold)} of ${crossing.limitName}`,
    ),
  ];
  return `${parts.filter(Boolean).join(", ")}${describeReset(decision)} (${describeOwner(decision)})`;
}

function describeDenied(decision: Decision, cost: Cost): string {
  const { retryAfterMs, resetAfterMs, limit } = decision;
  const of = describeOwner(decision);
  if (isBlocked(decision)) {
    const endMs = retryAfterMs ?? resetAfterMs;
    const end = endMs === 0 ? "" : ` for ${formatDuration(endMs)}`;
    const above = `; after that, ${formatCost(cost)} is above its limits`;
    return `denied, the key is blocked${end}${retryAfterMs === null && endMs > 0 ? above : ""} (${of})`;
  }
  if (retryAfterMs === null) {
    const above = `${formatCost(cost)} is above the limit of ${formatNumber(limit)}`;
    return `denied, and retrying will not help: ${above} (${of})`;
  }
  const parts = [
    "denied",
    SOURCES[decision.source],
    decision.onlyHeld && "the units it needs are reserved for now",
    `retry in ${formatDuration(retryAfterMs)}`,
  ];
  const left = isCounted(decision) ? `: ${describeRemaining(decision)}` : "";
  return `${parts.filter(Boolean).join(", ")} (${of}${left})`;
}

function describeReset({ resetAfterMs }: Pick<Decision, "resetAfterMs">): string {
  return resetAfterMs > 0 ? `, full again in ${formatDuration(resetAfterMs)}` : "";
}

function describeRemaining({ remaining, limit }: Pick<Decision, "remaining" | "limit">): string {
  return `${formatNumber(remaining)} of ${formatNumber(limit)} remaining`;
}

/** Returns the policy, and the limit if it has a name of its own. */
function describeOwner(decision: Decision): string {
  const { policy, limitName } = decision;
  const own = limitName === policy || isBlocked(decision) || isUnlimited(decision);
  return own ? policy : `${policy}, ${limitName}`;
}

function isUnlimited({ limit, remaining, limitName }: Decision): boolean {
  return limitName === "unlimited" && limit === MAX_UNITS && remaining === limit;
}
