// Explains why a key is allowed or denied. Takes nothing.

import {
  type CheckRequest,
  type CoordinationName,
  type Cost,
  type Decision,
  isCounted,
  type KeyStatus,
  type Limit,
} from "tidegate";
import {
  countedKey,
  describeLimit,
  hasTrait,
  isBlocked,
  writtenLimits,
} from "tidegate/internal/options";
import { contextOf, findRaised, rememberedChoice } from "tidegate/internal/service";
import { findMisfit } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import { formatCost, formatDuration, formatNumber } from "../../base/words.ts";
import { showChange } from "../changes/edits.ts";
import type { History } from "../history-resources.ts";
import type { Explanation, Outlook, OverrideEntry } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { explainCode } from "./explain-code.ts";
import { showCode, showOverride } from "./policy-list.ts";
import { deniedCost, describeMissingDenials, recentDenials } from "./recent-denials.ts";

const BLOCKERS = "by a call to block() or by an earlier denial (blockFor)";
const ESTIMATED =
  "The numbers are estimates: each node allows some units on credit, and this count may lack them. " +
  "So a node may decide differently.";

/**
 * @param asked names a policy that exists. Its default cost is that of the key's denials.
 * @param history of the key, for its denials.
 */
export async function explain(
  node: ServiceNode,
  asked: Pick<Explanation, "policy" | "key" | "plan"> & { readonly cost?: Cost | undefined },
  history?: History,
): Promise<Explanation> {
  // If the store is down, the peek below shows that.
  const choice = await rememberedChoice(node.limiter, asked).catch(() => ({ limits: undefined }));
  const request = {
    ...asked,
    ...choice,
    cost: asked.cost ?? usualCost(node, { ...asked, ...choice }),
  };
  if (asked.cost === undefined && history?.key?.denied)
    request.cost = deniedCost(history.key, (await node.limiter.peek(request)).limits);
  const { policies } = node.control;
  const { revision, fileHash } = policies;
  const { overrides, coordination } = policies.byName.get(request.policy)!;
  const decision = await peekAllLimits(node, request);
  const { override: pattern, plan } = decision;
  const applied = pattern === undefined ? undefined : overrides.get(pattern);
  const override = applied && showOverride(policies, request.policy, applied);
  const isFixed = Boolean(applied?.unlimited || applied?.blocked);
  const { baseLimits, limits, present } = readLimits(
    node,
    { ...asked, plan, limits: choice.limits },
    applied,
  );
  const recent = history && recentDenials(history, applied?.blocked ? [] : present);
  const freshness = isFixed
    ? "The override decides; no count is needed."
    : describeFreshness(node, decision, coordination);
  const { retryAfterMs, source, estimated } = decision;
  const misfit = findMisfit(policies.keyFormsOf(request.policy), request.key, false);
  const note = misfit === undefined ? "" : ` This key cannot come from ${misfit}.`;
  const block = isFixed ? "" : await describeHiddenBlock(node, request, decision);
  const outlook = buildOutlook(decision, present);
  const isUnused = (!estimated && hasNoCounts(decision, outlook)) || undefined;
  return explainCode(node, {
    ...request,
    code: showCode(policies, request.policy),
    plan,
    recent,
    historyNote: history && describeMissingDenials(history),
    gaps: history?.gaps,
    summary:
      summarize(decision, describeReason(decision, request.cost, override)) +
      (isUnused ? " This key has no counts." : block) +
      note,
    ...outlook,
    allowedAt: retryAfterMs === null ? null : toIso(node.sharedClock.nowMs() + retryAfterMs),
    onlyHeld: decision.onlyHeld,
    definitions: limits,
    baseLimits,
    isUnused,
    estimated,
    blocked: decision.limitName === "blocked" || block !== "" || undefined,
    override,
    grants: listGrants(node, request),
    revision,
    fileHash,
    node: node.name,
    source,
    freshness,
  });
}

/** Returns the limits of a key as they are written, without and with its override, and as the limiter applies them. */
function readLimits(
  { limiter, control }: ServiceNode,
  { policy, key, plan, limits: own }: CheckRequest & { policy: string },
  override: Parameters<typeof writtenLimits>[3],
) {
  const { definition } = control.policies.byName.get(policy)!;
  const chosen = plan === undefined ? { limits: own } : { plan };
  const limits = writtenLimits(policy, definition, chosen, override);
  const described = limiter.describe(
    policy,
    key,
    override?.plan === undefined ? { plan, limits: own } : {},
  );
  // Both lists have the same order. An entry without a written limit is left out.
  const present = described.limits
    .slice(0, limits.length)
    .map((limit, index) => ({ ...limit, definition: limits[index]! }));
  return { baseLimits: writtenLimits(policy, definition, chosen), limits, present };
}

/** A denial on credit has only the limit that denies, so the other limits are read from the store. */
async function peekAllLimits({ limiter }: ServiceNode, request: CheckRequest): Promise<KeyStatus> {
  const status = await limiter.peek(request);
  if (status.source !== "credit") return status;
  const { limits } = await limiter.peek({ ...request, cost: 0 });
  if (limits.length <= status.limits.length) return status;
  return {
    ...status,
    limits: limits.map(
      (stored) => status.limits.find(({ name }) => name === stored.name) ?? stored,
    ),
  };
}

