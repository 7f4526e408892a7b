// Writes a policy in the form that lua/main.lua documents. Each number is a value of JSON, which Redis reads in C.
// To parse the rules in Lua would take longer than the check.

import { type CompiledLimit, hasEntries } from "../../algorithms/dispatch.ts";
import { countIdOf } from "../../algorithms/stored-rules.ts";
import type { Policy } from "../../policy/policy.ts";

/** The boundaries of calendar windows are chosen for a whole hour, the hour before it and the hour after it. */
export const HOUR_US = 3_600_000_000;

export interface EncodedPolicy {
  /** The hour since the epoch for which it was written. */
  readonly hour: number;
  /** Its values, with commas between them. The first one is their number. */
  readonly json: string;
  /** What its logs and permits append to the Redis key of a policy key. */
  readonly suffixes: readonly string[];
  readonly hasCalendar: boolean;
}

export function writePolicy(policy: Policy, hour: number): EncodedPolicy {
  const { limits, blockUs } = policy;
  const values: unknown[] = [`${headerOf(policy)}|`];
  const suffixes: string[] = [];
  for (const limit of limits) {
    values.push(...encodeLimitValues(limit, hour * HOUR_US));
    if (hasEntries(limit)) {
      suffixes.push(`:${countIdOf(limit)}`);
      values.push(suffixes.at(-1));
    }
    if (limit.soft) values.push("soft");
  }
  if (blockUs > 0) values.push("block", blockUs);
  if (policy.thresholds !== undefined) values.push("watch");
  return {
    hour,
    json: [1 + values.length, ...values].map(jsonOf).join(),
    suffixes,
    hasCalendar: limits.some(({ algorithm }) => algorithm === "calendar-window"),
  };
}

/** Writes 60000000 as 6e7: each digit costs Redis about 50 instructions. */
function jsonOf(value: unknown): string {
  return JSON.stringify(value).replace(/(?<=^\d+)0{4,}$/, (zeros) => `e${zeros.length}`);
}

/** Returns the kind of a limit, its capacity, and the other arguments of the kind's `create`. */
function encodeLimitValues(limit: CompiledLimit, nowUs: number): unknown[] {
  const kind = limit.rule.slice(0, 2);
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      // Redis reads `false` faster than a number.
      return [kind, limit.limit, limit.periodUs, limit.units !== 1 && limit.units];
    case "fixed-window":
      return [kind, limit.limit, limit.windowUs, limit.gridUs === 1 && 1];
    case "calendar-window": {
      const [, start, end, following] = limit.calendar.boundariesAround(nowUs - HOUR_US);
      const next = end! < nowUs + 2 * HOUR_US && following;
      return ["cw", limit.limit, start, end, next, limit.keepsPrevious === true];
    }
    case "fair-share": {
      const { units, periodUs, weight, guaranteed } = limit;
      return ["fs", limit.limit, units, periodUs, weight, guaranteed.units, guaranteed.periodUs];
    }
    default:
      return [kind, limit.limit, limit.windowUs];
  }
}

/** Returns the rules of a policy, after its choice if it has one. The script reads no separator in the choice. */
function headerOf({ choice, rules }: Policy): string {
  if (choice === "") return rules;
  return `${escapeChoice(choice)}@${rules}`;
}

export function escapeChoice(choice: string): string {
  return choice.replace(/[^\w"{}[\]:./-]/g, percentOf);
}

function percentOf(character: string): string {
  return `%${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
}
