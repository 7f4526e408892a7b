// Explains why a key is allowed or denied: the decision that a request would get now, the limits, override and grants
// behind it, and the key's recent denials. It only peeks, so it changes no count.

import type { Decision, KeyStatus } from "tidegate";
import { findMisfit, type LivePolicy } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { History } from "../history-resources.ts";
import type { Explanation, Outlook } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { describeFreshness, describeHiddenBlock, summarizeDecision } from "./decision-words.ts";
import { explainCode } from "./explain-code.ts";
import { listGrants } from "./key-grants.ts";
import { type AppliedLimit, buildOutlook, type PolicyRequest, readLimits } from "./key-limits.ts";
import { completeRequest, type ExplainQuery, peekAllLimits, peekHiddenBlock } from "./peek-key.ts";
import { showCode, showOverride } from "./policy-list.ts";
import { describeMissingDenials, recentDenials } from "./recent-denials.ts";

/** The facts about a key that its decision alone does not tell. */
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
  const livePolicy = policies.byName.get(policy)!;

  const decision = await peekAllLimits(node, request);
  const { plan, retryAfterMs, source, estimated, onlyHeld } = decision;
  const basis = findBasis(node, livePolicy, request, decision);
  const { override, overrideBlocks, overrideDecides, freshness, limits } = basis;
  const outlook = buildOutlook(decision, limits.applied);

  const findings: Findings = {
    isUnused: !estimated && hasNoCounts(decision, outlook),
    misfit: findMisfit(policies.keyFormsOf(policy), key, false),
    hiddenBlockMs: overrideDecides ? undefined : await peekHiddenBlock(node, request, decision),
  };
  const summary = [summarizeDecision(decision, cost, override), ...describeFindings(findings)];
  const blocked = decision.limitName === "blocked" || findings.hiddenBlockMs !== undefined;

  // The API leaves out flags that are false.
  const explanation: Explanation = {
    ...request,
    code: showCode(policies, policy),
    plan,
    ...describePast(history, overrideBlocks ? [] : limits.applied),
    summary: summary.join(" "),
    ...outlook,
    allowedAt: retryAfterMs === null ? null : toIso(node.sharedClock.nowMs() + retryAfterMs),
    onlyHeld,
    definitions: limits.withOverride,
    baseLimits: limits.withoutOverride,
    isUnused: findings.isUnused || undefined,
    estimated,
    blocked: blocked || undefined,
    override,
    grants: listGrants(node, request),
    revision,
    fileHash,
    node: node.name,
    source,
    freshness,
  };
  // If the policy is from the code of an application, this node may not know the true numbers.
  return explainCode(node, explanation);
}

/** Returns what a decision rests on: the key's override, the resulting limits, and the origin of the counts. */
function findBasis(
  node: ServiceNode,
  { overrides, coordination }: LivePolicy,
  request: PolicyRequest,
  decision: KeyStatus,
) {
  const options = decision.override === undefined ? undefined : overrides.get(decision.override);
  const overrideBlocks = Boolean(options?.blocked);
  const overrideDecides = overrideBlocks || Boolean(options?.unlimited);
  return {
    override: options ? showOverride(node.control.policies, request.policy, options) : undefined,
    overrideBlocks,
    overrideDecides,
    freshness: overrideDecides
      ? "The override decides; no count is needed."
      : describeFreshness(node, decision, coordination),
    limits: readLimits(node, { ...request, plan: decision.plan }, options),
  };
}

function describePast(
  history: History | undefined,
  limits: readonly AppliedLimit[],
): Pick<Explanation, "recent" | "historyNote" | "gaps"> {
  return {
    recent: history ? recentDenials(history, limits) : undefined,
    historyNote: history ? describeMissingDenials(history) : undefined,
    gaps: history?.gaps,
  };
}

function describeFindings({ isUnused, hiddenBlockMs, misfit }: Findings): string[] {
  const sentences: string[] = [];
  if (isUnused) sentences.push("This key has no counts.");
  if (hiddenBlockMs !== undefined) sentences.push(describeHiddenBlock(hiddenBlockMs));
  if (misfit !== undefined) sentences.push(`This key cannot come from ${misfit}.`);
  return sentences;
}

function hasNoCounts({ allowed, shadow, source }: Decision, { limits }: Outlook): boolean {
  const areCountsKnown = limits.length > 0 && source !== "fallback";
  const areLimitsFull = limits.every(({ remaining, limit }) => remaining === limit);
  return areCountsKnown && areLimitsFull && allowed && !shadow;
}
