// The peeks behind `explain`. A peek returns the decision that a request would get now, and changes no count. `explain`
// gets only a key, so it must first guess a typical request. And one peek does not always tell everything.

import type { CheckRequest, Cost, Decision, KeyStatus } from "tidegate";
import { isBlocked } from "tidegate/internal/options";
import { rememberedChoice } from "tidegate/internal/service";
import type { History } from "../history-resources.ts";
import type { Explanation } from "../resources.ts";
import type { ServiceNode } from "../service-node.ts";
import type { PolicyRequest } from "./key-limits.ts";
import { deniedCost } from "./recent-denials.ts";

export type ExplainQuery = Pick<Explanation, "policy" | "key" | "plan"> & {
  readonly cost?: Cost | undefined;
};

/** Adds the plan or limits that the key's requests last chose, and a cost: by default that of the key's denials. */
export async function completeRequest(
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

/**
 * A node may decide from its credit: units that it allows in memory, and pays to the store later. Such a denial has
 * only the limit that denies, so the other limits are read from the store.
 */
export async function peekAllLimits(
  { limiter }: ServiceNode,
  request: CheckRequest,
): Promise<KeyStatus> {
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
export async function peekHiddenBlock(
  { limiter }: ServiceNode,
  request: CheckRequest,
  decision: Decision,
): Promise<number | undefined> {
  const isOverLimit = !decision.allowed || decision.shadow;
  if (!isOverLimit || isBlocked(decision)) return undefined;

  const withoutCost = await limiter.peek({ ...request, cost: 0 });
  return isBlocked(withoutCost) ? withoutCost.resetAfterMs : undefined;
}
