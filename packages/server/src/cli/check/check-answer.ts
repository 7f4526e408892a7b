// Describes a decision, for `tidegate check`.

import { type Cost, type Decision, isCounted, type KeyStatus, type Source } from "tidegate";
import { isBlocked, MAX_UNITS } from "tidegate/internal/options";
import { formatCost, formatDuration, formatNumber, formatPercent } from "../../base/words.ts";

/** The phrase for each source of a decision that is worth mentioning. */
const SOURCES: Partial<Record<Source, string>> = {
  credit: "estimated by this node",
  fallback: "using this node's own count, because the store is unavailable",
  "fail-open": "not counted, because the store is unavailable",
  "fail-closed": "because the store is unavailable",
  overload: "because the service is overloaded",
};

export function isDecision(body: unknown): body is Decision {
  if (typeof body !== "object" || body === null) return false;
  const { allowed, limit, remaining, resetAfterMs }: Partial<Decision> = body;
  return typeof allowed === "boolean" && [limit, remaining, resetAfterMs].every(Number.isFinite);
}

/**
 * Returns a sentence, and a line for each limit if there are several. The sentence is a list of phrases, with the
 * policy in parentheses: "allowed, 4 of 5 remaining, full again in 12s (login)".
 */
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
  if (!isCounted(decision)) return `allowed, ${SOURCES[source]} (${namePolicyAndLimit(decision)})`;

  const phrases = [delayMs > 0 ? `allowed after a wait of ${formatDuration(delayMs)}` : "allowed"];
  if (soft) phrases.push("above a soft limit");
  if (shadow) phrases.push("only because the policy is in shadow mode");
  if (SOURCES[source]) phrases.push(SOURCES[source]);
  phrases.push(isUnlimited(decision) ? "no limit" : describeRemaining(decision));
  if (nearLimit && !shadow) phrases.push("near the limit");
  for (const { threshold, limitName } of crossed) {
    phrases.push(`reached ${formatPercent(threshold)} of ${limitName}`);
  }
  return `${phrases.join(", ")}${describeReset(decision)} (${namePolicyAndLimit(decision)})`;
}

function describeDenied(decision: Decision, cost: Cost): string {
  const { retryAfterMs, limit, source } = decision;
  const names = namePolicyAndLimit(decision);
  if (isBlocked(decision)) return `denied, ${describeBlock(decision, cost)} (${names})`;
  if (retryAfterMs === null) {
    const reason = `${formatCost(cost)} is above the limit of ${formatNumber(limit)}`;
    return `denied, and retrying will not help: ${reason} (${names})`;
  }

  const phrases = ["denied"];
  if (SOURCES[source]) phrases.push(SOURCES[source]);
  if (decision.onlyHeld) phrases.push("the units it needs are reserved for now");
  phrases.push(`retry in ${formatDuration(retryAfterMs)}`);
  const remaining = isCounted(decision) ? `: ${describeRemaining(decision)}` : "";
  return `${phrases.join(", ")} (${names}${remaining})`;
}

/** `retryAfterMs` is null if the cost would not fit even after the block. A block without an end has the time 0. */
function describeBlock({ retryAfterMs, resetAfterMs }: Decision, cost: Cost): string {
  const remainingMs = retryAfterMs ?? resetAfterMs;
  if (remainingMs === 0) return "the key is blocked";

  const block = `the key is blocked for ${formatDuration(remainingMs)}`;
  const neverFits = retryAfterMs === null;
  return neverFits ? `${block}; after that, ${formatCost(cost)} is above its limits` : block;
}

function describeReset({ resetAfterMs }: Pick<Decision, "resetAfterMs">): string {
  return resetAfterMs > 0 ? `, full again in ${formatDuration(resetAfterMs)}` : "";
}

function describeRemaining({ remaining, limit }: Pick<Decision, "remaining" | "limit">): string {
  return `${formatNumber(remaining)} of ${formatNumber(limit)} remaining`;
}

/** Returns the policy, and the limit if it has a name of its own. */
function namePolicyAndLimit(decision: Decision): string {
  const { policy, limitName } = decision;
  const isPolicyEnough = limitName === policy || isBlocked(decision) || isUnlimited(decision);
  return isPolicyEnough ? policy : `${policy}, ${limitName}`;
}

/** A key with an unlimited override gets this stand-in for a limit. A real limit may have the same name. */
function isUnlimited({ limit, remaining, limitName }: Decision): boolean {
  return limitName === "unlimited" && limit === MAX_UNITS && remaining === limit;
}
