// The denials that a key has really had, and the change that would admit such requests.

import type { Cost, Limit, LimitDescription } from "tidegate";
import { describeLimit } from "tidegate/validation";
import { toMs } from "../../base/dates.ts";
import { sayCost, sayNumber } from "../../base/words.ts";
import type { History } from "../history-resources.ts";
import type { RecentDenials } from "../resources.ts";

type KeyPoints = NonNullable<History["key"]>;
type DeniedKey = KeyPoints & { readonly cost: number; readonly since: string };
type StepTimes = { readonly stepMs: number; readonly nowMs: number };

/** A limit of the key as it is now. With regions, `limit` is the part of this region. */
export interface PresentLimit extends Pick<LimitDescription, "name" | "limit"> {
  readonly unit?: string | undefined;
  /** Absent for permits and shares. */
  readonly windowMs?: number | undefined;
  readonly definition: Limit;
}

/** A raised limit leaves this much room above the requests. */
const HEADROOM = 1.25;
/** A shorter time would turn one burst into a high rate. */
const LEAST_SPAN_MS = 20_000;
const MAX_WEIGHT = 1_000;
const OVERRIDDEN = "The key has got an override since. No later step of this range has a denial.";
const OPEN_WINDOW = "More requests in the same window need more.";

/** By the name that stands for a denial without a limit. */
const REASONS: Readonly<Record<string, readonly [reason: string, remedy: string]>> = {
  blocked: ["the key was blocked", "If it still is, remove its override, or reset the key."],
  "(fail-closed)": [
    "the store did not answer",
    'With onStoreFailure "local" or "allow", the policy admits requests during an outage.',
  ],
  "(other)": ["one of many limits was exceeded", "The history does not name that limit."],
  "(overload)": ["a node was overloaded", "No limit would have admitted them: add nodes."],
  "(quota)": [
    "an Envoy had no quota left for the key",
    "Raise the limit of the key by an override, or lift its block.",
  ],
};

/** Returns the cost of a key's denials with its unit, which is chosen as for `Telemetry.decided`. */
export function deniedCost(
  { limitName, cost = 1 }: Pick<KeyPoints, "limitName" | "cost">,
  limits: readonly Pick<PresentLimit, "name" | "unit">[],
): Cost {
  const { unit } =
    limits.find(({ name }) => name === limitName) ?? limits.find((one) => one.unit) ?? {};
  return unit === undefined ? cost : { [unit]: cost };
}

/** Describes the denials that recentDenials() lacks. Returns undefined if there are none. */
export function historyNoteOf({ key, policies }: History): string | undefined {
  const [shadowed = 0, lost = 0] = [key?.shadowDenied, policies[0]?.deniedWithoutKey];
  const notes = [
    shadowed > 0 &&
      `Without shadow mode, ${sayNumber(shadowed)} of its requests would have been denied.`,
    lost > 0 &&
      `The history kept no key for ${sayNumber(lost)} of the policy's denials; some may be of this key.`,
  ];
  return notes.filter(Boolean).join(" ") || undefined;
}

/**
 * Returns undefined if the history has no denial of the key.
 * @param overriddenAt when the key got its override. Earlier denials were not those of its present limits.
 */
