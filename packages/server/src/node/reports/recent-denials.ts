// The denials that a key has really had, in numbers and in words.

import type { Cost } from "tidegate";
import { formatCost, formatNumber } from "../../base/words.ts";
import type { History, RankedKey } from "../history-resources.ts";
import type { RecentDenials } from "../resources.ts";

/** A limit of the key as it is now. */
interface PresentLimit {
  readonly name: string;
  readonly unit?: string | undefined;
}

/** By the name that stands for a denial without a limit. */
const REASONS: Readonly<Record<string, readonly [reason: string, remedy: string]>> = {
  blocked: ["the key was blocked", "If the key is still blocked, unblock it."],
  "(fail-closed)": [
    "the store did not answer",
    'With onStoreFailure "local" or "allow", the policy allows requests during an outage.',
  ],
  "(other)": ["one of many limits was exceeded", "The history does not name that limit."],
  "(overload)": ["a node was overloaded", "A higher limit would not have helped: add nodes."],
  "(quota)": [
    "an Envoy had no quota left for the key",
    "Raise the key's limit with an override, or lift its block.",
  ],
};

/** Returns the cost of a key's denials with its unit, which is chosen as for `Telemetry.onDecision`. */
export function deniedCost(
  { limitName, cost = 1 }: Pick<RankedKey, "limitName" | "cost">,
  limits: readonly PresentLimit[],
): Cost {
  const { unit } =
    limits.find(({ name }) => name === limitName) ?? limits.find((limit) => limit.unit) ?? {};
  return unit === undefined ? cost : { [unit]: cost };
}

/** Describes the denials that recentDenials() lacks. Returns undefined if there are none. */
export function describeMissingDenials({ key, policies }: History): string | undefined {
  const shadowed = key?.shadowDenied ?? 0;
  const lost = policies[0]?.deniedWithoutKey ?? 0;
  const notes = [
    shadowed > 0 &&
      `Without shadow mode, ${formatNumber(shadowed)} of its requests would have been denied.`,
    lost > 0 &&
      `The history did not record the key for ${formatNumber(lost)} of the policy's denials; ` +
        `some may belong to this key.`,
  ];
  return notes.filter(Boolean).join(" ") || undefined;
}

/** Returns undefined if the history has no denial of the key. */
export function recentDenials(
  { key, policies, gaps }: History,
  limits: readonly PresentLimit[],
): RecentDenials | undefined {
  if (key?.limitName === undefined || key.denied === 0) return undefined;
  const { denied, allowed, limitName, cost = 1, since = key.points[0]!.at } = key;
  const known = Object.hasOwn(REASONS, limitName) ? REASONS[limitName] : undefined;
  const limit = limits.find(({ name }) => name === limitName);
  const reason = known ? `because ${known[0]}` : `by the limit "${limitName}"`;
  const costs = cost === 1 ? "" : `, at a cost of ${formatCost(deniedCost(key, limits))}`;
  const isExact = policies[0]!.deniedWithoutKey === 0 && gaps.length === 0;
  const count = `${isExact ? "" : "At least "}${formatNumber(denied)}`;
  const denial = key.isMixed ? "denied, mostly" : "denied";
  const summary = `${count} ${denied === 1 ? "request was" : "requests were"} ${denial} ${reason}${costs}.`;
  const facts = { denied, allowed, limitName, cost, since, summary };
  if (known !== undefined) return { ...facts, remedy: known[1] };
  // A block hides the limits of a key only while it lasts.
  if (limit === undefined && limits.length > 0)
    return { ...facts, remedy: "This limit no longer applies to the key." };
  return facts;
}
