// Explains why a key is allowed or denied: the decision that a request would get now, the limits, override and grants
// behind it, and the key's recent denials. It only peeks, so it changes no count.

import type { Decision } from "tidegate";
import {
  findMisfit,
  type LivePolicy,
  type OverrideDefinition,
  overrideSetBy,
  untilOf,
} from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { History } from "../history-resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { describeFreshness, describeHiddenBlock, summarizeDecision } from "./decision-words.ts";
import { qualifyForApplication } from "./explain-code.ts";
import type { Explanation, Outlook } from "./explanation-resources.ts";
import { listGrants } from "./key-grants.ts";
import { type AppliedLimit, buildOutlook, type PolicyRequest, readLimits } from "./key-limits.ts";
import {
  completeRequest,
  type ExplainQuery,
  findRecord,
  peekAllLimits,
  peekHiddenBlock,
} from "./peek-key.ts";
import { showCode, showOverride } from "./policy-list.ts";
import { describeMissingDenials, recentDenials } from "./recent-denials.ts";

const PLAN_ASSUMED = "Its plan is not on record, so this assumes that its requests name none.";

/** The facts about a key that its decision alone does not tell. Each adds a sentence to the summary. */
interface Remarks {
  readonly isUnused: boolean;
  readonly isPlanAssumed: boolean;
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
  await node.plainKeys.prepare([query]);
  const record = await findRecord(node, query);
  const request = await completeRequest(node, query, record, history);
  const { policy, cost } = request;
  const { policies } = node.control;
  const { revision, fileHash } = policies;
  const livePolicy = policies.byName.get(policy)!;

  const decision = await peekAllLimits(node, request);
  const override =
    decision.override === undefined ? undefined : livePolicy.overrides.get(decision.override);
  const overrideDecides = Boolean(override?.blocked || override?.unlimited);
  const shownOverride = override ? showOverride(policies, policy, override) : undefined;
  const freshness = overrideDecides
    ? "The override decides; no count is needed."
    : describeFreshness(node, decision, livePolicy.coordination);

  const plan = override?.blocked ? findPlanUnderBlock(node, request) : decision.plan;
  const limits = readLimits(node, { ...request, plan }, override);
  const outlook = buildOutlook(decision, limits.applied, record?.limits);

  const remarks: Remarks = {
    isUnused: !decision.estimated && hasNoCounts(decision, outlook),
    isPlanAssumed:
      record?.isKnown === false &&
      decision.plan === undefined &&
      !overrideDecides &&
      mayRequestsNamePlan(livePolicy),
    misfit: findKeyMisfit(node, request),
    hiddenBlockMs: overrideDecides ? undefined : await peekHiddenBlock(node, request, decision),
  };
  const summary = [summarizeDecision(decision, cost, shownOverride), ...describeRemarks(remarks)];
  const blocked = decision.limitName === "blocked" || remarks.hiddenBlockMs !== undefined;

  // The API leaves out flags that are false.
  const explanation: Explanation = {
    ...request,
    key: policies.hashOverrideKey(policy, request.key),
    code: showCode(policies, policy),
    plan,
    ...describePast(history, override?.blocked ? [] : limits.applied),
    summary: summary.join(" "),
    ...outlook,
    allowedAt: findAllowedAt(node, decision),
    onlyHeld: decision.onlyHeld,
    definitions: limits.withOverride,
    baseLimits: limits.withoutOverride,
    isUnused: remarks.isUnused || undefined,
    isPlanAssumed: remarks.isPlanAssumed || undefined,
    estimated: decision.estimated,
    blocked: blocked || undefined,
    override: shownOverride,
    grants: listGrants(node, request),
    revision,
    fileHash,
    node: node.name,
    source: decision.source,
    freshness,
  };
  // If the policy is from the code of an application, this node may not know the true numbers.
  return qualifyForApplication(node, explanation);
}

/**
 * An override that blocks a key hides its plan from the limiter. Returns the plan that is assigned to the key, by a
 * change or in the file, or else the plan that its requests name.
 */
function findPlanUnderBlock(
  { control, sharedClock }: ServiceNode,
  { policy, key: givenKey, plan }: PolicyRequest,
): string | undefined {
  const key = control.policies.hashOverrideKey(policy, givenKey);
  const nowMs = sharedClock.nowMs();
  const [change] = control.changes.log.layersOf({ kind: "plan", policy, key }, nowMs);
  const changed = change ? overrideSetBy(change) : undefined;
  const assigned = changed ?? (control.policies.inFile(policy, key) as OverrideDefinition | null);

  const isInForce = assigned !== null && untilOf(assigned) > nowMs;
  return isInForce ? (assigned.plan ?? plan) : plan;
}

/** Under gossip, only an override can assign a plan. */
function mayRequestsNamePlan({ definition, coordination }: LivePolicy): boolean {
  return coordination !== "gossip" && Object.keys(definition.plans ?? {}).length > 0;
}

/** Returns null if no wait helps. */
function findAllowedAt({ sharedClock }: ServiceNode, { retryAfterMs }: Decision): string | null {
  return retryAfterMs === null ? null : toIso(sharedClock.nowMs() + retryAfterMs);
}

/** Describes a frontend of the policy, if the key fits the form of none. */
function findKeyMisfit(
  { control }: ServiceNode,
  { policy, key }: PolicyRequest,
): string | undefined {
  const allowsPatterns = false;
  return findMisfit(control.policies.keyFormsOf(policy), key, allowsPatterns);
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

function describeRemarks({ isUnused, isPlanAssumed, hiddenBlockMs, misfit }: Remarks): string[] {
  const sentences: string[] = [];
  if (isUnused) sentences.push("This key has no counts.");
  if (isPlanAssumed) sentences.push(PLAN_ASSUMED);
  if (hiddenBlockMs !== undefined) sentences.push(describeHiddenBlock(hiddenBlockMs));
  if (misfit !== undefined) sentences.push(`This key cannot come from ${misfit}.`);
  return sentences;
}

function hasNoCounts({ allowed, shadow, source }: Decision, { limits }: Outlook): boolean {
  const areCountsKnown = limits.length > 0 && source !== "fallback";
  const areLimitsFull = limits.every(({ remaining, limit }) => remaining === limit);
  return areCountsKnown && areLimitsFull && allowed && !shadow;
}
