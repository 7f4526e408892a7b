// Formats counts and limits for reports and warnings.

import type { Limit, PolicyOptions } from "tidegate";
import { describeLimit } from "tidegate/internal/options";

/** Formats a count: "0 keys", "1 key", "12,727 keys". */
export function formatCount(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}

/** See Report.limits. */
export function describeLimits({ limits, plans = {}, overrides = [] }: PolicyOptions): string[] {
  const describe = (list: readonly Limit[]) => list.map(describeLimit).join("; ");
  return [
    `Limits: ${describe(limits)}`,
    ...Object.entries(plans).map(([plan, planLimits]) => `Plan ${plan}: ${describe(planLimits)}`),
    ...(overrides.length === 0 ? [] : [formatCount(overrides.length, "override")]),
  ];
}

export function formatShare(part: number, whole: number): string {
  if (part === 0 || whole === 0) return "0 %";
  const percent = (100 * part) / whole;
  return percent < 0.01 ? "< 0.01 %" : `${Number(percent.toPrecision(3))} %`;
}
