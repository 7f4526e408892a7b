// Sums up the denials that a key has had in the history, in numbers and in words, for `explain`.
// The history was queried for one key of one policy, so `policies` has at most one item.

import { type Cost, isCounted } from "tidegate";
import { toIso } from "tidegate-control/base";
import { formatCost, formatNumber } from "../../base/words.ts";
import type { History, RankedKey } from "../history-resources.ts";
import type { ServiceNode } from "../service-node.ts";
import type { Explanation, RecentDenials } from "./explanation-resources.ts";
import type { PolicyRequest } from "./key-limits.ts";

/** A limit of the key as it is now. */
interface PresentLimit {
  readonly name: string;
  readonly unit?: string | undefined;
}

/** For denials that no limit has decided, by the name that the history has in place of a limit's. */
const SPECIAL_CAUSES = new Map(
  Object.entries({
    blocked: { reason: "the key was blocked", remedy: "If the key is still blocked, unblock it." },
    "(fail-closed)": {
      reason: "the store did not answer",
      remedy:
        'With onStoreFailure "local" or "allow", the policy allows requests during an outage.',
    },
    "(other)": {
      reason: "one of many limits was exceeded",
      remedy: "The history does not name that limit.",
    },
    "(overload)": {
      reason: "a node was overloaded",
      remedy: "A higher limit would not have helped: add nodes.",
    },
    "(quota)": {
      reason: "an Envoy had no quota left for the key",
      remedy: "Raise the key's limit with an override, or lift its block.",
    },
  }),
);

/** Returns undefined if the history has no denial of the key. */
export function recentDenials(
  { key, policies, gaps }: History,
  limits: readonly PresentLimit[],
): RecentDenials | undefined {
  if (key?.limitName === undefined || key.denied === 0) return undefined;

  // A key that has denials also has a point in time for them.
  const { denied, allowed, limitName, cost = 1, since = key.points[0]!.at } = key;

  // Such as: At least 12 requests were denied, mostly by the limit "burst", at a cost of 5.
  const isExact = policies[0]?.deniedWithoutKey === 0 && gaps.length === 0;
  const summary = `${describeDenied(denied, { isExact })}${describeCause(limitName, key, limits)}.`;

  const facts = { denied, allowed, limitName, cost, since, summary };
  const remedy = findRemedy(limitName, limits);
  return remedy === undefined ? facts : { ...facts, remedy };
}

/** Returns the key's last denial, and the decision that the same request would get now. */
export async function retryLastDenial(
  { limiter, sharedClock }: ServiceNode,
  request: PolicyRequest,
  history: History | undefined,
  limits: readonly PresentLimit[],
): Promise<Explanation["lastDenial"]> {
  const denial = history?.key?.lastDenial;
  if (denial === undefined) return undefined;

  const cost = deniedCost(denial, limits);
  const decision = await limiter.peek({ ...request, cost });
  const { allowed, retryAfterMs, onlyHeld, override } = decision;
  const allowedAt = retryAfterMs === null ? null : toIso(sharedClock.nowMs() + retryAfterMs);

  let outlook = `must wait until ${allowedAt}`;
  if (!isCounted(decision) && override === undefined)
    outlook = "cannot be tried while the counts are unknown";
  else if (allowed) outlook = "would pass now";
  else if (onlyHeld) outlook = "must wait for units that are reserved";
  else if (allowedAt === null) outlook = "would be denied again, and waiting will not help";
  const summary = `A request with its cost of ${formatCost(cost)} ${outlook}.`;
  return { at: denial.at, cost, allowed, allowedAt, summary };
}

/** Returns advice if the cause was not one of the key's current limits, such as a block or an outage. */
function findRemedy(limitName: string, limits: readonly PresentLimit[]): string | undefined {
  const special = SPECIAL_CAUSES.get(limitName);
  if (special) return special.remedy;

  const isLimitGone = limits.length > 0 && !limits.some(({ name }) => name === limitName);
  return isLimitGone ? "This limit no longer applies to the key." : undefined;
}

/** Returns the second half of the summary, with its leading comma or space. */
function describeCause(
  limitName: string,
  { isMixed, cost = 1 }: Pick<RankedKey, "isMixed" | "cost">,
  limits: readonly PresentLimit[],
): string {
  const special = SPECIAL_CAUSES.get(limitName);
  const mostly = isMixed ? ", mostly" : "";
  const reason = special ? `because ${special.reason}` : `by the limit "${limitName}"`;
  const atCost =
    cost === 1 ? "" : `, at a cost of ${formatCost(deniedCost({ limitName, cost }, limits))}`;
  return `${mostly} ${reason}${atCost}`;
}

function describeDenied(denied: number, { isExact }: { isExact: boolean }): string {
  const number = isExact ? formatNumber(denied) : `At least ${formatNumber(denied)}`;
  return denied === 1 ? `${number} request was denied` : `${number} requests were denied`;
}

/** The history keeps a cost as a bare number. Its unit is that of the denying limit, or else the first one. */
function deniedCost(
  { limitName, cost = 1 }: Pick<RankedKey, "limitName" | "cost">,
  limits: readonly PresentLimit[],
): Cost {
  const limit = limits.find(({ name }) => name === limitName) ?? limits.find(({ unit }) => unit);
  const unit = limit?.unit;
  return unit === undefined ? cost : { [unit]: cost };
}

/** Describes the denials that recentDenials() lacks. Returns undefined if there are none. */
export function describeMissingDenials({ key, policies }: History): string | undefined {
  const inShadowMode = key?.shadowDenied ?? 0;
  const withoutKey = policies[0]?.deniedWithoutKey ?? 0;

  const notes: string[] = [];
  if (inShadowMode > 0) {
    notes.push(
      `Without shadow mode, ${formatNumber(inShadowMode)} of its requests would have been denied.`,
    );
  }
  if (withoutKey > 0) {
    notes.push(
      `The history did not record the key for ${formatNumber(withoutKey)} of the policy's denials; ` +
        "some may belong to this key.",
    );
  }
  return notes.length > 0 ? notes.join(" ") : undefined;
}
