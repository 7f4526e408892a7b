// Overrides: other limits for some keys of a policy, by exact key, address range or pattern. The most specific one
// applies, until it ends. A check costs one look-up, even with ten thousand overrides.

import { optionError, validateFlag, validateOptions } from "../options/options.ts";
import { type FieldName, pathOf } from "../options/problem.ts";
import { KeyPatterns } from "./key-patterns.ts";
import {
  isNever,
  type OverrideOptions,
  type Policy,
  type PolicySettings,
  withLimits,
} from "./policy.ts";

/** The effect of an override on a key: other limits, or a fixed decision. */
export type Override = { readonly key: string; readonly untilUs: number } & (
  | { readonly kind: "limits"; readonly policy: Policy }
  | { readonly kind: "unlimited" | "blocked" }
);

export interface Overrides {
  /** In the order of the options. */
  readonly all: readonly Override[];
  /** Returns the override that applies to a key at `nowUs`; undefined if the policy's own limits apply. */
  find(key: string, nowUs: number): Override | undefined;
  /**
   * Returns the earliest time at which `cost` could be admitted, if the override `holding` cannot admit it. That is
   * when it ends, or when the last of its successors ends that cannot admit it either. Infinity for never.
   */
  admitsFrom(key: string, holding: Override, cost: number): number;
}

/**
 * Validates the overrides of a policy.
 * @throws TidegateError INVALID_OPTION naming the option by its path, e.g. "policies.api.overrides[3].key".
 */
export function createOverrides(
  policy: Policy,
  options: readonly OverrideOptions[],
  settings: PolicySettings,
  region: string,
): Overrides | undefined {
  const path = ["policies", policy.name, "overrides"];
  if (!Array.isArray(options)) throw optionError(path, "a list of overrides", options);
  if (options.length === 0) return undefined;
  const patterns = new KeyPatterns<Override>();
  const all = Array.from(options, (override, index) => {
    const field = [...path, index];
    validateOptions(field, override, ["key", "limits", "unlimited", "blocked", "until"]);
    const ruling = readRuling(policy, field, override, settings, region);
    patterns.add(pathOf(field, "key"), override.key, ruling);
    return ruling;
  });
  let now = 0;
  const holds = ({ untilUs }: Override) => now < untilUs;
  return {
    all,
    find(key, nowUs) {
      now = nowUs;
      return patterns.find(key, holds);
    },
    admitsFrom(key, holding, cost) {
      for (let from = holding.untilUs; from !== Number.POSITIVE_INFINITY; ) {
        const next = this.find(key, from);
        if (next === undefined) return couldAdmit(policy, cost) ? from : Number.POSITIVE_INFINITY;
        if (next.kind === "unlimited") return from;
        if (next.kind === "limits" && couldAdmit(next.policy, cost)) return from;
        from = next.untilUs;
      }
      return Number.POSITIVE_INFINITY;
    },
  };
}

/** Whether `cost` fits all limits that can deny it, so that they admit it once enough units are available. */
export function couldAdmit(policy: Policy, cost: number): boolean {
  return policy.shadow || !isNever(policy, cost);
}

function readRuling(
  policy: Policy,
  field: FieldName,
  override: OverrideOptions,
  settings: PolicySettings,
  region: string,
): Override {
  const untilUs = readUntil(pathOf(field, "until"), override.until);
  const unlimited = validateFlag(pathOf(field, "unlimited"), override.unlimited);
  const blocked = validateFlag(pathOf(field, "blocked"), override.blocked);
  const given = [override.limits !== undefined, unlimited, blocked].filter(Boolean);
  if (given.length !== 1) {
    const expected = "an override with exactly one of limits, unlimited: true and blocked: true";
    throw optionError(field, expected, override);
  }
  if (override.limits !== undefined) {
    const own = withLimits(policy, pathOf(field, "limits"), override.limits, settings, region);
    return { kind: "limits", policy: own, key: override.key, untilUs };
  }
  return { kind: unlimited ? "unlimited" : "blocked", key: override.key, untilUs };
}

const INSTANT =
  /^([1-9]\d{3}-\d\d-\d\d)T(?:[01]\d|2[0-3]):\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/;

/** Parses a time, in microseconds since the epoch; Infinity if it is left out. */
function readUntil(field: FieldName, value: unknown): number {
  if (value === undefined) return Number.POSITIVE_INFINITY;
  const milliseconds = typeof value === "string" ? parseInstant(value.trim().toUpperCase()) : value;
  if (typeof milliseconds === "number" && milliseconds >= 0 && milliseconds <= MAX_INSTANT_MS) {
    return Math.round(milliseconds * 1_000);
  }
  const expected =
    'a time with its offset, such as "2027-01-31T12:00:00Z", or milliseconds since the epoch';
  throw optionError(field, expected, value);
}

/** The end of the year 9999. Up to then, microseconds are exact to the millisecond. */
const MAX_INSTANT_MS = 253_402_300_799_999;

/** Parses an RFC 3339 time, in milliseconds since the epoch; NaN if it is invalid. */
function parseInstant(text: string): number {
  const date = INSTANT.exec(text)?.[1];
  // A Date turns the 30th of February into a day of March.
  return date && new Date(date).toJSON()?.startsWith(date) ? new Date(text).getTime() : Number.NaN;
}