export function recentDenials(
  { key, stepMs, gaps }: History,
  limits: readonly PresentLimit[],
  nowMs: number,
  overriddenAt = "",
): RecentDenials | undefined {
  if (key?.limitName === undefined || key.denied === 0) return undefined;
  const { denied, allowed, limitName, cost = 1, since = key.points[0]!.at } = key;
  const known = Object.hasOwn(REASONS, limitName) ? REASONS[limitName] : undefined;
  const limit = limits.find(({ name }) => name === limitName);
  const reason = known ? `because ${known[0]}` : `by the limit "${limitName}"`;
  const costs = cost === 1 ? "" : `, at a cost of ${sayCost(deniedCost(key, limits))}`;
  const share = `${sayNumber(denied)} of ${sayNumber(denied + allowed)}`;
  const denial = key.isMixed ? "denied, mostly" : "denied";
  const summary = [`${share} requests were ${denial} ${reason}${costs}.`, ...gaps].join(" ");
  const facts = { denied, allowed, limitName, cost, since, summary };
  if (known !== undefined) return { ...facts, remedy: known[1] };
  if (limit === undefined) return { ...facts, remedy: "This limit no longer applies to the key." };
  if (limit.definition.algorithm === "adaptive")
    return { ...facts, remedy: "The backend was slower than the target: it needs more capacity." };
  const points = key.points.filter(({ at }) => overriddenAt < since || at >= overriddenAt);
  const later = points.reduce((sum, point) => sum + point.denied, 0);
  if (later === 0) return { ...facts, remedy: OVERRIDDEN };
  const own = { ...key, points, denied: later, cost, since };
  // Another limit may deny the requests next. With several units, the history cannot tell.
  const hasOneUnit = limits.every(({ unit }) => unit === limit.unit);
  const raised = limits.flatMap((one) => {
    if (one === limit) return raise(one, factorOf(one, own, { stepMs, nowMs }));
    const factor = demandOf(one, own, { stepMs, nowMs });
    const isSoft = "soft" in one.definition && one.definition.soft;
    return hasOneUnit && factor > 1 && !isSoft ? raise(one, factor) : [];
  });
  const these = raised.length > 1 ? "these limits" : "this limit";
  const remedy = `If they come evenly, ${these} would admit them: ${raised.map(describeLimit).join("; ")}.`;
  const isOpen = limits.some(
    ({ name, windowMs = 0 }) =>
      nowMs - toMs(since) < windowMs && raised.some((one) => one.name === name),
  );
  return { ...facts, remedy: isOpen ? `${remedy} ${OPEN_WINDOW}` : remedy, raised };
}

/** Returns the most units that the key requested in a window of a limit, as a multiple of that limit. */
function demandOf(
  { limit, windowMs = 0 }: PresentLimit,
  key: DeniedKey,
  { stepMs, nowMs }: StepTimes,
): number {
  const units = key.points.map((point) => point.units + key.cost * point.denied);
  const rates = key.points.map(({ at }, index) => {
    return units[index]! / Math.max(Math.min(stepMs, nowMs - toMs(at)), LEAST_SPAN_MS);
  });
  const total = units.reduce((sum, one) => sum + one);
  return Math.min(Math.max(...rates) * windowMs, total) / Math.max(limit, 1);
}

/** Returns by how much a limit was too small, in the step with the most denials. */
function factorOf(
  { definition, limit, windowMs }: PresentLimit,
  { points, denied, cost, since }: DeniedKey,
  { stepMs, nowMs }: StepTimes,
): number {
  // The history has neither the time that permits are held, nor the rate of a share.
  if (windowMs === undefined)
    return 1 + Math.max(...points.map((one) => one.denied / Math.max(one.allowed, 1)));
  const rates = points.map((point) => {
    const startMs = toMs(point.at);
    const spanMs = Math.min(startMs + stepMs, nowMs) - Math.max(startMs, toMs(since));
    return point.denied / Math.max(spanMs, LEAST_SPAN_MS);
  });
  const inWindow = Math.min(Math.max(Math.max(...rates) * windowMs, 1), denied);
  // The limit of a leaky bucket is its queue plus one.
  const size = definition.algorithm === "leaky-bucket" ? limit - 1 : limit;
  return 1 + (cost * inWindow) / Math.max(size, 1);
}

/** Multiplies the amounts and rates of a limit; of a fair share, only the weight. */
function raise({ name, definition }: PresentLimit, factor: number): Limit {
  const times = (amount: number) => roundUp(Math.max(amount, 1) * factor * HEADROOM);
  if (definition.algorithm === "fair-share") {
    const { capacity: _, refill: __, weight = 1, ...own } = definition;
    return { ...own, name, weight: Math.min(times(weight), MAX_WEIGHT) };
  }
  const options = Object.entries(definition).map(([option, value]) => {
    if (["capacity", "limit", "queue"].includes(option)) return [option, times(value)];
    if (option !== "refill" && option !== "rate") return [option, value];
    return [
      option,
      value.replace(/\d[\d,_]*/, (units: string) => times(Number(units.replace(/\D/g, "")))),
    ];
  });
  return { ...Object.fromEntries(options), name };
}

/** Rounds up to a whole number with two significant digits. */
function roundUp(amount: number): number {
  const step = 10 ** Math.max(Math.floor(Math.log10(amount)) - 1, 0);
  return Math.ceil(amount / step - 1e-9) * step;
}
