// Explains why a key is allowed or denied: the decision that a request would get now, the limits, override and grants
// behind it, and the key's recent denials. It only peeks, so it changes no count.

import type { CheckRequest, Cost, Decision, KeyStatus } from "tidegate";
import { isBlocked } from "tidegate/internal/options";
import { rememberedChoice } from "tidegate/internal/service";
import { findMisfit } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { History } from "../history-resources.ts";
import type { Explanation, Outlook } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { describeFreshness, describeHiddenBlock, summarizeDecision } from "./decision-words.ts";
import { explainCode } from "./explain-code.ts";
import { buildOutlook, listGrants, type PolicyRequest, readLimits } from "./key-limits.ts";
import { showCode, showOverride } from "./policy-list.ts";
import { deniedCost, describeMissingDenials, recentDenials } from "./recent-denials.ts";

type ExplainQuery = Pick<Explanation, "policy" | "key" | "plan"> & {
  readonly cost?: Cost | undefined;
};

interface Findings {
  readonly isUnused: boolean;
  /** The remaining time of a block that the decision does not name. */
  readonly hiddenBlockMs: number | undefined;
  /** A frontend that uses the policy, but never builds such a key. */
  readonly misfit: string | undefined;
}

/**
 * @param query must name a policy that exists.
 * @param history that of the key, for its denials.
 */
export async function explain(
  node: ServiceNode,
  query: ExplainQuery,
  history?: History,
): Promise<Explanation> {
  const request = await completeRequest(node, query, history);
  const { policy, key, cost } = request;
  const { policies } = node.control;
  const { revision, fileHash } = policies;
  const { overrides, coordination } = policies.byName.get(policy)!;

  const decision = await peekAllLimits(node, request);
  const { plan, retryAfterMs, source, estimated, onlyHeld } = decision;

  // The override of the key, and the limits that result from it.
  const overrideInForce =
    decision.override === undefined ? undefined : overrides.get(decision.override);
  const override =
    overrideInForce === undefined ? undefined : showOverride(policies, policy, overrideInForce);
  const overrideDecides = Boolean(overrideInForce?.unlimited || overrideInForce?.blocked);
  const freshness = overrideDecides
    ? "The override decides; no count is needed."
    : describeFreshness(node, decision, coordination);

  const { baseLimits, definitions, appliedLimits } = readLimits(
    node,
    { ...request, plan },
    overrideInForce,
  );
  const outlook = buildOutlook(decision, appliedLimits);

  // The facts that the decision alone does not tell.
  const isUnused = !estimated && hasNoCounts(decision, outlook);
  const misfit = findMisfit(policies.keyFormsOf(policy), key, false);
  const hiddenBlockMs = overrideDecides
    ? undefined
    : await peekHiddenBlock(node, request, decision);

  const summary = [
    summarizeDecision(decision, cost, override),
    ...describeFindings({ isUnused, hiddenBlockMs, misfit }),
  ];
  const blocked = decision.limitName === "blocked" || hiddenBlockMs !== undefined;

  // The API leaves out flags that are false.
  return explainCode(node, {
    ...request,
    code: showCode(policies, policy),
    plan,
    recent: history && recentDenials(history, overrideInForce?.blocked ? [] : appliedLimits),
    historyNote: history && describeMissingDenials(history),
    gaps: history?.gaps,
    summary: summary.join(" "),
    ...outlook,
    allowedAt: retryAfterMs === null ? null : toIso(node.sharedClock.nowMs() + retryAfterMs),
    onlyHeld,
    definitions,
    baseLimits,
    isUnused: isUnused || undefined,
    estimated,
    blocked: blocked || undefined,
    override,
    grants: listGrants(node, request),
    revision,
    fileHash,
    node: node.name,
    source,
    freshness,
  });
}

function describeFindings({ isUnused, hiddenBlockMs, misfit }: Findings): string[] {
  const sentences: string[] = [];
  if (isUnused) sentences.push("This key has no counts.");
  if (hiddenBlockMs !== undefined) sentences.push(describeHiddenBlock(hiddenBlockMs));
  if (misfit !== undefined) sentences.push(`This key cannot come from ${misfit}.`);
  return sentences;
}

/** Adds the plan or limits that the key's requests last chose, and a cost: by default that of the key's denials. */
async function completeRequest(
  node: ServiceNode,
  query: ExplainQuery,
  history: History | undefined,
) {
  // If the store is down, the decision will show that.
  const choice = await rememberedChoice(node.limiter, query).catch(() => ({ limits: undefined }));
  const chosen = { ...query, ...choice };
  if (query.cost !== undefined) return { ...chosen, cost: query.cost };

  const request = { ...chosen, cost: usualCost(node, chosen) };
  if (!history?.key?.denied) return request;

  const { limits } = await node.limiter.peek(request);
  return { ...request, cost: deniedCost(history.key, limits) };
}

/** Returns 1, but 0 for units with a limit of 0. Otherwise, every key of a plan without images would seem denied. */
function usualCost({ limiter }: ServiceNode, request: PolicyRequest): Cost {
  const { limits } = limiter.describe(request.policy, request.key, request);

  const costByUnit: Record<string, number> = {};
  for (const { unit, limit } of limits) {
    if (unit) costByUnit[unit] = Math.min(costByUnit[unit] ?? 1, limit);
  }

  const forbidsSomeUnit = Object.values(costByUnit).includes(0);
  const allowsAnything = limits.some(({ limit }) => limit > 0);
  return forbidsSomeUnit && allowsAnything ? costByUnit : 1;
}

/** A denial by the node's credit has only the limit that denies, so the other limits are read from the store. */
async function peekAllLimits({ limiter }: ServiceNode, request: CheckRequest): Promise<KeyStatus> {
  const status = await limiter.peek(request);
  if (status.source !== "credit") return status;

  const stored = await limiter.peek({ ...request, cost: 0 });
  if (stored.limits.length <= status.limits.length) return status;

  const limits = stored.limits.map(
    (limit) => status.limits.find(({ name }) => name === limit.name) ?? limit,
  );
  return { ...status, limits };
}

/**
 * A denial names only the longest wait, which may hide a block. A request without a cost waits for nothing but a block.
 * Returns the remaining time of such a block in milliseconds.
 */
async function peekHiddenBlock(
  { limiter }: ServiceNode,
  request: CheckRequest,
  decision: Decision,
): Promise<number | undefined> {
  const isOverLimit = !decision.allowed || decision.shadow;
  if (!isOverLimit || isBlocked(decision)) return undefined;

  const withoutCost = await limiter.peek({ ...request, cost: 0 });
  return isBlocked(withoutCost) ? withoutCost.resetAfterMs : undefined;
}

function hasNoCounts({ allowed, shadow, source }: Decision, { limits }: Outlook): boolean {
  const areCountsKnown = limits.length > 0 && source !== "fallback";
  const areLimitsFull = limits.every(({ remaining, limit }) => remaining === limit);
  return areCountsKnown && areLimitsFull && allowed && !shadow;
}
