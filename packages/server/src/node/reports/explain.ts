// Explains why a key is allowed or denied: the decision that a request would get now, the limits, override and grants
// behind it, and the key's recent denials. It only peeks, so it changes no count.

import {
  type CheckRequest,
  type Cost,
  type Decision,
  isCounted,
  type KeyStatus,
  type Limit,
  type OverrideOptions,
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
import { showChange } from "../changes/edits.ts";
import type { History } from "../history-resources.ts";
import type { Explanation, Outlook } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import { describeFreshness, describeHiddenBlock, summarizeDecision } from "./decision-words.ts";
import { explainCode } from "./explain-code.ts";
import { showCode, showOverride } from "./policy-list.ts";
import { deniedCost, describeMissingDenials, recentDenials } from "./recent-denials.ts";

type ExplainQuery = Pick<Explanation, "policy" | "key" | "plan"> & {
  readonly cost?: Cost | undefined;
};
type PolicyRequest = CheckRequest & { readonly policy: string };

/** A limit as the limiter applies it to the key, with the way in which it is written. */
interface AppliedLimit {
  readonly definition: Limit;
  readonly windowMs?: number;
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

  const applied = decision.override === undefined ? undefined : overrides.get(decision.override);
  const override = applied === undefined ? undefined : showOverride(policies, policy, applied);
  const overrideDecides = Boolean(applied?.unlimited || applied?.blocked);
  const freshness = overrideDecides
    ? "The override decides; no count is needed."
    : describeFreshness(node, decision, coordination);

  const { baseLimits, definitions, limits } = readLimits(node, { ...request, plan }, applied);
  const outlook = buildOutlook(decision, limits);
  const isUnused = !estimated && hasNoCounts(decision, outlook);
  const misfit = findMisfit(policies.keyFormsOf(policy), key, false);
  const hiddenBlockMs = overrideDecides
    ? undefined
    : await peekHiddenBlock(node, request, decision);

  const sentences = [summarizeDecision(decision, cost, override)];
  if (isUnused) sentences.push("This key has no counts.");
  if (hiddenBlockMs !== undefined) sentences.push(describeHiddenBlock(hiddenBlockMs));
  if (misfit !== undefined) sentences.push(`This key cannot come from ${misfit}.`);

  // The API leaves out flags that are false.
  return explainCode(node, {
    ...request,
    code: showCode(policies, policy),
    plan,
    recent: history && recentDenials(history, applied?.blocked ? [] : limits),
    historyNote: history && describeMissingDenials(history),
    gaps: history?.gaps,
    summary: sentences.join(" "),
    ...outlook,
    allowedAt: retryAfterMs === null ? null : toIso(node.sharedClock.nowMs() + retryAfterMs),
    onlyHeld,
    definitions,
    baseLimits,
    isUnused: isUnused || undefined,
    estimated,
    blocked: decision.limitName === "blocked" || hiddenBlockMs !== undefined || undefined,
    override,
    grants: listGrants(node, request),
    revision,
    fileHash,
    node: node.name,
    source,
    freshness,
  });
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

/** Returns the limits of a key as they are written, without and with its override, and as the limiter applies them. */
function readLimits(
  { limiter, control }: ServiceNode,
  { policy, key, plan, limits: requestLimits }: PolicyRequest,
  override: OverrideOptions | undefined,
) {
  const { definition } = control.policies.byName.get(policy)!;
  const choice = plan === undefined ? { limits: requestLimits } : { plan };
  const definitions = writtenLimits(policy, definition, choice, override);

  // The plan of an override replaces the choice of the request.
  const effectiveChoice = override?.plan === undefined ? { plan, limits: requestLimits } : {};
  const described = limiter.describe(policy, key, effectiveChoice);

  // Both lists have the same order. An entry without a written limit is left out.
  const limits = described.limits
    .slice(0, definitions.length)
    .map((limit, index) => ({ ...limit, definition: definitions[index]! }));
  return { baseLimits: writtenLimits(policy, definition, choice), definitions, limits };
}

/** Returns the decision with the state of each limit, if the decision has the numbers of all. */
function buildOutlook(decision: KeyStatus, limits: readonly AppliedLimit[]): Outlook {
  const { allowed, limitName, retryAfterMs } = decision;
  const isComplete = isCounted(decision) && decision.limits.length === limits.length;
  if (!isComplete) return { allowed, limitName, retryAfterMs, limits: [] };

  const firstUnit = decision.limits.find(({ unit }) => unit)?.unit;
  const states = decision.limits.map((state, index) => {
    const { definition, windowMs } = limits[index]!;
    // Limits with permits allow no fixed number of units in a window.
    const showsWindow = state.unit === firstUnit && !hasTrait([definition], "holdsPermits");
    return {
      ...state,
      summary: describeLimit(definition),
      windowMs: showsWindow ? windowMs : undefined,
    };
  });
  return { allowed, limitName, retryAfterMs, limits: states };
}

function hasNoCounts({ allowed, shadow, source }: Decision, { limits }: Outlook): boolean {
  const areCountsKnown = limits.length > 0 && source !== "fallback";
  const areLimitsFull = limits.every(({ remaining, limit }) => remaining === limit);
  return areCountsKnown && areLimitsFull && allowed && !shadow;
}

/** A grant gives a key extra units in a calendar window. Returns the changes that made the grants in force. */
function listGrants(
  { limiter, control }: ServiceNode,
  request: PolicyRequest,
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

    const raisesNothing = !fixed && findRaised(limits, grant, nowUs) < 0;
    const caveat = raisesNothing
      ? ", but it raises none of the key's limits in their present period"
      : "";
    return { ...showChange(log, change), summary: change.summary + caveat };
  });
  return grants.length > 0 ? grants : undefined;
}