/** Returns 1, except for units with a limit of 0. Otherwise, every key of a plan without images would seem denied. */
function usualCost({ limiter }: ServiceNode, request: CheckRequest & { policy: string }): Cost {
  const { limits } = limiter.describe(request.policy, request.key, request);
  const cost: Record<string, number> = {};
  for (const { unit, limit } of limits) if (unit) cost[unit] = Math.min(cost[unit] ?? 1, limit);
  return Object.values(cost).includes(0) && limits.some(({ limit }) => limit > 0) ? cost : 1;
}

function listGrants(
  { limiter, control }: ServiceNode,
  request: CheckRequest & { policy: string },
): Explanation["grants"] {
  const { policy, key } = request;
  const { entries } = contextOf(limiter);
  const { log } = control.changes;
  const nowUs = entries.clock.now();
  const { limits, fixed } = entries.target(entries.find(policy), request);
  const grants = [...entries.grants.of(policy, key)].flatMap(([grantId, grant]) => {
    const change = log.inForce(
      { kind: "grant", policy, key: countedKey(key), grantId },
      nowUs / 1_000,
    );
    if (change === undefined) return [];
    const isIdle = !fixed && findRaised(limits, grant, nowUs) < 0;
    const but = isIdle ? ", but it raises none of the key's limits in their present period" : "";
    return { ...showChange(log, change), summary: change.summary + but };
  });
  return grants.length > 0 ? grants : undefined;
}

function hasNoCounts({ allowed, shadow, source }: Decision, { limits }: Outlook): boolean {
  const isKnown = limits.length > 0 && source !== "fallback";
  return (
    isKnown && allowed && !shadow && limits.every(({ remaining, limit }) => remaining === limit)
  );
}

/** A decision names only the longest wait. A request without a cost waits for nothing but a block. */
async function describeHiddenBlock(
  { limiter }: ServiceNode,
  request: CheckRequest,
  decision: Decision,
) {
  if ((decision.allowed && !decision.shadow) || isBlocked(decision)) return "";
  const free = await limiter.peek({ ...request, cost: 0 });
  if (!isBlocked(free)) return "";
  return (
    ` The key is also blocked for ${formatDuration(free.resetAfterMs)}, ${BLOCKERS}. Raising the limit will not ` +
    "lift the block."
  );
}

type ShownLimit = { readonly definition: Limit; readonly windowMs?: number };

function buildOutlook(decision: KeyStatus, limits: readonly ShownLimit[]): Outlook {
  const { allowed, limitName, retryAfterMs } = decision;
  const isWhole = isCounted(decision) && decision.limits.length === limits.length;
  const states = isWhole ? decision.limits : [];
  const usedUnit = states.find(({ unit }) => unit)?.unit;
  return {
    allowed,
    limitName,
    retryAfterMs,
    limits: states.map((state, index) => ({
      ...state,
      summary: describeLimit(limits[index]!.definition),
      windowMs: state.unit === usedUnit ? windowOf(limits[index]!) : undefined,
    })),
  };
}

function summarize(decision: Decision, reason: string): string {
  const { allowed, shadow, retryAfterMs } = decision;
  if (allowed) return `Allowed${shadow ? " only because of shadow mode" : ""}: ${reason}.`;
  if (!isCounted(decision)) return `Denied: ${reason}.`;
  if (decision.onlyHeld)
    return `Denied: ${reason}. The units it needs are reserved, and may be released at any time.`;
  const wait =
    retryAfterMs === null
      ? "Retrying will not help"
      : `Allowed again in ${formatDuration(retryAfterMs)}`;
  return `Denied: ${reason}. ${wait}.`;
}

function describeReason(
  decision: KeyStatus,
  cost: Cost,
  override: OverrideEntry | undefined,
): string {
  const { limitName, limit, remaining, soft, estimated } = decision;
  if (override?.blocked) return "an override blocks the key";
  if (override?.unlimited) return "an override makes the key unlimited";
  if (decision.source === "overload") return "this node is overloaded";
  if (!isCounted(decision) && decision.retryAfterMs === null)
    return "the request costs more than the limit";
  if (!isCounted(decision))
    return `the policy ${decision.allowed ? "allows" : "denies"} requests while the store is unavailable`;
  if (isBlocked(decision)) return `the key is blocked, ${BLOCKERS}`;
  const units = `${estimated && remaining > 0 ? "at most " : ""}${formatNumber(remaining)}`;
  const left = `the ${soft ? "soft " : ""}limit "${limitName}" has ${units} of ${formatNumber(limit)} left`;
  return cost === 1 ? left : `${left}, and the request costs ${formatCost(cost)}`;
}

function describeFreshness(
  node: ServiceNode,
  decision: KeyStatus,
  coordination: CoordinationName,
): string {
  if (!isCounted(decision)) return "The counts are unknown until the store answers.";
  if (decision.source === "fallback")
    return "Counted by this node alone, because the store is unavailable.";
  if (decision.source === "cache")
    return "From an earlier denial that this node has cached, because the store is unavailable.";
  if (coordination === "local" || (coordination === "gossip" && !node.gossip))
    return "Current, from the memory of this node. Each node counts alone.";
  if (coordination !== "gossip")
    return decision.estimated ? ESTIMATED : "Read from the store just now.";
  const { reachable, nodes, lagMs } = node.readiness.check().gossip!;
  const age = `From the counts of ${reachable} of ${nodes} nodes, at most ${formatDuration(lagMs)} old.`;
  return decision.estimated ? `${age} ${ESTIMATED}` : age;
}

/** Limits with permits allow no fixed number of units in a window. */
function windowOf({ definition, windowMs }: ShownLimit): number | undefined {
  return hasTrait([definition], "holdsPermits") ? undefined : windowMs;
}
