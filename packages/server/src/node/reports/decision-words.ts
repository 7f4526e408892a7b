// The sentences in which `explain` describes a decision, and the origin of its numbers.

import { type CoordinationName, type Cost, isCounted, type KeyStatus } from "tidegate";
import { isBlocked } from "tidegate/internal/options";
import { formatCost, formatDuration, formatNumber } from "../../base/words.ts";
import type { OverrideEntry } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";

const BLOCKERS = "by a call to block() or by an earlier denial (blockFor)";
const ONLY_HELD = "The units it needs are reserved, and may be released at any time.";
const ESTIMATED =
  "The numbers are estimates: each node allows some units on credit, and this count may lack them. " +
  "So a node may decide differently.";

/** For example: 'Denied: the limit "minute" has 0 of 100 left. Allowed again in 12s.' */
export function summarizeDecision(
  decision: KeyStatus,
  cost: Cost,
  override: OverrideEntry | undefined,
): string {
  const { allowed, shadow, retryAfterMs, onlyHeld } = decision;
  const reason = describeReason(decision, cost, override);

  if (allowed && shadow) return `Allowed only because of shadow mode: ${reason}.`;
  if (allowed) return `Allowed: ${reason}.`;
  if (!isCounted(decision)) return `Denied: ${reason}.`;
  if (onlyHeld) return `Denied: ${reason}. ${ONLY_HELD}`;
  if (retryAfterMs === null) return `Denied: ${reason}. Retrying will not help.`;
  return `Denied: ${reason}. Allowed again in ${formatDuration(retryAfterMs)}.`;
}

/** For a denial under a plan or grants that the next request may replace, as it does after a payment. */
export function summarizeLastTerms(decision: KeyStatus, cost: Cost): string {
  const known =
    `Over its limit as of its last request: ${describeReason(decision, cost, undefined)}. ` +
    "If its plan or grants have changed since, its next request may pass.";
  return decision.onlyHeld ? `${known} ${ONLY_HELD}` : known;
}

function describeReason(
  decision: KeyStatus,
  cost: Cost,
  override: OverrideEntry | undefined,
): string {
  if (override?.blocked) return "an override blocks the key";
  if (override?.unlimited) return "an override makes the key unlimited";
  if (decision.source === "overload") return "this node is overloaded";

  if (!isCounted(decision)) {
    if (decision.retryAfterMs === null) return "the request costs more than the limit";
    return `the policy ${decision.allowed ? "allows" : "denies"} requests while the store is unavailable`;
  }
  if (isBlocked(decision)) return `the key is blocked, ${BLOCKERS}`;

  const { limitName, limit, remaining, soft, estimated } = decision;
  const units = `${estimated && remaining > 0 ? "at most " : ""}${formatNumber(remaining)}`;
  const left = `the ${soft ? "soft " : ""}limit "${limitName}" has ${units} of ${formatNumber(limit)} left`;
  return cost === 1 ? left : `${left}, and the request costs ${formatCost(cost)}`;
}

/** For a block that the decision does not name, because a limit has a longer wait. */
export function describeHiddenBlock(remainingMs: number): string {
  return (
    `The key is also blocked for ${formatDuration(remainingMs)}, ${BLOCKERS}. Raising the limit will not ` +
    "lift the block."
  );
}

/** Says where the numbers are from, and how old they may be. */
export function describeFreshness(
  { gossip }: ServiceNode,
  decision: KeyStatus,
  coordination: CoordinationName,
  overrideDecides: boolean,
): string {
  if (overrideDecides) return "The override decides; no count is needed.";
  if (!isCounted(decision)) return "The counts are unknown until the store answers.";
  if (decision.source === "fallback") {
    return "Counted by this node alone, because the store is unavailable.";
  }
  if (decision.source === "cache") {
    return "From an earlier denial that this node has cached, because the store is unavailable.";
  }

  if (coordination === "gossip" && gossip !== undefined) {
    const { reachable, nodes, lagMs } = gossip.readiness();
    const age = `From the counts of ${reachable} of ${nodes} nodes, at most ${formatDuration(lagMs)} old.`;
    return decision.estimated ? `${age} ${ESTIMATED}` : age;
  }
  if (coordination === "local" || coordination === "gossip") {
    return "Current, from the memory of this node. Each node counts alone.";
  }
  return decision.estimated ? ESTIMATED : "Read from the store just now.";
}
